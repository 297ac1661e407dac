// Campaigns under the name in its argument, and leads until its lease ends.
package main

import (
	"fmt"
	"log"
	"os"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

func main() {
	endpoints := strings.Split(os.Getenv("QUORATE_ENDPOINTS"), ",")
	client, err := clientv3.NewFromURLs(endpoints)
	check(err)
	session, err := concurrency.NewSession(client, concurrency.WithTTL(10))
	check(err)
	election := concurrency.NewElection(session, "jobs")
	check(election.Campaign(client.Ctx(), os.Args[1]))

	// The lease can expire unnoticed, even during Campaign, so guard every write.
	guard := clientv3.Compare(clientv3.CreateRevision(election.Key()), "=", election.Rev())
	write := clientv3.OpPut("examples/worker", os.Args[1])
	result, err := client.Txn(client.Ctx()).If(guard).Then(write).Commit()
	check(err)
	if !result.Succeeded {
		log.Fatal("the lease has expired")
	}
	fmt.Println(os.Args[1], "leads")
	<-session.Done() // Work until then.
	log.Fatal("the lease has expired")
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
