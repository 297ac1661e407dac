// Calls a node through the generated Go client. The other programs print the same lines.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"

	q "github.com/GIT_USER_ID/GIT_REPO_ID"
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](result T, _ *http.Response, err error) T {
	check(err)
	return result
}

func main() {
	config := q.NewConfiguration()
	config.Servers[0].URL = os.Args[1]
	c, ctx := q.NewAPIClient(config), context.Background()
	putKey := func(key string, body q.PutRequest) q.ApiPutKeyRequest {
		return c.KeysAPI.PutKey(ctx, key).PutRequest(body)
	}

	ttl := q.TtlOrKeep{Float64: q.PtrFloat64(600)}
	put := must(putKey("app/a", q.PutRequest{Value: "1", Ttl: &ttl}).Execute())
	fmt.Println("ttl in a body", put.GetTtlMs() > 0)
	put = must(putKey("app/a", q.PutRequest{Value: "2"}).Version(1).Ttl("3000000.5").Execute())
	fmt.Println("ttl in a query", put.GetTtlMs() > 1<<31)
	_, response, err := putKey("app/a", q.PutRequest{Value: "3"}).Version(1).Execute()
	var failure *q.GenericOpenAPIError
	if errors.As(err, &failure) {
		fmt.Println("error", response.StatusCode, failure.Model().(q.Error).Code)
	}

	must(putKey("bytes", q.PutRequest{Value: "/wD+", Encoding: q.PtrString("base64")}).Execute())
	got := must(c.KeysAPI.GetKey(ctx, "bytes").Execute())
	// The client cannot decode a raw value, but it keeps the response.
	_, response, err = c.KeysAPI.GetKey(ctx, "bytes").Raw(true).Execute()
	if response == nil || response.StatusCode != http.StatusOK {
		panic(err)
	}
	raw, err := io.ReadAll(response.Body)
	check(err)
	fmt.Printf("bytes %s %s %x\n", got.GetEncoding(), got.Value, raw)

	txn := must(c.ManyKeysAPI.Transact(ctx).TxnRequest(q.TxnRequest{
		Compare: []q.Compare{{Key: "app/a", Op: q.PtrString(">"), Version: q.PtrInt64(1)}},
		Success: []q.Operation{
			{Put: q.NewPutOperation("app/b", "4")},
			{Get: &q.GetOperation{Key: q.PtrString("app/a")}},
		},
	}).Execute())
	fmt.Println("transaction", txn.Succeeded, txn.Results[1].Get.Items[0].GetValue())
	list := must(c.ManyKeysAPI.ListKeys(ctx).Prefix("app/").Limit(10).Execute())
	fmt.Println("list", list.Items[0].Key, list.Items[1].Key)
	names := []q.BatchRequestKeysInner{{String: q.PtrString("app/b")}, {String: q.PtrString("none")}}
	batch := must(c.ManyKeysAPI.GetKeys(ctx).BatchRequest(q.BatchRequest{Keys: names}).Execute())
	fmt.Println("batch", batch.Items[0].Value, batch.Items[1] == nil)

	lease := must(c.LeasesAPI.GrantLease(ctx).LeaseRequest(q.LeaseRequest{Ttl: 600}).Execute())
	must(putKey("leased", q.PutRequest{Value: "5", Lease: &lease.Id}).Execute())
	revoked := must(c.LeasesAPI.RevokeLease(ctx, fmt.Sprint(*lease.Id.Int64)).Execute())
	fmt.Println("lease", revoked.Deleted)
	lock := must(c.LocksAPI.TakeLock(ctx, "deploy").LockRequest(q.LockRequest{Ttl: 600}).Execute())
	released := must(c.LocksAPI.ReleaseLock(ctx, "deploy").Token(lock.Token).Execute())
	fmt.Println("lock", released.Released)

	quota := q.NewQuota("app/")
	quota.SetMaxKeys(10)
	must(c.AdministrationAPI.SetQuota(ctx).Quota(*quota).Execute())
	fmt.Println("quota", must(c.AdministrationAPI.ListQuotas(ctx).Execute()).Quotas[0].GetMaxKeys())
	status := must(c.TheNodeAPI.GetStatus(ctx).Execute())
	fmt.Println("status", status.Role, status.Space.GetQuota())
	fmt.Println("overview", must(c.TheNodeAPI.GetOverview(ctx).Execute()).Health.State)
	backup := must(c.AdministrationAPI.Backup(ctx).Execute())
	defer os.Remove(backup.Name())
	bytes, err := io.ReadAll(backup)
	check(err)
	check(os.WriteFile(os.Args[2], bytes, 0o600))
}
