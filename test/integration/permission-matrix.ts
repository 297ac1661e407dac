/** The permission matrix: for each operation of each API, a request and the allowed users. */

/** Each user's password is the user's name. `none` has no role. */
export const USERS = ["none", "reader", "writer", "operator", "root"] as const;
export type User = (typeof USERS)[number];

const ALL: readonly User[] = USERS;
const READERS: readonly User[] = ["reader", "root"];
const WRITERS: readonly User[] = ["writer", "root"];
const OPERATORS: readonly User[] = ["operator", "root"];
/** Only root. For most of these rows, a user who can both read and write would pass too. */
const ROOT: readonly User[] = ["root"];
/** Marks the only operations that unauthenticated clients may use. */
export const OPEN = "open";

type Json = Readonly<Record<string, unknown>>;
/** The allowed users and the request. Harmful requests are built to fail for another reason. */
export type HttpRow = readonly [typeof OPEN | readonly User[], string, Json?];
export type RpcRow = readonly [typeof OPEN | readonly User[], Json];

/** The prefixes that the roles `reading` and `writing` cover. They include all locks. */
export const PREFIXES = ["s/", "locks/"];
/** Appears in every name and value that only readers may see. */
export const SECRET = "canary-7f3a";
/** This lease holds a secret key. Leases 902 to 904 are similar, but may be revoked. */
export const LEASE = 901;

const KEY = `s/${SECRET}`;
const MEMBER = "/v1/cluster/members/nobody";
const put = { put: { key: "s/new", value: "v" } };

