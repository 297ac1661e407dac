/**
 * A sequence of JSON gateway requests for an empty cluster. `recorded.json` has etcd's responses,
 * written by `node test/etcd/api/record.ts http://127.0.0.1:2379`.
 */
const base64 = (text: string) => Buffer.from(text).toString("base64");

export interface Step {
  readonly path: string;
  readonly body: Readonly<Record<string, unknown>>;
}

const step = (path: string, body: Step["body"] = {}): Step => ({ path, body });
const put = (key: string, value: string, more = {}) =>
  step("kv/put", { key: base64(key), value: base64(value), ...more });
const range = (key: string, end = "", more = {}) =>
  step("kv/range", { key: base64(key), ...(end && { range_end: base64(end) }), ...more });
const remove = (key: string, end = "", more = {}) =>
  step("kv/deleterange", { key: base64(key), ...(end && { range_end: base64(end) }), ...more });
const compare = (key: string, target: string, more = {}) => ({ key: base64(key), target, ...more });
const putOp = (key: string, value: string) => ({
  request_put: { key: base64(key), value: base64(value) },
});
const rangeOp = (key: string) => ({ request_range: { key: base64(key) } });
const deleteOp = (key: string, end = "") => ({
  request_delete_range: { key: base64(key), ...(end && { range_end: base64(end) }) },
});

const ALL = "\0";

export const steps: readonly Step[] = [
  range("x"),
  put("a", "1"),
  put("a", "2", { prev_kv: true }),
  put("b", "1"),
  put("c", "3", { lease: "77" }),
  put("a", "", { ignore_value: true }),
  put("a", "1", { ignore_value: true }),
  put("none", "", { ignore_value: true }),
  put("a", "3", { ignore_lease: true, lease: "1" }),
  put("", "1"),
  range("a"),
  range("a", "z"),
  range("a", "z", { limit: 1 }),
  range("a", "z", { count_only: true }),
  range("a", "z", { keys_only: true }),
  range("a", "z", { sort_order: "DESCEND" }),
  range("a", "z", { sort_order: "DESCEND", sort_target: "VERSION", limit: "1" }),
  range("a", "z", { sort_order: "DESCEND", sort_target: "VERSION" }),
  range("a", "z", { min_mod_revision: "4" }),
  range("a", "z", { max_create_revision: "2", limit: 1 }),
  range("z", "a"),
  range(ALL, ALL),
  range("a", "", { revision: "2" }),
  range("a", "", { revision: "99" }),
  range("a", "", { revision: "-4" }),
  range("", ""),
  step("kv/txn"),
  step("kv/txn", {
    compare: [compare("new", "VERSION", { result: "EQUAL", version: "0" })],
    success: [putOp("new", "n"), rangeOp("new"), deleteOp("a")],
    failure: [rangeOp("new")],
  }),
  step("kv/txn", { compare: [compare("none", "VALUE", { result: "NOT_EQUAL", value: "cQ==" })] }),
  step("kv/txn", { compare: [compare("new", "MOD", { result: "GREATER", mod_revision: "1" })] }),
  put("new", "m"),
  step("kv/txn", {
    compare: [compare("b", "VERSION", { result: "LESS", version: "2", range_end: base64("z") })],
  }),
  step("kv/txn", { success: [putOp("k", "1"), putOp("k", "2")] }),
  step("kv/txn", { success: [putOp("k", "1"), deleteOp("a", "z")] }),
  step("kv/txn", { success: [deleteOp("b", "c"), deleteOp("b")] }),
  step("kv/txn", { success: [{}] }),
  step("kv/txn", { success: Array.from({ length: 129 }, () => rangeOp("a")) }),
  step("kv/txn", {
    success: [
      putOp("outer", "o"),
      {
        request_txn: {
          compare: [compare("outer", "VERSION", { version: "0" })],
          success: [rangeOp("outer")],
        },
      },
    ],
  }),
  remove("none"),
  remove("n", "p", { prev_kv: true }),
  step("kv/compaction", { revision: "3" }),
  step("kv/compaction", { revision: "3" }),
  step("kv/compaction", { revision: "999" }),
  range("a", "", { revision: "2" }),
  range("a", "", { revision: "3" }),
  step("lease/grant", { TTL: "100", ID: "7" }),
  step("lease/grant", { TTL: "100", ID: "7" }),
  step("lease/grant", { TTL: "-1", ID: "8" }),
  step("lease/grant", { TTL: "9000000001" }),
  put("leased", "1", { lease: "7" }),
  range("leased"),
  step("lease/revoke", { ID: "7" }),
  step("lease/revoke", { ID: "7" }),
  step("lease/timetolive", { ID: "1234" }),
  step("lease/keepalive", { ID: "1234" }),
  range("leased"),
  range("a", "z", { sort_order: -1 }),
  ...["EQUAL", "NOT_EQUAL", "GREATER", "LESS"].flatMap((result) => [
    step("kv/txn", { compare: [compare("b", "VERSION", { result, version: "-1" })] }),
    step("kv/txn", { compare: [compare("b", "MOD", { result, version: "9" })] }),
    step("kv/txn", { compare: [compare("b", "VERSION", { result, target: 9 })] }),
  ]),
  step("auth/authenticate", { name: "root", password: "x" }),
  step("election/leader", { name: base64("e") }),
];
