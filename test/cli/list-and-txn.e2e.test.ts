/** `quorate list` and `txn` against a running node. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { QuorateClient } from "../../src/client/index.ts";
import { parseJsonLines, printed } from "./run.ts";
import { CliFixture } from "./fixture.ts";

let fixture: CliFixture;
beforeAll(async () => {
  fixture = await CliFixture.start();
  const success = ["a", "b/1", "b/2", "c"].map((name) => ({
    put: { key: `many/${name}`, value: name },
  }));
  printed(await fixture.call(["txn"], { input: JSON.stringify({ success }) }));
});
afterAll(() => fixture.end());

async function listed(...args: string[]): Promise<unknown[]> {
  const found = parseJsonLines(await fixture.call(["list", ...args]));
  return found.map(({ key, prefix }) => key ?? prefix);
}

describe("list", () => {
  test("prints one JSON line per key, in order", async () => {
    const [first, ...others] = parseJsonLines(await fixture.call(["list", "many/"]));
    expect(first).toMatchObject({ key: "many/a", value: "a", version: 1 });
    expect(others).toHaveLength(3);
  });

  test("supports --limit, --reverse, --delimiter and --keys-only", async () => {
    expect(await listed("many/", "--limit", "2")).toEqual(["many/a", "many/b/1"]);
    expect(await listed("many/", "--reverse", "--limit", "1")).toEqual(["many/c"]);
    const grouped = ["many/a", "many/b/", "many/c"];
    expect(await listed("many/", "--delimiter", "/")).toEqual(grouped);
    expect(await listed("many/", "--delimiter", "/", "--reverse")).toEqual(grouped.toReversed());
    const [only] = parseJsonLines(await fixture.call(["list", "many/a", "--keys-only"]));
    expect(only).not.toHaveProperty("value");
  });

  test("lists and counts more keys than fit in one page", async () => {
    const client = new QuorateClient({ endpoints: [fixture.endpoints] });
    onTestFinished(() => client.close());
    for (let from = 0; from < 1_100; from += 100) {
      const success = Array.from({ length: 100 }, (_, at) => ({
        put: { key: `page/${String(from + at).padStart(4, "0")}`, value: "" },
      }));
      await client.txn({ success });
    }
    const all = await listed("page/");
    const names = Array.from({ length: 1_100 }, (_, at) => `page/${String(at).padStart(4, "0")}`);
    expect(all).toEqual(names);
    expect(await listed("page/", "--limit", "1050")).toEqual(all.slice(0, 1_050));
    expect(printed(await fixture.call(["list", "page/", "--count"]))).toEqual({ count: 1_100 });
  });

  test("reads a past revision with --revision", async () => {
    const { revision } = printed(await fixture.call(["put", "past/a", "1"]));
    await fixture.call(["put", "past/b", "2"]);
    expect(await listed("past/", "--revision", String(revision))).toEqual(["past/a"]);
  });

  test("exits with 0 and no error if standard output is closed early", async () => {
    const running = fixture.start(["list", "page/"]);
    running.closeOutput();
    expect(await running.ended).toMatchObject({ code: 0, stderr: "" });
  });
});

describe("txn", () => {
  test("JSON syntax inside a string is stored as text", async () => {
    const value = '"success": [\\",": {}';
    const input = JSON.stringify({ success: [{ put: { key: 'txn/:"', value } }] });
    expect(printed(await fixture.call(["txn"], { input }))).toMatchObject({ succeeded: true });
    expect(printed(await fixture.call(["get", 'txn/:"']))).toMatchObject({ value });
  });

  const swap = {
    compare: [
      { key: "many/a", op: "!=", value: "z" },
      { key: "many/none", exists: false },
    ],
    success: [
      { put: { key: "txn/a", value: "/w==", encoding: "base64", ttl: 60, prev: true } },
      { put: { key: "many/a", value: "new", prev: true } },
      { get: { prefix: "many/b", limit: 1, keys_only: false } },
      { get: { key: "many/c", keys_only: true, limit: 1 } },
      { get: { key: "many/c", count_only: true } },
      { increment: { key: "txn/n", by: 2, initial: 40 } },
      { delete: { key: "many/c", prev: true } },
      { delete_prefix: { prefix: "nowhere/" } },
    ],
    failure: [{ get: { key: "many/a" } }],
  };

  test("runs every operation type, and exits with 1 if a comparison fails", async () => {
    const input = JSON.stringify(swap);
    const done = printed(await fixture.call(["txn"], { input }));
    expect(done).toMatchObject({
      succeeded: true,
      results: [
        { put: { version: 1 } },
        { put: { version: 2, prev: { key: "many/a", value: "a" } } },
        { get: { items: [{ key: "many/b/1", value: "b/1" }], count: 2, more: true } },
        { get: { items: [{ key: "many/c", value: "" }], count: 1, more: false } },
        { get: { items: [], count: 1, more: false } },
        { increment: { value: 42, version: 1 } },
        { delete: { deleted: 1, prev: [{ key: "many/c", value: "c" }] } },
        { delete: { deleted: 0 } },
      ],
    });
    const bytes = printed(await fixture.call(["get", "txn/a"]));
    expect(bytes).toMatchObject({ value: "/w==", encoding: "base64" });
    expect(bytes["ttl_ms"]).toBeGreaterThan(0);
    const failing = { ...swap, compare: [{ key: "many/a", version: 1 }] };
    const { code, stdout } = await fixture.call(["txn"], { input: JSON.stringify(failing) });
    expect(code).toBe(1);
    expect(JSON.parse(stdout)).toMatchObject({
      succeeded: false,
      results: [{ get: { items: [{ key: "many/a", value: "new" }] } }],
    });
  });

  test("rejects input that is not UTF-8", async () => {
    const text = '{"success":[{"put":{"key":"a","value":"?"}}]}';
    const input = Buffer.from(text);
    input[text.indexOf("?")] = 0xff;
    const { code, stdout, stderr } = await fixture.call(["txn"], { input });
    expect(stderr).toContain("standard input is not UTF-8 (line 1)");
    expect({ code, stdout }).toEqual({ code: 2, stdout: "" });
  });

  test("reads the transaction from --file, and reports a missing file", async () => {
    const folder = mkdtempSync(join(tmpdir(), "quorate-txn-"));
    const file = join(folder, "txn.json");
    writeFileSync(file, '{"success":[{"put":{"key":"filed","value":"1"}}]}');
    expect(printed(await fixture.call(["txn", "--file", file]))).toMatchObject({ succeeded: true });
    rmSync(folder, { recursive: true });
    const { code, stderr } = await fixture.call(["txn", "--file", file]);
    expect(stderr).toContain(`cannot read --file ${file}: ENOENT`);
    expect(code).toBe(2);
  });

  test.each([
    ["{", "it is not JSON (line 1)"],
    ['{\n "success": [\n  {"get": {"key": "a"}},\n ]\n}\n', "it is not JSON (line 4)"],
    ['{"sucess":[]}', '"sucess"'],
    [
      '{"success":[{"put":{"key":"a","value":"1","tll":5}}]}',
      'the body has unknown fields: "success.0.put.tll"',
    ],
    ['{"success":[{"put":{"key":"a","value":"YQ","encoding":"base64"}}]}', "is not base64"],
    ['{"compare":[{"key":"a"}]}', "exactly one of version"],
  ])("rejects the invalid transaction %s", async (input, expected) => {
    const { code, stdout, stderr } = await fixture.call(["txn"], { input });
    expect(stderr).toMatch(/^quorate: standard input is not a valid transaction: .*\n$/);
    expect(stderr).toContain(expected);
    expect({ code, stdout }).toEqual({ code: 2, stdout: "" });
  });
});