/** By operation id. $TOKEN stands for a lock's token, and $ID for a token id of `reader`. */
export const httpRows: Readonly<Record<string, readonly HttpRow[]>> = {
  getValue: [[READERS, `/keys/${KEY}/`]],
  putValue: [[WRITERS, "/keys/s/new/", { value: "v" }]],
  deleteValue: [
    [WRITERS, "/keys/s/new/"],
    [ROOT, `/keys/${KEY}/?version=99`],
  ],
  getKey: [
    [READERS, `/v1/kv/${KEY}`],
    [READERS, `/v1/kv/${KEY}?consistency=stale`],
    [READERS, `/v1/kv/${KEY}?revision=2`],
    [READERS, `/v1/kv/${KEY}?since=1&wait=1ms`],
  ],
  putKey: [
    [WRITERS, "/v1/kv/s/new", { value: "v" }],
    [ROOT, "/v1/kv/s/new?prev", { value: "v" }],
    [ROOT, `/v1/kv/${KEY}`, { value: "v", version: 99 }],
    [WRITERS, "/v1/kv/s/new", { value: "v", lease: LEASE }],
  ],
  deleteKey: [
    [WRITERS, "/v1/kv/s/new"],
    [ROOT, "/v1/kv/s/new?prev"],
  ],
  incrementKey: [[ROOT, "/v1/kv/s/count/increment", {}]],
  listKeys: [
    [READERS, "/v1/kv?prefix=s/"],
    [READERS, "/v1/kv?prefix=s/&count_only"],
    [READERS, "/v1/kv?prefix=s/&keys_only&delimiter=/"],
    [READERS, "/v1/kv?prefix=s/&since=1&wait=1ms"],
    [ROOT, "/v1/kv?prefix="],
  ],
  getHistory: [[ALL, "/v1/history?revisions=2"]],
  getKeys: [
    [READERS, "/v1/batch/get", { keys: [KEY] }],
    [ROOT, "/v1/batch/get", { keys: [KEY, "other"] }],
  ],
  deleteKeys: [[WRITERS, "/v1/kv?prefix=s/gone/"]],
  transact: [
    [READERS, "/v1/txn", { success: [{ get: { key: KEY } }] }],
    [READERS, "/v1/txn", { compare: [{ key: KEY, exists: true }] }],
    [WRITERS, "/v1/txn", { success: [put] }],
    [ROOT, "/v1/txn", { success: [put], failure: [{ get: { key: KEY } }] }],
    [ROOT, "/v1/txn", { success: [{ put: { ...put.put, prev: true } }] }],
    [ROOT, "/v1/txn", { success: [{ delete_prefix: { prefix: "s/gone", prev: true } }] }],
  ],
  watch: [
    [READERS, "/v1/watch?prefix=s/&since=0&prev"],
    [READERS, `/v1/watch?key=${KEY}&since=0`],
    [ROOT, "/v1/watch?prefix=&since=0"],
  ],
  listLeases: [[READERS, "/v1/leases"]],
  grantLease: [[ALL, "/v1/leases", { ttl: 60 }]],
  getLease: [
    [ALL, `/v1/leases/${LEASE}`],
    [READERS, `/v1/leases/${LEASE}?keys`],
  ],
  renewLease: [[WRITERS, `/v1/leases/${LEASE}`]],
  revokeLease: [[WRITERS, "/v1/leases/902"]],
  listLocks: [[READERS, "/v1/locks"]],
  getLock: [[READERS, "/v1/locks/l"]],
  takeLock: [[ROOT, "/v1/locks/l", { owner: "other", ttl: 60 }]],
  renewLock: [[ROOT, "/v1/locks/l", { token: "$TOKEN", ttl: 60 }]],
  releaseLock: [[ROOT, "/v1/locks/l?token=$TOKEN"]],
  getCluster: [[ALL, "/v1/cluster"]],
  getMembers: [[ALL, "/v1/cluster/members"]],
  addMember: [
    [OPERATORS, "/v1/cluster/members", { name: "n1", peer_url: "http://a.test:1", role: "voter" }],
  ],
  changeMembers: [[OPERATORS, "/v1/cluster/members", { remove: ["nobody"] }]],
  getMember: [[ALL, "/v1/cluster/members/n1"]],
  removeMember: [[OPERATORS, MEMBER]],
  promoteMember: [[OPERATORS, `${MEMBER}/promote`]],
  demoteMember: [[OPERATORS, `${MEMBER}/demote`]],
  getLeader: [[ALL, "/v1/cluster/leader"]],
  transferLeadership: [[OPERATORS, "/v1/cluster/leader", { target: "n1" }]],
  compact: [[OPERATORS, "/v1/admin/compact", { revision: 1 }]],
  // A backup requires read permission as well as operator rights.
  backup: [[ROOT, "/v1/admin/backup"]],
  hash: [[OPERATORS, "/v1/admin/hash"]],
  snapshot: [[OPERATORS, "/v1/admin/snapshot"]],
  getUsage: [
    [READERS, "/v1/usage?prefix=s/"],
    [ROOT, "/v1/usage"],
  ],
  getTop: [
    [ROOT, "/v1/top?by=prefix"],
    [OPERATORS, "/v1/top?by=client"],
  ],
  setQuota: [[OPERATORS, "/v1/quotas", { prefix: "s/", each_child: true, max_keys: 1_000 }]],
  listQuotas: [[OPERATORS, "/v1/quotas"]],
  deleteQuota: [[OPERATORS, "/v1/quotas?prefix=none/"]],
  importChanges: [[ROOT, "/v1/admin/import", { revisions: [{ revision: 1 }] }]],
  importLock: [[ROOT, "/v1/admin/import/lock", { locked: false }]],
  importUsers: [[ROOT, "/v1/admin/import/users", { role: { name: "cmVhZGluZw==" } }]],
  getAuth: [[ALL, "/v1/auth"]],
  setAuth: [[ROOT, "/v1/auth", { enabled: true }]],
  listUsers: [[ROOT, "/v1/users"]],
  getUser: [[READERS, "/v1/users/reader"]],
  putUser: [[ROOT, "/v1/users/new", { roles: [] }]],
  patchUser: [[ROOT, "/v1/users/new", { grant: "reading" }]],
  deleteUser: [[ROOT, "/v1/users/new"]],
  listRoles: [[ROOT, "/v1/roles"]],
  getRole: [[READERS, "/v1/roles/reading"]],
  putRole: [[ROOT, "/v1/roles/new", {}]],
  patchRole: [[ROOT, "/v1/roles/new", { grant: { right: "read", key: "a" } }]],
  deleteRole: [[ROOT, "/v1/roles/new"]],
  listTokens: [[ALL, "/v1/tokens"]],
  createToken: [[READERS, "/v1/tokens", { user: "reader" }]],
  revokeToken: [[READERS, "/v1/tokens/$ID"]],
  getLivez: [[OPEN, "/livez"]],
  getReadyz: [[OPEN, "/readyz?verbose"]],
  getVersion: [[OPEN, "/version"]],
  getStatus: [[ALL, "/v1/status"]],
  getOverview: [[ALL, "/v1/overview"]],
  getStartPage: [[OPEN, "/"]],
  getOpenapiJson: [[OPEN, "/openapi.json"]],
  getDocs: [[OPEN, "/docs"]],
  getDocsStartJs: [[OPEN, "/docs/start.js"]],
  getDocsSwaggerUiBundleJs: [[OPEN, "/docs/swagger-ui-bundle.js"]],
  getDocsSwaggerUiCss: [[OPEN, "/docs/swagger-ui.css"]],
  getUi: [[OPEN, "/ui"]],
  getUiSignIn: [[OPEN, "/ui/sign-in"]],
  getUiFile: [[OPEN, "/ui/main.js"]],
};

