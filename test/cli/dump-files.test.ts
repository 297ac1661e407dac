/** The file readers of `quorate import`: text encodings, invalid entries and dropped fields. */
import { Buffer } from "node:buffer";
import { Readable } from "node:stream";
import { expect, test } from "vitest";
import { readConsulExport } from "../../src/cli/dumps/consul.ts";
import type { DumpReader, DumpEntry } from "../../src/cli/dumps/dump-entry.ts";
import { readJsonLines } from "../../src/cli/dumps/json-lines.ts";
import { readRedisDump } from "../../src/cli/dumps/redis.ts";
import { SAVED_AS } from "../support/text-encodings.ts";

/** Valkey 9: a string, and a hash with a field that expires. */
const VALKEY = `
VkFMS0VZMDgw+gp2YWxrZXktdmVyBTkuMS4w+gpyZWRpcy1iaXRzwED6BWN0aW1lwqJAL2v6CHVzZWQtbWVtwpiODwD6CGFv
Zi1iYXNlwAD+APsCAAAIZ3JlZXRpbmcFaGVsbG8WAWgCAWHAAd6a3ll0AwAAAWLAAv///////////w2Ozk/hvGlR`;
/** Redis 8.8: an array and a string. */
const REDIS_ARRAY = `
UkVESVMwMDE0+glyZWRpcy12ZXIFOC44LjD6CnJlZGlzLWJpdHPAQPoFY3RpbWXCBSEva/oIdXNlZC1tZW3CABgNAPoOcmVw
bC1zdHJlYW0tZGLAAPoHcmVwbC1pZCgzNmY2N2Y1ZTVjMWViMmM2MGNjZWJmMWRmNDI2Mjc5M2NjYmE4ZGQ4+gtyZXBsLW9m
ZnNldMAA+ghhb2YtYmFzZcAA/gD7AgAcA2FycgEAAAMBYQAIZ3JlZXRpbmcFaGVsbG//b39TrEzk5Cs=`;

/** Returns the reader's entries as text. Feeds single bytes, to split multi-byte characters. */
async function found(read: DumpReader, file: string | Uint8Array): Promise<string[]> {
  const bytes = Readable.from([...Buffer.from(file)].map((byte) => Buffer.of(byte)));
  const all: DumpEntry[] = [];
  for await (const group of read(bytes, "FILE")) all.push(...group);
  return all.map((one) => {
    if ("skipped" in one) return `left out: ${one.skipped}`;
    if ("omission" in one) return one.omission;
    const pair = [one.key, one.value].map((part) => Buffer.from(part).toString()).join("=");
    return [pair, one.ttlMs, one.warning].filter(Boolean).join(" ");
  });
}

test.each(SAVED_AS)("JSON lines and Consul exports parse when saved with %s", async (_, save) => {
  const lines = '{"key":"größe","value":"😀\\r\\n"}\n\n{"key":"b","value":"2"}\n';
  expect(await found(readJsonLines, save(lines))).toEqual(["größe=😀\r\n", "b=2"]);
  const consul = '[\n{"key":"größe","flags":0,"value":"MQ=="}\n]\n';
  expect(await found(readConsulExport, save(consul))).toEqual(["größe=1"]);
});

const line = (more: string) => `{"key":"a","value":"1"${more}}\n`;

