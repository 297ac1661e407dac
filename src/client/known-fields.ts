/**
 * The fields of every object that a public method takes. A function that also gets the client's
 * internal options does not check them, so the public method that calls it does.
 */
import { type Advice, Fields, type OwnObject } from "./fields.ts";

/** Gives the same advice for each name. */
function allTo(advice: string, names: readonly string[]): Advice {
  return Object.fromEntries(names.map((name) => [name, advice]));
}

const HTTP_CONDITIONS: Advice = {
  ...allTo("ifVersion", ["version", "ifNoneMatch", "if-none-match", "If-None-Match"]),
  ...allTo("ifRevision", ["mod_revision", "modRevision", "ifMatch", "if-match", "If-Match"]),
};
const HTTP_TTL = allTo("ttlMs", ["ttl", "ttl_ms"]);

const USE_TXN = "the compare list of txn";
const TXN_CONDITIONS = allTo(USE_TXN, ["compare", "createRevision", "create_revision"]);
const CONDITION_NAMES = ["ifVersion", "ifRevision", ...Object.keys(HTTP_CONDITIONS)];
const LIFE_NAMES = ["ttlMs", "lease", ...Object.keys(HTTP_TTL)];
const NO_CONDITIONS = { ...TXN_CONDITIONS, ...allTo(USE_TXN, CONDITION_NAMES) };
const NO_RANGE = allTo("deletePrefix, or delete for each key", ["key", "start", "end"]);
const NO_LIFE = allTo("a put to set an expiry", LIFE_NAMES);

const OR_ZERO = 'add "?? 0" to require a missing key';
const WRITE_CONDITIONS = allTo(OR_ZERO, ["ifVersion", "ifRevision"]);

/** A lock or a leadership, which lends its signal to a call. */
const LOCK: OwnObject = { marks: ["throwIfLost"], unused: ["name", "token", "guard"] };
const ENTRY: OwnObject = {
  marks: ["createRevision", "modRevision"],
  unused: [
    "value",
    "bytes",
    "version",
    "createRevision",
    "modRevision",
    "lease",
    "ttlMs",
    // The event of a put, and an entry that is followed, have these too.
    "type",
    "revision",
    "previous",
  ],
};
const CHILD: OwnObject = { marks: ["isKey"], unused: ["isKey", "keys", "bytes", "historyBytes"] };
const QUOTA: OwnObject = {
  marks: ["used", "fullest"],
  unused: ["prefix", "maxBytes", "maxKeys", "keys", "bytes", "used", "fullest"],
};
const MEMBER: OwnObject = {
  marks: ["incarnation"],
  unused: [
    "role",
    "outgoing",
    "joining",
    "clientUrl",
    "incarnation",
    "since",
    "matched",
    "lag",
    "lastContactMs",
    "keepsUp",
    "inDoubt",
  ],
};

const CALL = ["timeoutMs", "signal"];
const READ = ["consistency", "maxStaleMs", "minRevision", "revision", "at", ...CALL];
const COUNT = ["prefix", "start", "end", "since", ...READ];
const LIST_ALL = ["reverse", "keysOnly", ...COUNT];
const LIFE = ["ttlMs", "keepTtl", "lease"];
const KEY = ["key", "keyEncoding"];
/** A permission has the names of the HTTP API, as `getRole` returns them. */
const PERMISSION = ["right", "key", "prefix", "start", "end", "key_encoding"];

