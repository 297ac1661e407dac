"""Calls a node through the generated Python client. The other programs print the same lines."""
import sys

import quorate as q

client = q.ApiClient(q.Configuration(host=sys.argv[1]))
keys, many, admin = q.KeysApi(client), q.ManyKeysApi(client), q.AdministrationApi(client)
leases, locks, node = q.LeasesApi(client), q.LocksApi(client), q.TheNodeApi(client)

put = keys.put_key("app/a", q.PutRequest(value="1", ttl=q.TtlOrKeep(600)))
print("ttl in a body", put.ttl_ms > 0)
put = keys.put_key("app/a", q.PutRequest(value="2"), version=1, ttl="3000000.5")
print("ttl in a query", put.ttl_ms > 2**31)
try:
    keys.put_key("app/a", q.PutRequest(value="3"), version=1)
except q.ApiException as error:
    print("error", error.status, error.data.code)

keys.put_key("bytes", q.PutRequest(value="/wD+", encoding="base64"))
got = keys.get_key("bytes")
raw = keys.get_key_without_preload_content("bytes", raw=True)
if raw.status != 200:
    sys.exit(raw.read().decode())
print("bytes", got.encoding, got.value, raw.read().hex())

compare = q.Compare(key="app/a", op=">", version=1)
write = q.Operation(put=q.PutOperation(key="app/b", value="4"))
read = q.Operation(get=q.GetOperation(key="app/a"))
txn = many.transact(q.TxnRequest(compare=[compare], success=[write, read]))
print("transaction", txn.succeeded, txn.results[1].get.items[0].value)
print("list", *[item.key for item in many.list_keys(prefix="app/", limit=10).items])
names = [q.BatchRequestKeysInner("app/b"), q.BatchRequestKeysInner("none")]
found, missing = many.get_keys(q.BatchRequest(keys=names)).items
print("batch", found.value, missing is None)

lease = leases.grant_lease(q.LeaseRequest(ttl=600))
keys.put_key("leased", q.PutRequest(value="5", lease=lease.id))
print("lease", leases.revoke_lease(str(lease.id.actual_instance)).deleted)
lock = locks.take_lock("deploy", q.LockRequest(ttl=600))
print("lock", locks.release_lock("deploy", token=lock.token).released)

admin.set_quota(q.Quota(prefix="app/", max_keys=10))
print("quota", admin.list_quotas().quotas[0].max_keys)
status = node.get_status()
print("status", status.role, status.space.quota)
print("overview", node.get_overview().health.state)
with open(sys.argv[2], "wb") as file:
    file.write(admin.backup())
