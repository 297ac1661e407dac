/** Requests for each OpenAPI operation, with their expected statuses. */
import type { Method } from "./openapi-check.ts";
import type { RequestOptions } from "./site.ts";

export type CaseRequest = RequestOptions & { readonly url: string };

/** A request, its expected status, and the setup requests to send first. */
export interface Case extends CaseRequest {
  readonly status: number;
  readonly before?: readonly CaseRequest[];
  /** The operation's methods that this case applies to. Defaults to all. */
  readonly methods?: readonly Method[];
}

export const JSON_A = { value: "a" };
const put = (url: string, value = "a"): CaseRequest => ({ url, method: "PUT", body: { value } });
const BINARY: CaseRequest = {
  url: "/v1/kv/bin",
  method: "PUT",
  headers: { "content-type": "application/octet-stream" },
  body: Uint8Array.of(0xff, 0),
};
const lease = (id: number): CaseRequest => ({
  url: "/v1/leases",
  method: "POST",
  body: { id, ttl: 60 },
});
/** Returns a request that acquires a lock. */
export const locked = (name: string): CaseRequest => ({
  url: `/v1/locks/${name}`,
  method: "POST",
  body: { owner: "me", ttl: 60 },
});
const MEMBERS = "/v1/cluster/members";
const learner = (name: string, incarnation: string) => {
  return { name, peer_url: `http://${name}.test:5001`, role: "learner", incarnation };
};
const added = (name: string): CaseRequest => {
  return { url: MEMBERS, method: "POST", body: learner(name, "a") };
};
/** Adds an idempotency key to the request. */
const idempotent = (request: CaseRequest): CaseRequest => {
  return { ...request, headers: { "idempotency-key": request.url } };
};
const mixed = {
  compare: [{ key: "t", exists: true }],
  success: [
    { put: { key: "t", value: "b", prev: true } },
    { get: { prefix: "t" } },
    { get: { prefix: "t", keys_only: true } },
    { increment: { key: "t-count" } },
    { delete: { key: "t-gone", prev: true } },
    { delete_prefix: { prefix: "u", prev: true } },
  ],
};

const QUOTA: CaseRequest = {
  url: "/v1/quotas",
  method: "PUT",
  body: { prefix: "limited/", each_child: true, max_keys: 9 },
};
const USER = { url: "/v1/users/ann", method: "PUT", body: { password: "p", roles: [] } } as const;
const ROLE = { url: "/v1/roles/app", method: "PUT", body: {} } as const;
const RIGHTS = [
  { right: "read", prefix: "app/" },
  { right: "write", key: "a" },
  { right: "readwrite", start: "b" },
  { right: "read", start: "c", end: "d" },
  { right: "read", key: "//4=", key_encoding: "base64" },
  { right: "read", start: "", end: "//4=", key_encoding: "base64" },
];

