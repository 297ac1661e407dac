/** `quorate history`, and what other commands say about a mistake, against a real node. */
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { QuorateClient } from "../../src/client/index.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { call } from "../support/client.ts";
import { LONG_TIMEOUTS } from "../support/stable-leader.ts";
import { until } from "../support/until.ts";
import { CliFixture } from "./fixture.ts";

let cli: CliFixture;
let client: QuorateClient;

beforeAll(async () => {
  cli = await CliFixture.start({ size: 1, settings: LONG_TIMEOUTS });
  client = new QuorateClient({ endpoints: [cli.endpoints], timeoutMs: 60_000 });
  await client.put("app/port", "old");
  await client.put("app/port", "new");
  await client.put("app/brief", "v", { ttlMs: 100 });
  await until("the key has expired", async () => (await client.get("app/brief")) === null);
  const keys = Array.from({ length: 20 }, (_, at) => `app/n${10 + at}`);
  await client.txn({ success: keys.map((key) => ({ put: { key, value: "v" } })) });
  await client.deletePrefix("app/");
  await client.put("other", "v");
});

afterAll(async () => {
  await client.close();
  await cli.end();
});

async function history(...args: string[]) {
  const { code, stdout, stderr } = await cli.call(["history", ...args]);
  expect(code, stderr).toBe(0);
  return stdout.split("\n").filter(Boolean).map(JSON.parse);
}

const revisionsOf = async (...args) => (await history(...args)).map(({ revision }) => revision);
const table = (...args: string[]) => cli.call([...args, "-o", "table"]);

test("lists a key's changes with their times, including deletes and expiries", async () => {
  const time = expect.stringMatching(/^20\d\d-.*Z$/);
  expect(await history("app/port")).toEqual([
    { event: "put", key: "app/port", value: "old", version: 1, revision: 2, time },
    { event: "put", key: "app/port", value: "new", version: 2, revision: 3, time },
    { event: "delete", key: "app/port", revision: 7, time },
  ]);
  expect(await history("app/brief")).toMatchObject([{ event: "put" }, { event: "expire" }]);
  expect(await history("app/none")).toEqual([]);
});

test("selects changes with --since, --to and --limit", async () => {
  expect(await revisionsOf("app/port", "--since", "2")).toEqual([3, 7]);
  expect(await revisionsOf("app/port", "--since", "yesterday", "--to", "3")).toEqual([2, 3]);
  expect(await revisionsOf("app/port", "--limit", "2")).toEqual([3, 7]);
  expect(await revisionsOf("app/port", "--limit", "1", "--since", "2")).toEqual([3]);
  expect(await cli.call(["history"])).toMatchObject({ code: 2 });
});

test("a large delete is one row of the table, and one line for each key in JSON", async () => {
  const { stdout } = await table("history", "--prefix", "app/", "--since", "6");
  expect(stdout).toMatch(/^\S+(Z|:\d\d) +7 {2}delete {2}21 keys, from app\/n10 to app\/port\n$/);
  expect(await history("--prefix", "app/", "--since", "6")).toHaveLength(21);
});

test("a backup has the changes that the cluster has compacted", async () => {
  const file = join(temporaryFolder(), "backup");
  await cli.call(["backup", file]);
  const all = await history("--prefix", "app/", "--prev");
  await client.compact(7);
  expect(await history("--prefix", "app/", "--prev", "--from", file)).toEqual(all);
  expect(await revisionsOf("app/port", "--from", file, "--since", "2", "--to", "6")).toEqual([3]);
  const { stdout, stderr } = await cli.call(["history", "app/port", "--since", "2"]);
  expect(JSON.parse(stdout)).toMatchObject({ revision: 7 });
  expect(stderr).toContain("before revision 7 are compacted");
});

test("a prefix delete prints the command that undoes it", async () => {
  const { revision } = await client.put("d/1", "v");
  const { stdout } = await table("del", "--prefix", "d/");
  expect(stdout).toContain(`To undo it: quorate undo d/ --change ${revision + 1}\n`);
});

test("an error shows its times in the local zone", async () => {
  const args = ["get", "a", "--at", "2020-01-01 12:00"];
  const { stderr } = await cli.run(args, { env: { TZ: "Asia/Tokyo" } });
  expect(stderr).toMatch(/2020-01-01T12:00:00\+09:00 is before the history.* to \S+\+09:00/);
});