test.each([
  [line(',"ttl":60'), "a=1 60000"],
  [line(',"ttl":"1m"'), "a=1 60000"],
  [line(',"ttl_ms":"500"'), "a=1 500"],
  [line(',"ttl":true'), 'left out: line 1: "ttl" must be a number of seconds'],
  [line(',"ttl":1,"ttl_ms":5'), 'left out: line 1: specify either "ttl" or "ttl_ms"'],
  [line(',"flags":0'), 'left out: line 1: the field "flags" is unknown'],
  [line(',"version":1,"lease":7'), 'a=1 line 1: the key is imported without its "lease"'],
  ['{"key":"port","value":8080}', 'left out: line 1: "value" must be a string'],
  [`\n[${line("")},{"key":"b","value":"2"}]`, "b=2"],
  ['\n[{"key":"[,\\"","value":"\\\\"},\n\n {"key":"b",\n"value":2}]', "entry 2 (line 4): "],
  ['{"key":"a","value":"\\ud800"}', '"value" has an unpaired surrogate'],
  ['{"key":"a","value":"1","encoding":"hex"}', '"encoding" must be utf8 or base64'],
  ['{"key":"a","value":"*","encoding":"base64"}', '"value" is not valid base64'],
  ['{\n  "key": "a",\n  "value": "1"\n}', "a=1"],
  ['{\n  "key": "a",\n  "value": "1",\n}', "line 1: this is not valid JSON"],
  [line(","), "not valid JSON: remove the comma before }"],
  [`${line("").trim()},`, "not valid JSON: remove the comma at the end"],
  [`${line("").trim()} // note`, "not valid JSON: remove the comment"],
  ["```json", "not valid JSON: remove the Markdown fence"],
  ["# note", "not valid JSON: remove the comment"],
  [line(',"ttl":NaN'), "not valid JSON: NaN is not a JSON value"],
  [line(',\u00a0"ttl":1'), "not valid JSON: replace the no-break space with a plain one"],
  ['{"key":"http://a,}" "value":"NaN"}', "not valid JSON: comma expected"],
  ['{"key":"a","value":{"b":1}}', "put quotes around it, and escape those inside it"],
  ['[{"key":"a","flags":0,"value":"MQ=="}]', "use quorate import consul"],
  ['{"header":{"revision":1},"members":[]}', "this is not the output of etcdctl get"],
  [`${line("")}\ufeff{"key":"b","value":"2"}`, "b=2"],
])("JSON lines input yields the expected entry or error (case %#)", async (file, expected) => {
  expect((await found(readJsonLines, file)).at(-1)).toContain(expected);
});

test.each([
  ['[{"key":"a","flags":42,"value":"MQ=="}]', 'a=1 entry 1: a is imported without its "flags"'],
  ['[{"LockIndex":0,"Key":"a","Flags":0,"Value":"MQ==","CreateIndex":5,"ModifyIndex":5}]', "a=1"],
  ['[{"Key":"folder/","Value":null}]', "folder/="],
  ['[\n{"key":"a"}]', "left out: entry 1 (line 2) has no key, or no value in base64"],
])("the Consul export %s is read as %s", async (file, expected) => {
  expect(await found(readConsulExport, file)).toEqual([expected]);
});

test.each([
  [
    readConsulExport,
    Buffer.from('[\n{"key":"ö","value":""}]', "latin1"),
    "FILE is not UTF-8 (line 2)",
  ],
  [readJsonLines, `\n[${line("")},\n]`, "FILE is not JSON (line 4)"],
  [readJsonLines, Buffer.from(`${line("")}{"key":"ö"}\n`, "latin1"), "FILE is not UTF-8 (line 2)"],
  [readJsonLines, Buffer.from(line(""), "utf16le"), "UTF-16 without a byte order mark"],
  [readJsonLines, "[".repeat(50_000), "(line 1): it is nested too deeply"],
])("an unreadable file is rejected with the cause (%#)", async (read, file, expected) => {
  await expect(found(read, file)).rejects.toThrow(expected);
});

test("a plain key-value JSON object yields one error that shows the expected format", async () => {
  expect(await found(readJsonLines, '{\n  "db/host": "db1",\n  "db/port": 5432\n}\n')).toEqual([
    expect.stringContaining('line 1: each entry must look like {"key": "a", "value": "1"}'),
  ]);
});

const etcdEntry = (key: string, value?: string) => {
  const metadata = { create_revision: 2, mod_revision: 3, version: 2 };
  return { key: btoa(key), ...metadata, value: value && btoa(value) };
};
const KVS = [etcdEntry("/db/host", "db.internal"), etcdEntry("/db/port", "5432")];
const etcdOutput = (kvs?: object[]) => ({ header: { revision: 3 }, kvs, count: kvs?.length });

test.each([
  ["the whole output", JSON.stringify(etcdOutput(KVS))],
  ["the indented output", JSON.stringify(etcdOutput(KVS), null, 2)],
  ["two outputs", KVS.map((entry) => JSON.stringify(etcdOutput([entry]))).join("\n")],
  ["the array kvs", JSON.stringify(KVS)],
  ["the entries of kvs", KVS.map((entry) => JSON.stringify(entry)).join("\n")],
])("%s of etcdctl get is decoded from base64", async (_, file) => {
  expect(await found(readJsonLines, file)).toEqual(["/db/host=db.internal", "/db/port=5432"]);
});