/** Requests that succeed, by operation id. */
export const successes: Readonly<Record<string, readonly Case[]>> = {
  getValue: [
    { url: "/keys/none/", status: 200 },
    { url: "/keys/a/?consistency=stale", status: 200, before: [put("/keys/a/?ttl=60")] },
    { url: "/keys/b", status: 304, headers: { "if-none-match": "*" }, before: [put("/keys/b")] },
  ],
  putValue: [
    { url: "/keys/c/?ttl=60", status: 200, body: JSON_A },
    { url: "/keys/c/", status: 200, body: JSON_A, headers: { "idempotency-key": "c" } },
    { url: "/keys/c/", status: 200, body: JSON_A, headers: { "idempotency-key": "c" } },
  ],
  deleteValue: [
    { url: "/keys/c/", status: 200, before: [put("/keys/c/")] },
    { url: "/keys/c/", status: 200, headers: { "idempotency-key": "gone" } },
    { url: "/keys/c/", status: 200, headers: { "idempotency-key": "gone" } },
  ],
  getKey: [
    { url: "/v1/kv/d", status: 200, before: [put("/v1/kv/d?ttl=60")] },
    { url: "/v1/kv/d2", status: 200, before: [lease(71), put("/v1/kv/d2?lease=71")] },
    { url: "/v1/kv/bin", status: 200, before: [BINARY] },
    { url: "/v1/kv/bin?raw", status: 200, before: [BINARY] },
    { url: "/v1/kv/e", status: 304, headers: { "if-none-match": "*" }, before: [put("/v1/kv/e")] },
  ],
  putKey: [
    { url: "/v1/kv/f?prev", status: 201, body: JSON_A, methods: ["put"] },
    { url: "/v1/kv/f?prev", status: 200, body: JSON_A },
    { ...idempotent({ url: "/v1/kv/f2?prev" }), status: 201, body: JSON_A, methods: ["put"] },
    { ...idempotent({ url: "/v1/kv/f2?prev" }), status: 201, body: JSON_A, methods: ["put"] },
    { url: "/v1/kv/bin?prev", status: 200, body: JSON_A, before: [BINARY] },
    { url: "/v1/kv/f?ttl=60", status: 200, body: JSON_A },
  ],
  deleteKey: [
    { url: "/v1/kv/f", status: 200 },
    { url: "/v1/kv/f?prev", status: 200, before: [put("/v1/kv/f")] },
    { url: "/v1/kv/f?prev", status: 200 },
  ],
  incrementKey: [
    { url: "/v1/kv/n/increment", status: 200, body: {} },
    { url: "/v1/kv/n2/increment", status: 200, body: {}, before: [put("/v1/kv/n2?ttl=60", "1")] },
  ],
  listKeys: [
    { url: "/v1/kv", status: 200 },
    { url: "/v1/kv?limit=1", status: 200, before: [put("/v1/kv/g/a"), put("/v1/kv/g/b")] },
    { url: "/v1/kv?delimiter=/", status: 200, before: [put("/v1/kv/g/a"), BINARY] },
    { url: "/v1/kv?count_only&consistency=stale", status: 200 },
    { url: "/v1/kv?keys_only", status: 200 },
    { url: "/v1/kv?prefix=none&since=0&wait=1ms", status: 304 },
    { url: "/v1/kv?prefix=none&since=0&wait=1ms&consistency=stale", status: 304 },
  ],
  deleteKeys: [{ url: "/v1/kv?prefix=g/", status: 200, before: [put("/v1/kv/g/a")] }],
  transact: [
    {
      url: "/v1/txn",
      status: 200,
      body: mixed,
      before: [put("/v1/kv/t"), put("/v1/kv/t-gone"), put("/v1/kv/u1")],
    },
    { url: "/v1/txn", status: 200, body: mixed },
    { url: "/v1/txn", status: 200, body: {} },
  ],
  getKeys: [
    {
      url: "/v1/batch/get",
      status: 200,
      body: { keys: ["h", "none", { key: "//4=", encoding: "base64" }] },
      before: [put("/v1/kv/h")],
    },
  ],
  getHistory: [{ url: "/v1/history?revision=1&revisions=1,2", status: 200 }],
  listLeases: [
    { url: "/v1/leases", status: 200, before: [lease(75), lease(76)] },
    { url: "/v1/leases?limit=1", status: 200 },
  ],
  listLocks: [
    { url: "/v1/locks", status: 200, before: [locked("l1"), locked("l2")] },
    { url: "/v1/locks?limit=1", status: 200 },
  ],
  grantLease: [{ url: "/v1/leases", status: 201, body: { ttl: 60 } }],
  getLease: [
    { url: "/v1/leases/72", status: 200, before: [lease(72), put("/v1/kv/l?lease=72")] },
    { url: "/v1/leases/72?keys", status: 200 },
    { url: "/v1/leases/72?keys&limit=1", status: 200, before: [put("/v1/kv/m?lease=72")] },
  ],
  renewLease: [{ url: "/v1/leases/73", status: 200, before: [lease(73)] }],
  revokeLease: [
    { ...idempotent({ url: "/v1/leases/74" }), status: 200, before: [lease(74)] },
    { ...idempotent({ url: "/v1/leases/74" }), status: 200 },
  ],
  takeLock: [locked("a"), idempotent(locked("n")), idempotent(locked("n"))].map((request) => {
    return { ...request, status: 200 };
  }),
  getLock: [
    { url: "/v1/locks/b", status: 200 },
    { url: "/v1/locks/b", status: 200, before: [locked("b")] },
  ],
  releaseLock: [
    { url: "/v1/locks/c?token=1", status: 200 },
    { ...idempotent({ url: "/v1/locks/c2?token=1" }), status: 200 },
    { ...idempotent({ url: "/v1/locks/c2?token=1" }), status: 200 },
  ],
  addMember: [
    { url: MEMBERS, status: 201, body: learner("n4", "a") },
    { url: MEMBERS, status: 200, body: learner("n4", "a") },
  ],
  changeMembers: [{ url: MEMBERS, status: 200, body: { add: [learner("n5", "a")] } }],
  removeMember: [{ url: `${MEMBERS}/n6`, status: 200, before: [added("n6")] }],
  demoteMember: [{ url: `${MEMBERS}/n7/demote`, status: 200, before: [added("n7")] }],
  transferLeadership: [
    { url: "/v1/cluster/leader", status: 200, body: { target: "n1" } },
    { url: "/v1/cluster/leader", status: 200, body: { target: "n1" } },
  ],
  compact: [
    {
      url: "/v1/admin/compact",
      status: 200,
      headers: { "idempotency-key": "compact" },
      body: { revision: 1 },
    },
    {
      url: "/v1/admin/compact",
      status: 200,
      headers: { "idempotency-key": "compact" },
      body: { revision: 1 },
    },
  ],
  importChanges: [
    {
      url: "/v1/admin/import",
      status: 200,
      body: { leases: [{ id: 4_242, ttl_ms: 60_000, left_ms: 60_000 }] },
    },
  ],
  importLock: [{ url: "/v1/admin/import/lock", status: 200, body: { locked: false } }],
  importUsers: [
    { url: "/v1/admin/import/users", status: 200, body: { role: { name: "aW1wb3J0ZWQ=" } } },
  ],
  getUsage: [
    { url: "/v1/usage?depth=2&limit=1", status: 200, before: [put("/keys/a/"), put("/keys/b/")] },
    { url: "/v1/usage?prefix=/w==&key_encoding=base64&consistency=stale", status: 200 },
  ],
  getTop: [{ url: "/v1/top?by=client", status: 200, before: [put("/keys/a/")] }],
  listQuotas: [{ url: "/v1/quotas", status: 200, before: [QUOTA, put("/keys/limited/a/b/")] }],
  setQuota: [
    { ...idempotent(QUOTA), status: 200 },
    { ...idempotent(QUOTA), status: 200 },
  ],
  deleteQuota: [
    { ...idempotent({ url: "/v1/quotas?prefix=limited/" }), status: 200, before: [QUOTA] },
    { ...idempotent({ url: "/v1/quotas?prefix=limited/" }), status: 200 },
  ],
  hash: [
    { url: "/v1/admin/hash?consistency=stale", status: 200 },
    { url: "/v1/admin/hash?revision=2", status: 200, before: [put("/keys/a/")] },
  ],
  setAuth: [{ url: "/v1/auth", status: 200, body: { enabled: false } }],
  getUser: [{ url: USER.url, status: 200, before: [USER] }],
  putUser: [
    { url: USER.url, status: 200, body: { password: "p" } },
    { url: USER.url, status: 200, body: { roles: ["app"] }, before: [ROLE] },
  ],
  patchUser: [{ url: USER.url, status: 200, body: { grant: "app" }, before: [USER, ROLE] }],
  patchRole: [{ url: ROLE.url, status: 200, body: { grant: RIGHTS[0] }, before: [ROLE] }],
  deleteUser: [{ url: USER.url, status: 200, before: [USER] }],
  getRole: [{ url: ROLE.url, status: 200, before: [{ ...ROLE, body: { permissions: RIGHTS } }] }],
  putRole: [{ url: ROLE.url, status: 200, body: { permissions: RIGHTS, operator: true } }],
  deleteRole: [{ url: ROLE.url, status: 200, before: [ROLE] }],
  createToken: [{ url: "/v1/tokens", status: 201, body: { user: "ann" }, before: [USER] }],
  getOpenapiJson: [
    { url: "/openapi.json", status: 200 },
    {
      url: "/openapi.json",
      status: 200,
      methods: ["head"],
      headers: { "accept-encoding": "gzip" },
    },
  ],
  getReadyz: [
    { url: "/readyz", status: 200 },
    { url: "/readyz?verbose", status: 200 },
  ],
};