test("quota set reports a full prefix, and refusals are logged", async () => {
  await client.put("q/1", "v");
  expect((await table("quota", "set", "q/", "--keys", "5")).stderr).toBe("");
  const { stderr } = await table("quota", "set", "q/", "--bytes", "10");
  expect(stderr).toMatch(/q\/ already has 1 key and 132 bytes/);
  await expect(client.put("q/2", "v")).rejects.toMatchObject({ code: "NO_SPACE" });
  const [member] = cli.cluster.members;
  const isLogged = () =>
    /a write was refused: .* quota of 10 bytes/.test(JSON.stringify(member.process.lines));
  await until("the refusal is logged", isLogged);

  await table("quota", "set", "q/", "--each-child", "--keys", "5");
  expect((await table("quota", "delete", "q/", "--each-child")).stdout).toContain("1 quota");
  expect(await client.quotas.list()).toMatchObject([{ prefix: "q/", eachChild: false }]);
});

test("an undo that cannot fit a quota says so in its preview, and writes nothing", async () => {
  await client.put("u/1", "v");
  const { revision } = await client.put("u/2", "v");
  await client.deletePrefix("u/");
  const { revision: last } = await client.put("u/3", "v");
  await client.quotas.set("u/", { maxKeys: 1 });
  for (const flag of ["--dry-run", "--yes"]) {
    expect(await cli.call(["undo", "u/", "--to", String(revision), flag])).toMatchObject({
      code: 3,
      stderr: 'quorate: "u/" would have 2 keys, but its quota is 1: nothing was changed\n',
    });
  }
  expect((await client.list({ limit: 1 })).revision).toBe(last);
});

test("an undo says how many keys of locks it has left alone", async () => {
  const { revision } = await client.put("other", "v");
  await client.withLock("deploy", { ttlMs: 600_000 }, async () => {
    const { stdout } = await table("undo", "--all-keys", "--to", String(revision), "--yes");
    expect(stdout).toContain("1 skipped key belongs to locks or elections.");
  });
});

test("du shows bytes and a total", async () => {
  expect((await table("du")).stdout).toMatch(/\nq\/ +1 +132 B .*\n\(total\) +3 +398 B /s);
});

test.each([
  ["2020-01-01T12:00:00.250Z", true],
  ["@1577880000.5", true],
  ["2020-01-01T12:00:00.000Z", false],
  ["1.5h", false],
])("--at %s warns only of a fraction of a second", async (time, warns) => {
  const { stderr } = await cli.call(["list", "--at", time]);
  expect(stderr.includes("--at ignores the fraction"), stderr).toBe(warns);
});

test("tables show the bytes of binary keys, and JSON marks their base64", async () => {
  const success = [1, 2, 3, 4, 5, 6].map((at) => ({
    put: { key: btoa(`bin/\xff${at}`), key_encoding: "base64", value: "v" },
  }));
  await call(`${cli.endpoints}/v1/txn`, { method: "POST", body: { success } });
  expect((await table("list", "bin/")).stdout).toContain("bin/\\xff1");
  await client.deletePrefix("bin/");
  await call(`${cli.endpoints}/v1/txn`, { method: "POST", body: { success: success.slice(0, 1) } });
  const { stdout } = await table("history", "--prefix", "bin/");
  expect(stdout).toContain("bin/\\xff1  v");
  expect(stdout).toContain("6 keys, from bin/\\xff1 to bin/\\xff6");
  expect((await history("--prefix", "bin/"))[0]).toMatchObject(success[0].put);
});

test("a large write is one row too, even if it alternates with deletes", async () => {
  const put = (key: string) => ({ put: { key: `rows/${key}`, value: "v" } });
  const names = ["1", "2", "3", "4", "5", "6"];
  await client.txn({ success: names.map((name) => put(`old/${name}`)) });
  const moves = names.flatMap((name) => [
    put(`new/${name}`),
    { delete: { key: `rows/old/${name}` } },
  ]);
  await client.txn({ success: moves });
  await client.txn({ success: [...names.map(put), { delete: { key: "rows/new/1" } }] });
  await client.txn({ success: [put("a"), { delete: { key: "rows/1" } }, put("b")] });
  const { stdout } = await table("history", "--prefix", "rows/");
  const rows = stdout
    .trimEnd()
    .split("\n")
    .map((line) => line.split(/ +/).slice(2).join(" "));
  expect(rows).toEqual([
    "put 6 keys, from rows/old/1 to rows/old/6",
    "put 6 keys, from rows/new/1 to rows/new/6",
    "delete 6 keys, from rows/old/1 to rows/old/6",
    "put 6 keys, from rows/1 to rows/6",
    "delete rows/new/1",
    "put rows/a v",
    "delete rows/1",
    "put rows/b v",
  ]);
  const withValues = await table("history", "--prefix", "rows/old/", "--prev");
  expect(withValues.stdout.match(/it was v/g)).toHaveLength(6);
});