test.each([
  ["no keys", etcdOutput(), []],
  ["an empty value", etcdOutput([etcdEntry("a"), etcdEntry("b", "1")]), ["a=", "b=1"]],
  [
    "--limit",
    { ...etcdOutput([etcdEntry("a", "1")]), more: true },
    ["a=1", expect.stringMatching(/^line 1: .*"more": true.*--limit/)],
  ],
  ["only keys", etcdOutput([etcdEntry("a")]), [expect.stringContaining("without --keys-only")]],
  [
    "a lease",
    etcdOutput([{ ...etcdEntry("a", "1"), lease: 7 }]),
    [expect.stringContaining('a=1 line 1, entry 1 of "kvs": the key is imported without its')],
  ],
])("the output of etcdctl get with %s loses nothing silently", async (_, output, expected) => {
  expect(await found(readJsonLines, JSON.stringify(output))).toEqual(expected);
});

/** The plain texts of the first entry are valid base64 too. */
const DECODED = [
  { ...etcdEntry("a"), key: "/app/env", value: "prod" },
  { ...etcdEntry("a"), key: "/db/host", value: "db.internal" },
];

test.each([
  ["etcd's whole output", readJsonLines, JSON.stringify(etcdOutput(DECODED))],
  ["the array kvs", readJsonLines, JSON.stringify(DECODED)],
  ["the entries of kvs", readJsonLines, DECODED.map((each) => JSON.stringify(each)).join("\n")],
  ["an entry with a decoded key", readJsonLines, JSON.stringify({ ...KVS[0], key: "/db" })],
  ["a Consul export", readConsulExport, JSON.stringify(DECODED)],
])("the check of a file refuses %s whose base64 is already decoded", async (_, read, file) => {
  // As in the check, the groups of entries are not iterated.
  const checking = Array.fromAsync(read(Readable.from([Buffer.from(file)]), "FILE"));
  await expect(checking).rejects.toThrow(/not base64, so nothing is imported: .*jq/);
});

test("an item of the HTTP API stays text, although it has the fields of etcd", async () => {
  const item = { ...etcdEntry("a", "1"), encoding: "utf8" };
  expect(await found(readJsonLines, JSON.stringify([item]))).toEqual(["YQ===MQ=="]);
});

const ENTRY = { key: "größe", value: '{"a": "}\\"}' };

test.each([
  [readJsonLines, line(""), JSON.stringify(ENTRY)],
  [readJsonLines, line(""), JSON.stringify(ENTRY, null, 2)],
  [readJsonLines, "", JSON.stringify([{ ...ENTRY, key: "a" }], null, 2)],
  [readConsulExport, "", JSON.stringify([{ key: "a", flags: 0, value: "MQ==" }], null, 2)],
])("a file that is cut off at any byte of an entry is rejected (%#)", async (read, start, last) => {
  const bytes = Buffer.from(start + last);
  for (let length = start.length + 1; length < bytes.length; length++) {
    await expect(found(read, bytes.subarray(0, length))).rejects.toThrow("cut off");
  }
  expect((await found(read, bytes)).join()).not.toContain("left out");
});

test.each([
  ['{"key":"b","val\n', "the entry at line 2 lacks"],
  ['{"key":"b",\n', "the entry at line 2 lacks"],
  ['{"key":"b","value":\n', "the entry at line 2 lacks"],
  ['{"key":"b","val', "the entry at line 2 lacks"],
  ["\0\0\0\0", "line 2 has zero bytes"],
])("damage in the middle of a file is rejected: %j", async (damage, expected) => {
  const file = line("") + damage + line("") + line("");
  await expect(found(readJsonLines, file)).rejects.toThrow(expected);
});

test.each([
  [VALKEY, "left out: h is a hash"],
  [REDIS_ARRAY, "left out: arr is an array"],
])("string keys are read from a recent Redis or Valkey dump (%#)", async (dump, skipped) => {
  const keys = await found(readRedisDump, Buffer.from(dump, "base64"));
  expect(keys.toSorted()).toEqual(["greeting=hello", skipped]);
});

test("an RDB checksum is verified unless it is 0", async () => {
  const dump = Buffer.from(REDIS_ARRAY, "base64");
  await expect(found(readRedisDump, dump.subarray(0, -1))).rejects.toThrow("it is truncated");
  dump.write("j", dump.indexOf("hello"));
  await expect(found(readRedisDump, dump)).rejects.toThrow("its checksum is wrong");
  expect(await found(readRedisDump, dump.fill(0, dump.length - 8))).toContain("greeting=jello");
});

test.each(["// keys\n[", "```json\n[", "const keys = [", `${line("")}[`])(
  "an array after %j is refused, instead of losing entries",
  async (start) => {
    const file = `${start}\n{"key":"a","value":"1"},\n{"key":"b","value":"2"}\n]\n`;
    await expect(found(readJsonLines, file)).rejects.toThrow(
      /FILE has an array at line \d: remove/,
    );
  },
);
