/** `quorate export`, and `quorate import` of files that other programs have written. */
import { Buffer } from "node:buffer";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { call } from "../support/client.ts";
import { parseJsonLines, printed } from "./run.ts";
import { CliFixture } from "./fixture.ts";

/** A Redis 8.8 dump with a value of each type, and a key in another database. */
const REDIS = Buffer.from(
  `
UkVESVMwMDE0+glyZWRpcy12ZXIFOC44LjD6CnJlZGlzLWJpdHPAQPoFY3RpbWXCKh4ra/oIdXNlZC1tZW3CONAQAP
oIYW9mLWJhc2XAAP4A+w8CEARoYXNoDAwAAAACAIFhAgEB//zO3G2gogEAAAADb2xkBGdvbmUABnBhY2tlZMMWQrwD
YWJjYeD/AuEXBwBx4P8A4HwAAXFxFANzZXQNDQAAAAIAgWECgWIC/wADbjY0CzEyMzQ1Njc4OTAx/ADYwyy7AwAAAA
dzZXNzaW9uBGhlcmURBnNvcnRlZA8PAAAAAgCBYQKDMS41BP8AA24xNsFI9AACbjjA+wAIZ3JlZXRpbmcFaGVsbG8A
A3JhdwL//gQFbGFyZ2UCAWLAAgFhwAEAA24zMsJAQg8AEgRsaXN0AQILCwAAAAIAAQECAf8bBnN0cmVhbQEQAAABoq
Bt1yAAAAAAAAAAABwcAAAACgABAQABAQGBYQIAAQIBAAEAAQEBBAH/AYEAAAGioG3XIACBAAABoqBt1yAAAAABAQFn
gQAAAaKgbdcgAAEBAAABoqBt1yAAAAAAAAAAADjXbaCiAQAAAQEBYzjXbaCiAQAAONdtoKIBAAABAAABoqBt1yAAAA
AAAAAAAABAZEBkAAAA/gP7AQAABW90aGVyAmRi/0sPNb/GAKH2
`,
  "base64",
);

let fixture: CliFixture;
beforeAll(async () => {
  fixture = await CliFixture.start();
});
afterAll(() => fixture.end());

const value = async (key: string) => printed(await fixture.call(["get", key]))["value"];

/** Imports a text or bytes from standard input. */
const importOf = (format: string, input: string | Uint8Array) => {
  return fixture.call(["import", format, "-"], { input });
};

test("export and import round-trip text, binary keys and values, and TTLs", async () => {
  // Some line readers treat U+2028 as a line break.
  const lines = "three\n\u2028lines";
  await fixture.call(["put", "out/text", lines]);
  await fixture.call(["put", "out/raw", "-"], { input: Buffer.of(0xff, 0) });
  await fixture.call(["put", "out/ends", "x", "--ttl", "1h"]);
  const odd = JSON.stringify({ key: "b3V0/w==", key_encoding: "base64", value: "odd" });
  expect(await importOf("json", odd)).toMatchObject({ code: 0 });
  const file = join(temporaryFolder(), "keys.jsonl");
  const exported = await fixture.call(["export", "out"]);
  writeFileSync(file, exported.stdout);
  const expected = [
    { key: "out/ends", value: "x", ttl_ms: expect.closeTo(3_600_000, -5) as number },
    { key: "out/raw", value: "/wA=", encoding: "base64" },
    { key: "out/text", value: lines },
    { key: "b3V0/w==", key_encoding: "base64", value: "odd" },
  ];
  expect(parseJsonLines(exported)).toEqual(expected);
  await fixture.call(["del", "--prefix", "out"]);
  for (const _again of [1, 2]) {
    expect(printed(await fixture.call(["import", "json", file]))).toEqual({
      imported: 4,
      left_out: 0,
    });
  }
  expect(parseJsonLines(await fixture.call(["export", "out"]))).toEqual(expected);
});

test("export includes the remaining TTL of a key whose lease ID is 2^63 - 1", async () => {
  const lease = "9223372036854775807";
  const post = (path: string, body: object) => {
    return call(`${fixture.endpoints}${path}`, { method: "POST", body });
  };
  expect(await post("/v3/lease/grant", { ID: lease, TTL: 3_600 })).toMatchObject({ status: 200 });
  expect(await post("/v1/kv/leased", { value: "x", lease })).toMatchObject({ status: 201 });
  expect(parseJsonLines(await fixture.call(["export", "leased"]))).toEqual([
    { key: "leased", value: "x", ttl_ms: expect.closeTo(3_600_000, -5) as number },
  ]);
});