/** The health and metrics routes that exist for compatibility with etcd. */
export const plainRows: Readonly<Record<string, typeof OPEN | readonly User[]>> = {
  "/health": OPEN,
  "/metrics": OPEN,
  "/livez/serializable_read": OPEN,
  "/readyz/data_corruption": OPEN,
  "/readyz/serializable_read": OPEN,
  "/readyz/linearizable_read": OPEN,
  "/readyz/non_learner": OPEN,
};

const bytes = (text: string) => Buffer.from(text).toString("base64");
const secret = { key: bytes(KEY) };
const fresh = { key: bytes("s/new"), value: bytes("v") };
const gone = { key: bytes("s/gone") };
const leader = { name: bytes("s/e"), key: bytes("s/e/none"), rev: "1" };

/** Transaction operations, which are also tested in nested transactions. */
const OPERATIONS: readonly (readonly [readonly User[], Json])[] = [
  [READERS, { requestRange: secret }],
  [READERS, { requestRange: { ...secret, countOnly: true } }],
  [WRITERS, { requestPut: fresh }],
  [WRITERS, { requestPut: { ...fresh, lease: String(LEASE) } }],
  [ROOT, { requestPut: { ...fresh, prevKv: true } }],
  [WRITERS, { requestDeleteRange: gone }],
  [ROOT, { requestDeleteRange: { ...gone, prevKv: true } }],
];

function transactions(): readonly RpcRow[] {
  const compare = [{ ...secret, target: "VERSION", version: "1" }];
  const plain = OPERATIONS.flatMap(([who, operation]): readonly RpcRow[] => [
    [who, { success: [operation] }],
    [who, { failure: [operation] }],
  ]);
  const all: readonly RpcRow[] = [...plain, [READERS, { compare }]];
  const inner = all.map(([who, txn]): RpcRow => [who, { success: [{ requestTxn: txn }] }]);
  const inmost = inner.map(([who, txn]): RpcRow => [who, { failure: [{ requestTxn: txn }] }]);
  return [...all, ...inner, ...inmost];
}

