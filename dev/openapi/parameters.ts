/** Default descriptions of the query parameters. A route can override them. */

export const PARAMETERS: Readonly<Record<string, string>> = {
  all: "delete all keys",
  at: "read at the last revision in or before this second; not with revision",
  before: "select the last revision before this time, to the millisecond",
  consistency:
    "linearizable (default): sees every write acknowledged before the read; lease: the same " +
    "while clock drift stays within the leader's configured bound, and linearizable if none is " +
    "configured; stale: reads the node's local state, even without a leader",
  count_only: "return only the number of keys",
  create_only: "fail if the name is in use",
  cursor: "the cursor from the previous page; all other parameters must match the first request",
  delimiter: "group keys that continue past this delimiter into one prefix",
  end: "the end of the range (exclusive)",
  events: "comma-separated event types: put, delete and expire; all by default",
  fail: "409: respond with 409 TXN_FAILED if a compare fails; not with operations in failure",
  from: "with prefix: skip the keys before this one. It must begin with the prefix",
  initial: "start with a put event for each existing key, followed by synced; not with since",
  key: "watch this key",
  key_encoding: "base64: keys and prefixes in parameters are base64-encoded",
  keys: "include the keys attached to the lease",
  keys_only: "omit the values",
  lease: "the id of a lease: the key is deleted when the lease expires or is revoked",
  limit: "the maximum number of keys and prefixes per page; 100 by default, 1,000 for a lease",
  max_stale: "stale reads: fail if the node may have missed writes for longer than this",
  min_revision:
    "wait until the node has reached this revision, to read your own writes on any node; 400 " +
    "if it is more than 100,000 ahead of the cluster, 410 if it is from before a restore",
  prefix: "only keys with this prefix",
  prev: "include the previous value",
  raw:
    "return only the bytes of the value; with a generated client, check the status and read " +
    "the response body",
  reverse: "list in descending key order",
  revision: "read at this revision of the store",
  revisions: "comma-separated revisions whose times are wanted",
  since: "only changes after this revision of the store",
  start: "the start of the range (inclusive)",
  strict: "return 404 if the key does not exist",
  timeout: "the request timeout; 5s by default",
  token: "the token of the lock",
  ttl: "the key's TTL in seconds, which may be fractional; keep: keep that of an existing key",
  verbose: "list the result of each check",
  version: "the version that the key must have; 0: it must not exist",
  wait: "how long to wait for a change (long polling)",
};