test("import reports each invalid line, and imports the valid ones", async () => {
  const lines = [
    '{"key": "good/1", "value": "1"}',
    "{",
    "",
    '{"key": "", "value": "1"}',
    '{"key": "bad", "value": 1}',
    '{"key": "bad", "value": "?", "encoding": "base64"}',
    '{"key": "bad", "value": "1", "ttl_ms": 0}',
    JSON.stringify({ key: `bad/${"long".repeat(2_000)}`, value: "1" }),
    JSON.stringify({ key: "bad/large", value: "x".repeat(1_600_000) }),
    '{"key": "good/2", "value": "2", "version": 7}',
  ];
  const { code, stdout, stderr } = await importOf("json", lines.join("\n"));
  expect(stderr.trimEnd().split("\n")).toEqual([
    "quorate: skipped: line 2: this is not valid JSON: unexpected end of the text",
    'quorate: skipped: line 4: "key" must be a string, or base64 with key_encoding',
    'quorate: skipped: line 5: "value" must be a string: put quotes around it',
    'quorate: skipped: line 6: "value" is not valid base64',
    'quorate: skipped: line 7: "ttl_ms" must be a number of milliseconds',
    expect.stringMatching(/^quorate: skipped: bad\/longlong.* a key has at most 4096 bytes/),
    expect.stringMatching(/^quorate: skipped: bad\/large: .*1572864/),
  ]);
  expect({ code, summary: JSON.parse(stdout) }).toEqual({
    code: 6,
    summary: { imported: 2, left_out: 7 },
  });
  expect([await value("good/1"), await value("good/2")]).toEqual(["1", "2"]);
});

test("2,500 keys round-trip in order, with progress shown at a terminal", async () => {
  const lines = Array.from({ length: 2_500 }, (_, at) => {
    return JSON.stringify({ key: `many/${String(at).padStart(4, "0")}`, value: "v".repeat(at) });
  });
  const input = lines.join("\n");
  const { stdout } = await fixture.call(["import", "json", "-"], { input, terminal: true });
  expect(stdout).toMatch(/^\r\S+\d keys/);
  expect(stdout).toMatch(/2500 keys imported\n$/);
  expect((await fixture.call(["export", "many/"])).stdout).toBe(`${input}\n`);
  const env = { NODE_OPTIONS: "--import=data:text/javascript,process.stderr.isTTY=true" };
  const exported = (terminal: boolean) => fixture.run(["export", "many/"], { env, terminal });
  expect((await exported(false)).stderr).toContain(" keys");
  expect((await exported(true)).stderr).not.toContain(" keys");
});

test("imports a Consul export, and rejects other JSON", async () => {
  // As `consul kv export` writes it: a folder has no value.
  const exported = `[
	{
		"key": "consul/",
		"flags": 0,
		"value": ""
	},
	{
		"key": "consul/a",
		"flags": 42,
		"value": "aGVsbG8="
	}
]`;
  expect(await importOf("consul", exported)).toEqual({
    code: 6,
    stdout: '{"imported":2,"left_out":0}\n',
    stderr: 'quorate: entry 2: consul/a is imported without its "flags"\n',
  });
  expect([await value("consul/"), await value("consul/a")]).toEqual(["", "hello"]);
  const { code, stderr } = await importOf("consul", "{}");
  expect({ code, stderr }).toEqual({
    code: 3,
    stderr: expect.stringMatching(
      /^quorate: the input is not a Consul KV export: .*import json\n$/,
    ),
  });
});

test("imports the strings of a Redis dump, and skips other types", async () => {
  const { code, stdout, stderr } = await importOf("redis", REDIS);
  expect(stderr.trimEnd().split("\n").toSorted()).toEqual([
    "quorate: skipped: hash is a hash",
    "quorate: skipped: large is a hash",
    "quorate: skipped: list is a list",
    "quorate: skipped: other is in database 3",
    "quorate: skipped: set is a set",
    "quorate: skipped: sorted is a sorted set",
    "quorate: skipped: stream is a stream",
  ]);
  expect({ code, summary: JSON.parse(stdout) }).toEqual({
    code: 6,
    summary: { imported: 8, left_out: 7 },
  });
  const keys = ["greeting", "n8", "n16", "n32", "n64", "packed"];
  const found = await Promise.all(keys.map(value));
  const packed = "abc".repeat(100) + "q".repeat(400);
  expect(found).toEqual(["hello", "-5", "-3000", "1000000", "12345678901", packed]);
  const session = printed(await fixture.call(["get", "session"]));
  // The key `session` expires in the year 2100. The key `old` has already expired.
  expect(Date.now() + Number(session["ttl_ms"])).toBeCloseTo(4_102_444_800_000, -5);
  expect(await fixture.call(["get", "old"])).toMatchObject({ code: 1 });
  expect((await fixture.call(["get", "raw", "--raw"])).stdout).toBe("\ufffd\ufffd");
});

test("a truncated, invalid or missing Redis dump fails with a one-line error", async () => {
  const cut = await importOf("redis", REDIS.subarray(0, 300));
  const none = await importOf("redis", "hello, world");
  const lost = await fixture.call(["import", "redis", "/nowhere.rdb"]);
  // A decompression bomb: the key `a` has one compressed byte that claims to expand to 2^52.
  const bomb = await importOf(
    "redis",
    Buffer.from("REDIS0014\0\x01a\xc3\x01\x81\0\x10\0\0\0\0\0\0\0\0", "latin1"),
  );
  expect([cut, none, lost, bomb].map(({ code }) => code)).toEqual([3, 3, 3, 3]);
  expect(bomb.stderr).toMatch(/Redis dump: a compressed string is too short\n$/);
  expect(cut.stderr).toMatch(/quorate: cannot read the Redis dump: it is truncated\n$/);
  expect(none.stderr).toBe("quorate: cannot read the Redis dump: it is not an RDB file\n");
  expect(lost.stderr).toMatch(/^quorate: cannot read \/nowhere.rdb: ENOENT/);
});