/** By service and method. The JSON gateway has the same ones. */
export const rpcRows: Readonly<Record<string, readonly RpcRow[]>> = {
  "etcdserverpb.KV/Range": [
    [READERS, secret],
    [READERS, { ...secret, countOnly: true }],
    [READERS, { ...secret, serializable: true }],
    [ROOT, { key: "AA==", rangeEnd: "AA==" }],
  ],
  "etcdserverpb.KV/RangeStream": [[READERS, secret]],
  "etcdserverpb.KV/Put": [
    [WRITERS, fresh],
    [ROOT, { ...fresh, prevKv: true }],
  ],
  "etcdserverpb.KV/DeleteRange": [
    [WRITERS, gone],
    [ROOT, { ...gone, prevKv: true }],
  ],
  "etcdserverpb.KV/Txn": transactions(),
  "etcdserverpb.KV/Compact": [[OPERATORS, { revision: "1" }]],
  "etcdserverpb.Watch/Watch": [
    [READERS, { createRequest: { ...secret, startRevision: "1", prevKv: true } }],
    [ROOT, { createRequest: { key: "AA==", rangeEnd: "AA==", startRevision: "1" } }],
  ],
  "etcdserverpb.Lease/LeaseGrant": [[ALL, { TTL: "60" }]],
  "etcdserverpb.Lease/LeaseRevoke": [[WRITERS, { ID: "903" }]],
  "etcdserverpb.Lease/LeaseKeepAlive": [[WRITERS, { ID: String(LEASE) }]],
  "etcdserverpb.Lease/LeaseTimeToLive": [
    [ALL, { ID: String(LEASE) }],
    [READERS, { ID: String(LEASE), keys: true }],
  ],
  "etcdserverpb.Lease/LeaseLeases": [[READERS, {}]],
  "etcdserverpb.Cluster/MemberAdd": [[OPERATORS, {}]],
  "etcdserverpb.Cluster/MemberRemove": [[OPERATORS, { ID: "1" }]],
  "etcdserverpb.Cluster/MemberUpdate": [[OPERATORS, { ID: "1", peerURLs: ["http://a.test:1"] }]],
  "etcdserverpb.Cluster/MemberList": [[ALL, { linearizable: true }]],
  "etcdserverpb.Cluster/MemberPromote": [[OPERATORS, { ID: "1" }]],
  "etcdserverpb.Maintenance/Alarm": [
    [ALL, { action: "GET" }],
    [OPERATORS, { action: "ACTIVATE" }],
  ],
  "etcdserverpb.Maintenance/Status": [[ALL, {}]],
  "etcdserverpb.Maintenance/Defragment": [[OPERATORS, {}]],
  "etcdserverpb.Maintenance/Hash": [[OPERATORS, {}]],
  "etcdserverpb.Maintenance/HashKV": [[OPERATORS, {}]],
  "etcdserverpb.Maintenance/Snapshot": [[ROOT, {}]],
  "etcdserverpb.Maintenance/MoveLeader": [[OPERATORS, { targetID: "1" }]],
  "etcdserverpb.Maintenance/Downgrade": [[OPERATORS, { action: "CANCEL" }]],
  "etcdserverpb.Auth/AuthEnable": [[ROOT, {}]],
  // Root is allowed but skipped, because it would disable authentication for the other tests.
  "etcdserverpb.Auth/AuthDisable": [[[], {}]],
  "etcdserverpb.Auth/AuthStatus": [[OPEN, {}]],
  "etcdserverpb.Auth/Authenticate": [[OPEN, { name: "reader", password: "reader" }]],
  "etcdserverpb.Auth/UserAdd": [[ROOT, { name: "new", options: { noPassword: true } }]],
  "etcdserverpb.Auth/UserGet": [[READERS, { name: "reader" }]],
  "etcdserverpb.Auth/UserList": [[ROOT, {}]],
  "etcdserverpb.Auth/UserDelete": [[ROOT, { name: "new" }]],
  "etcdserverpb.Auth/UserChangePassword": [[ROOT, { name: "gone", password: "p" }]],
  "etcdserverpb.Auth/UserGrantRole": [[ROOT, { user: "none", role: "gone" }]],
  "etcdserverpb.Auth/UserRevokeRole": [[ROOT, { name: "none", role: "gone" }]],
  "etcdserverpb.Auth/RoleAdd": [[ROOT, { name: "new" }]],
  "etcdserverpb.Auth/RoleGet": [[READERS, { role: "reading" }]],
  "etcdserverpb.Auth/RoleList": [[ROOT, {}]],
  "etcdserverpb.Auth/RoleDelete": [[ROOT, { role: "new" }]],
  "etcdserverpb.Auth/RoleGrantPermission": [[ROOT, { name: "gone", perm: { key: "YQ==" } }]],
  "etcdserverpb.Auth/RoleRevokePermission": [[ROOT, { role: "gone", key: "YQ==" }]],
  "v3lockpb.Lock/Lock": [[ROOT, { name: bytes("s/l"), lease: String(LEASE) }]],
  "v3lockpb.Lock/Unlock": [[WRITERS, gone]],
  "v3electionpb.Election/Campaign": [
    [ROOT, { name: bytes("s/e"), lease: String(LEASE), value: bytes(SECRET) }],
  ],
  "v3electionpb.Election/Proclaim": [[ROOT, { leader, value: bytes("v") }]],
  "v3electionpb.Election/Leader": [[READERS, { name: bytes("s/e") }]],
  "v3electionpb.Election/Observe": [[READERS, { name: bytes("s/e") }]],
  "v3electionpb.Election/Resign": [[ROOT, { leader }]],
  "grpc.health.v1.Health/Check": [[OPEN, {}]],
  "grpc.health.v1.Health/Watch": [[OPEN, {}]],
};