export const OPTIONS = {
  none: new Fields([]),
  client: new Fields([
    "endpoints",
    "timeoutMs",
    "maxConnections",
    "ca",
    "cert",
    "key",
    "token",
    "user",
    "password",
    "headers",
  ]),
  call: new Fields(CALL, { ownObject: LOCK }),
  read: new Fields(READ, { ownObject: LOCK }),
  count: new Fields(COUNT),
  listAll: new Fields(LIST_ALL, { advice: allTo("list", ["limit", "delimiter", "cursor"]) }),
  list: new Fields(["limit", "delimiter", "cursor", ...LIST_ALL]),
  put: new Fields([...LIFE, "previous", ...CALL], {
    conditions: WRITE_CONDITIONS,
    advice: { ...HTTP_CONDITIONS, ...TXN_CONDITIONS, ...HTTP_TTL },
    ownObject: LOCK,
  }),
  update: new Fields(["ttlMs", "lease", ...CALL], { advice: HTTP_TTL, ownObject: LOCK }),
  delete: new Fields(CALL, {
    conditions: WRITE_CONDITIONS,
    advice: { ...HTTP_CONDITIONS, ...TXN_CONDITIONS, previous: "a delete in txn" },
    ownObject: LOCK,
  }),
  deletePrefix: new Fields(CALL, { advice: { ...NO_CONDITIONS, ...NO_RANGE }, ownObject: LOCK }),
  deleteAll: new Fields(CALL, {
    advice: { ...NO_CONDITIONS, ...NO_RANGE, prefix: "deletePrefix" },
    ownObject: LOCK,
  }),
  increment: new Fields(["initial", ...CALL], {
    advice: { ...NO_CONDITIONS, ...NO_LIFE },
    ownObject: LOCK,
  }),
  txn: new Fields(CALL, { advice: NO_CONDITIONS, ownObject: LOCK }),
  watch: new Fields(["key", "prefix", "since", "initial", "events", "previous", "signal"]),
  lock: new Fields(["owner", "ttlMs", "waitMs", "signal"], {
    advice: { ...HTTP_TTL, timeoutMs: "waitMs" },
    ownObject: LOCK,
  }),
  campaign: new Fields(["ttlMs", "signal"], { advice: HTTP_TTL, ownObject: LOCK }),
  usage: new Fields(["prefix", "keyEncoding", "depth", "limit", ...CALL], { ownObject: CHILD }),
  setQuota: new Fields(["maxBytes", "maxKeys", "eachChild", "keyEncoding", ...CALL], {
    ownObject: QUOTA,
  }),
  deleteQuota: new Fields(["eachChild", "keyEncoding", ...CALL], { ownObject: QUOTA }),
} as const;

export const TXN_FIELDS = {
  txn: new Fields(["success", "failure"], {
    conditions: { compare: 'add "?? []" to write without a condition' },
    advice: allTo(USE_TXN, CONDITION_NAMES),
  }),
  comparison: new Fields([...KEY, "op", "encoding"], {
    conditions: {
      ...allTo(OR_ZERO, ["version", "modRevision", "createRevision"]),
      lease: 'add "?? 0" to require a key without a lease',
      value: 'use "exists: false" to require a missing key',
      exists: "pass true or false",
    },
    advice: {
      ifVersion: "version",
      ifRevision: "modRevision",
      prefix: "one comparison for each key",
    },
  }),
  /** The object around a `put`, a `get` or another operation. */
  operation: new Fields(["put", "get", "delete", "deletePrefix", "increment"], {
    advice: { ...NO_CONDITIONS, ...allTo("the fields of the put", LIFE_NAMES) },
  }),
  put: new Fields([...KEY, "value", "encoding", ...LIFE, "previous"], {
    advice: { ...NO_CONDITIONS, ...HTTP_TTL },
    ownObject: ENTRY,
  }),
  get: new Fields([...KEY, "prefix", "limit", "keysOnly", "countOnly"], { ownObject: ENTRY }),
  delete: new Fields([...KEY, "previous"], {
    advice: { ...NO_CONDITIONS, prefix: "deletePrefix" },
    ownObject: ENTRY,
  }),
  deletePrefix: new Fields(["prefix", "previous"], {
    advice: { ...NO_CONDITIONS, ...NO_RANGE, keyEncoding: "delete for a single key" },
  }),
  increment: new Fields([...KEY, "by", "initial"], {
    advice: { ...NO_CONDITIONS, ...NO_LIFE },
    // An expiry beside an increment would look as if it were set.
    ownObject: { ...ENTRY, unused: ENTRY.unused.filter((name) => !LIFE.includes(name)) },
  }),
} as const;

export const ADMIN_FIELDS = {
  member: new Fields(["name", "peerUrl", "role"], { ownObject: MEMBER }),
  movedMember: new Fields(["name", "peerUrl"], { ownObject: MEMBER }),
  changes: new Fields(["add", "promote", "demote", "remove", "move"]),
  user: new Fields(["password", "roles"]),
  role: new Fields(["name", "permissions", "operator"]),
  permission: new Fields(PERMISSION),
  token: new Fields(["user", "purpose", "ttlMs"], { advice: HTTP_TTL }),
} as const;