/** Requests that fail, by operation id. */
export const errors: Readonly<Record<string, readonly Case[]>> = {
  getValue: [
    { url: "/keys/none/?strict", status: 404 },
    { url: "/keys/none/?strict&consistency=stale", status: 404 },
    { url: "/keys/none/", status: 412, headers: { "if-match": "*" } },
    { url: "/keys/a/", status: 412, headers: { "if-match": '"1"' }, before: [put("/keys/a/")] },
    { url: "/keys/", status: 400 },
    { url: `/keys/${"x".repeat(1_025)}/`, status: 414 },
    { url: "/keys/bin", status: 406, before: [BINARY] },
    { url: "/keys/a?min_revision=999999", status: 400 },
  ],
  putValue: [
    { url: "/keys/c/", status: 400, body: "{" },
    { url: "/keys/none/?version=3", status: 404, body: JSON_A },
    { url: "/keys/c/?version=99", status: 409, body: JSON_A, before: [put("/keys/c/")] },
    { ...idempotent({ url: "/keys/none/?version=4" }), status: 404, body: JSON_A },
    { ...idempotent({ url: "/keys/none/?version=4" }), status: 404, body: JSON_A },
    { url: "/keys/none/", status: 412, body: JSON_A, headers: { "if-match": '"1"' } },
    { url: "/keys/c/?lease=999999999", status: 404, body: JSON_A },
    { url: "/keys/c/", status: 415, body: "x", headers: { "content-type": "text/html" } },
    { url: "/keys/c/", status: 413, body: { value: "x".repeat(1_048_577) } },
    { url: "/keys/c/", status: 409, body: { value: "b" }, headers: { "idempotency-key": "c" } },
  ],
  deleteValue: [
    { url: "/keys/none/?version=3", status: 404 },
    { url: "/keys/none/", status: 412, headers: { "if-match": '"1"' } },
  ],
  getKey: [
    { url: "/v1/kv/none", status: 404 },
    { url: "/v1/kv/none?consistency=stale", status: 404 },
    { url: "/v1/kv/d?revision=99999", status: 400 },
  ],
  putKey: [
    { url: "/v1/kv/c", status: 400, body: { value: 1 } },
    { url: "/v1/kv/%ff", status: 400, body: JSON_A },
  ],
  deleteKey: [{ url: "/v1/kv/none", status: 412, headers: { "if-match": "*" } }],
  incrementKey: [
    { url: "/v1/kv/text/increment", status: 409, body: {}, before: [put("/v1/kv/text")] },
    { url: "/v1/kv/n/increment", status: 400, body: { by: "1" } },
  ],
  listKeys: [{ url: "/v1/kv?revision=99999", status: 400 }],
  deleteKeys: [
    { url: "/v1/kv", status: 400 },
    { url: `/v1/kv?prefix=${"x".repeat(4_097)}`, status: 414 },
  ],
  transact: [
    { url: "/v1/txn", status: 400, body: { more: [] } },
    { url: "/v1/txn", status: 414, body: { success: [{ get: { key: "x".repeat(4_097) } }] } },
    {
      url: "/v1/txn",
      status: 409,
      body: { success: [{ increment: { key: "text" } }] },
      before: [put("/v1/kv/text")],
    },
    {
      url: "/v1/txn",
      status: 404,
      body: { success: [{ put: { key: "a", value: "", lease: 999_999_999 } }] },
    },
  ],
  getKeys: [
    { url: "/v1/batch/get", status: 400, body: { keys: [""] } },
    { url: "/v1/batch/get", status: 414, body: { keys: ["x".repeat(4_097)] } },
  ],
  watch: [
    { url: "/v1/watch", status: 400 },
    { url: `/v1/watch?key=${"x".repeat(4_097)}`, status: 414 },
  ],
  getHistory: [{ url: "/v1/history?at=14:05", status: 400 }],
  listLeases: [{ url: "/v1/leases?cursor=x", status: 400 }],
  listLocks: [
    { url: "/v1/locks?limit=0", status: 400 },
    { url: "/v1/locks?cursor=*", status: 400 },
  ],
  grantLease: [{ url: "/v1/leases", status: 409, body: { id: 75, ttl: 60 }, before: [lease(75)] }],
  getLease: [
    { url: "/v1/leases/999999999", status: 404 },
    { url: "/v1/leases/%zz", status: 400 },
  ],
  renewLease: [{ url: "/v1/leases/999999999", status: 404 }],
  revokeLease: [
    { url: "/v1/leases/999999999", status: 404 },
    { url: "/v1/leases/1", status: 400, body: "x", headers: { "content-type": "none" } },
  ],
  takeLock: [
    { url: "/v1/locks/d", status: 409, body: { owner: "you", ttl: 60 }, before: [locked("d")] },
  ],
  getLock: [{ url: "/v1/locks/", status: 400 }],
  renewLock: [{ url: "/v1/locks/e", status: 409, body: { token: 1, ttl: 60 } }],
  releaseLock: [{ url: "/v1/locks/e", status: 400 }],
  getCluster: [{ url: "/v1/cluster?all", status: 400 }],
  getMembers: [{ url: `${MEMBERS}?all`, status: 400 }],
  addMember: [
    { url: MEMBERS, status: 400, body: { name: "a b" } },
    { url: MEMBERS, status: 409, body: learner("n4", "b"), before: [added("n4")] },
  ],
  changeMembers: [
    { url: MEMBERS, status: 400, body: {} },
    { url: MEMBERS, status: 404, body: { remove: ["nobody"] } },
    { url: MEMBERS, status: 409, body: { remove: ["n1"] } },
  ],
  getMember: [
    { url: `${MEMBERS}/nobody`, status: 404 },
    { url: `${MEMBERS}/n1/all`, status: 404 },
    { url: `${MEMBERS}/a%20b`, status: 400 },
  ],
  removeMember: [
    { url: `${MEMBERS}/nobody`, status: 404 },
    { url: `${MEMBERS}/n1`, status: 409 },
  ],
  promoteMember: [
    { url: `${MEMBERS}/nobody/promote`, status: 404 },
    { url: `${MEMBERS}/n4/promote`, status: 409, before: [added("n4")] },
  ],
  demoteMember: [{ url: `${MEMBERS}/n1/demote`, status: 409 }],
  getLeader: [{ url: "/v1/cluster/leader?target=n1", status: 400 }],
  transferLeadership: [
    { url: "/v1/cluster/leader", status: 400, body: { target: "a b" } },
    { url: "/v1/cluster/leader", status: 404, body: { target: "nobody" } },
  ],
  compact: [
    { url: "/v1/admin/compact", status: 400, body: { revision: 99_999_999 } },
    { url: "/v1/admin/compact", status: 400, body: { revision: "2" } },
    { url: "/v1/admin/compact", status: 410, body: { revision: 1 } },
  ],
  importLock: [{ url: "/v1/admin/import/lock", status: 400, body: {} }],
  importChanges: [{ url: "/v1/admin/import", status: 400, body: { revisions: [{ revision: 0 }] } }],
  importUsers: [
    {
      url: "/v1/admin/import/users",
      status: 400,
      body: { user: { name: "YQ==", password_hash: "x" } },
    },
  ],
  backup: [
    { url: "/v1/admin/backup?revision=1", status: 400 },
    { url: "/v1/admin/backup?min_revision=999999", status: 400 },
    { url: "/v1/admin/backup", status: 406, headers: { accept: "text/event-stream" } },
  ],
  getUsage: [
    { url: "/v1/usage?depth=0", status: 400 },
    { url: `/v1/usage?prefix=${"a".repeat(4_097)}`, status: 414 },
  ],
  getTop: [{ url: "/v1/top?by=key", status: 400 }],
  listQuotas: [{ url: "/v1/quotas?prefix=a&key=a", status: 400 }],
  setQuota: [
    { url: "/v1/quotas", status: 400, body: { prefix: "a/" } },
    { url: "/v1/quotas", status: 400, body: { prefix: "a/", max_keys: -1 } },
  ],
  deleteQuota: [{ url: "/v1/quotas", status: 400 }],
  hash: [
    { url: "/v1/admin/hash?revision=99999", status: 400 },
    { url: "/v1/admin/hash", status: 406, headers: { accept: "text/event-stream" } },
  ],
  getAuth: [{ url: "/v1/auth?all", status: 400 }],
  setAuth: [
    { url: "/v1/auth", status: 400, body: { enabled: "yes" } },
    { url: "/v1/auth", status: 409, body: { enabled: true } },
  ],
  listUsers: [{ url: "/v1/users?all", status: 400 }],
  getUser: [{ url: "/v1/users/nobody", status: 404 }],
  putUser: [
    { url: USER.url, status: 400, body: { password: "" } },
    { url: USER.url, status: 404, body: { roles: ["none"] } },
    { url: `${USER.url}?create_only`, status: 409, body: {}, before: [USER] },
  ],
  patchUser: [
    { url: USER.url, status: 400, body: { grant: "a", revoke: "b" } },
    { url: USER.url, status: 404, body: { revoke: "app" }, before: [USER] },
  ],
  patchRole: [
    { url: ROLE.url, status: 400, body: {} },
    { url: ROLE.url, status: 404, body: { revoke: { key: "a" } }, before: [ROLE] },
  ],
  deleteUser: [{ url: "/v1/users/nobody", status: 404 }],
  listRoles: [{ url: "/v1/roles?all", status: 400 }],
  getRole: [{ url: "/v1/roles/none", status: 404 }],
  putRole: [
    { url: `${ROLE.url}?create_only`, status: 409, body: {}, before: [ROLE] },
    { url: ROLE.url, status: 400, body: { permissions: [{ right: "read" }] } },
    { url: ROLE.url, status: 400, body: { permissions: [{ right: "read", key: "" }] } },
    {
      url: ROLE.url,
      status: 414,
      body: { permissions: [{ right: "read", key: "x".repeat(4_097) }] },
    },
  ],
  deleteRole: [{ url: "/v1/roles/none", status: 404 }],
  listTokens: [{ url: "/v1/tokens?all", status: 400 }],
  createToken: [
    { url: "/v1/tokens", status: 400, body: {} },
    { url: "/v1/tokens", status: 404, body: { user: "nobody" } },
  ],
  revokeToken: [{ url: "/v1/tokens/unknown", status: 404 }],
  snapshot: [
    { url: "/v1/admin/snapshot", status: 400, body: { index: 1 } },
    { url: "/v1/admin/snapshot", status: 400, headers: { "quorate-timeout-ms": "0" } },
    { url: "/v1/admin/snapshot", status: 400, body: "x", headers: { "content-type": "none" } },
  ],
};
