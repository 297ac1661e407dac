/** The gateway parses JSON as etcd 3.7 does. */
import { expect, test } from "vitest";
import { parseRequest } from "../../../src/etcd/api/json-requests.ts";
import { KV } from "../../../src/etcd/proto/etcd_pb.ts";

const read = (method, text: string) =>
  parseRequest(method.input, Buffer.from(text), { messageBytesMax: 2 ** 21, fieldsMax: 50_000 });
const put = (value: string) => read(KV.method.put, JSON.stringify({ value }));
const range = (limit: string) => read(KV.method.range, `{"limit":${limit}}`);

test.each([
  ["", ""],
  ["YQ==", "61"],
  ["YQ", "61"],
  ["+/8=", "fbff"],
  ["-_8", "fbff"],
  ["YWJj\nYWJj", "616263616263"],
  ["YQ==\n", "61"],
  ["YWI=\r\n", "6162"],
])("the base64 text %j is read", (text, hex) => {
  expect(Buffer.from(put(text).value).toString("hex")).toBe(hex);
});

const PLAIN_TEXT = ["hello world", "this that", "hello", "name=test", "key=test", " ", "é"];
const WRONG_PADDING = ["a=", "====", "YQ=", "YQ===", "YQ==YWI=YWJj"];

test.each([...PLAIN_TEXT, ...WRONG_PADDING, " YQ== ", "YWJj\t", "YWJj YWJj", "+/-_"])(
  "the text %j is refused as base64",
  (text) => expect(() => put(text)).toThrow("the value of value is not base64"),
);

test("base64 is checked at any depth, under either name of a field", () => {
  const text = '{"success":[{"requestTxn":{"failure":[{"request_range":{"rangeEnd":"a b"}}]}}]}';
  expect(() => read(KV.method.txn, text)).toThrow("range_end is not base64");
});

test.each([
  ['"1.0"', 1n],
  ['"01"', 1n],
  ['"+1"', 1n],
  ['" 1\\n"', 1n],
  ['"0x1f"', 31n],
  ['"-15e1"', -150n],
  ['"10e-1"', 1n],
  ['"0e999999999"', 0n],
  ["9223372036854775807.0", 2n ** 63n - 1n],
])("the integer %s is read", (text, number) => expect(range(text).limit).toBe(number));

test.each(['""', '"1.5"', '"1 2"', '"1f"', '"1e19"', '"1e999999999"'])(
  "%s is refused as an integer",
  (text) => expect(() => range(text)).toThrow(/limit/),
);

test("null leaves a field of a oneof unset", () => {
  const operation = { request_range: null, request_put: {}, requestDeleteRange: null };
  const compare = { version: null, value: "YQ==", lease: null };
  const txn = read(KV.method.txn, JSON.stringify({ compare: [compare], success: [operation] }));
  expect([txn.compare[0].targetUnion.case, txn.success[0].request.case]).toEqual([
    "value",
    "requestPut",
  ]);
});

test("text after the object is ignored, but not before it", () => {
  for (const rest of ["'", "{", "}"]) {
    expect(read(KV.method.range, `{"limit":1}${rest}`).limit).toBe(1n);
    expect(() => read(KV.method.range, `${rest}{"limit":1}`)).toThrow("not a JSON object");
  }
});

test.each([
  ["compare", '{"compare":[{"key":"YQ==","version":"9"}],"compare":[]}'],
  ["compare", '{"compare":[{"key":"YQ==","version":"9"}],"c\\u006fmpare":null}'],
  ["compare.version", '{"other":1,"other":2,"compare":[{"version":"9","version":"9"}]}'],
  ["success.requestPut.lease", '{"success":[{"requestPut":{"lease":7,"lease":0}}]}'],
])("the repeated field %s is refused", (name, text) => {
  expect(() => read(KV.method.txn, text)).toThrow(`duplicate field "${name}"`);
});

test.each([
  '{"limit":1,"other":1,"other":2}',
  '{"limit":1,"other":{"limit":2,"limit":3}}',
  '{"limit":1}{"limit":2,"limit":3}',
])("a repetition that etcd does not read is ignored: %s", (text) => {
  expect(read(KV.method.range, text).limit).toBe(1n);
});

test.each(['""', '" "', '"\\n"'])("the blank integer %s is refused, and not read as 0", (text) => {
  expect(() => read(KV.method.put, `{"lease":${text}}`)).toThrow("lease");
});
