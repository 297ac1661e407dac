/** `quorate history --diff` and `quorate undo --diff`, against a real node. */
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { QuorateClient } from "../../src/client/index.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { LONG_TIMEOUTS } from "../support/stable-leader.ts";
import { until } from "../support/until.ts";
import { CliFixture } from "./fixture.ts";
import { CliProcess } from "./run.ts";

let cli: CliFixture;
let client: QuorateClient;

beforeAll(async () => {
  cli = await CliFixture.start({ size: 1, settings: { ...LONG_TIMEOUTS, "value-bytes": "8MiB" } });
  client = new QuorateClient({ endpoints: [cli.endpoints], timeoutMs: 60_000 });
  await client.put("app/a", "grün");
  await client.put("app/b", "gone");
  await client.put("app/a", "weiß");
  await client.delete("app/b");
  await client.put("app/c", "new");
});

afterAll(async () => {
  await client.close();
  await cli.end();
});

/** The output with `--diff`, in which each row starts at its revision. */
async function diff(...args: string[]) {
  const { code, stdout, stderr } = await cli.call([...args, "--diff", "--timeout", "60s"]);
  expect(code, stderr).toBe(0);
  return stdout.replace(/^20\S+ +/gm, "");
}

const UPDATE = "--- app/a@2\n+++ app/a@4\n@@ -1,1 +1,1 @@\n-grün\n+weiß\n";
const UNDO = [
  "update app/a\n--- app/a@4\n+++ app/a@3\n@@ -1,1 +1,1 @@\n-weiß\n+grün\n",
  "create app/b\n--- /dev/null\n+++ app/b@3\n@@ -0,0 +1,1 @@\n+gone\n",
  "delete app/c\n--- app/c@6\n+++ /dev/null\n@@ -1,1 +0,0 @@\n-new\n",
].join("\n");

test("history shows the same diffs from the cluster and from a backup", async () => {
  const backup = join(temporaryFolder(), "diff.backup");
  await cli.call(["backup", backup]);
  for (const source of [[], ["--from", backup]]) {
    expect(
      (await diff("history", "--prefix", "app/", "--limit", "3", ...source)).split("\n\n"),
    ).toEqual([
      `4  put     app/a\n${UPDATE.trim()}`,
      "5  delete  app/b\n--- app/b@3\n+++ /dev/null\n@@ -1,1 +0,0 @@\n-gone",
      "6  put     app/c\n--- /dev/null\n+++ app/c@6\n@@ -0,0 +1,1 @@\n+new",
      "",
    ]);
  }
  expect(await diff("undo", "app/", "--from", backup, "--to", "3", "--dry-run")).toContain(UNDO);
});

test("JSON and raw output get the diff as a last field", async () => {
  const last = (format) => diff("-o", format, "history", "app/a", "--limit", "1");
  expect(JSON.parse(await last("json"))).toMatchObject({ value: "weiß", diff: UPDATE });
  expect((await last("raw")).split("\t").at(-1)).toBe(`${UPDATE.replaceAll("\n", "\\n")}\n`);
});

test("undo shows its diffs in a dry run, before its question, and with --yes", async () => {
  const args = ["undo", "app/", "--to", "3"];
  expect(await diff(...args, "--dry-run")).toContain(UNDO);
  const refused = await cli.call([...args, "--diff"], { answer: async () => "no" });
  expect(refused).toMatchObject({ code: 3, stderr: expect.stringContaining(UNDO) });
  expect(await diff(...args, "--yes")).toContain(`${UNDO}\nUndo to revision 3`);
  const entries = await client.getMany(["app/a", "app/b", "app/c"]);
  expect(entries.map((entry) => entry?.value)).toEqual(["grün", "gone", undefined]);
});

test.each(["--diff", "--output=json"])(
  "an undo finishes if its output is closed: %s",
  async (flag) => {
    const { revision } = await client.put("pipe/b", "good");
    // The lock is reported as skipped before anything is written.
    await client.withLock("pipe", { ttlMs: 600_000 }, async () => {
      await client.put("pipe/b", "wrong");
      const args = ["locks/", "pipe/", "--to", String(revision), "--yes", "--timeout", "60s"];
      const undo = new CliProcess(["undo", ...args, flag, "-e", cli.endpoints]);
      undo.closeOutput();
      expect(await undo.ended).toMatchObject({ code: 0, stderr: "" });
    });
    expect((await client.get("pipe/b")).value).toBe("good");
  },
);

test("each key of a large delete has its own diff", async () => {
  const keys = Array.from({ length: 9 }, (_, at) => `many/${at}`);
  await client.txn({ success: keys.map((key) => ({ put: { key, value: "v" } })) });
  await client.deletePrefix("many/");
  expect((await diff("history", "--prefix", "many/")).match(/^-v$/gm)).toHaveLength(9);
});

test("control characters in keys, sections and lines stay text", async () => {
  const key = "odd\n\u001b[2J";
  await client.put(key, "\u001b[1m:\n  a\n");
  await client.put(key, "\u001b[1m:\n  \u009b\r\u202e\u00a0\n");
  const text = await diff("history", key);
  expect(text).toContain("+  \\u009b\\r\\u202e\\u00a0\n");
  expect(text).toMatch(/^[ -~\n]+$/);
});

test("values of the largest size are compared", async () => {
  for (const line of ["a\n", "b\n"]) await client.put("large", line.repeat(4 * 1024 * 1024));
  expect(await diff("history", "large", "--limit", "1")).toMatch(/Limit reached.*-a\n\+b/s);
});

test("a compacted value does not pass for a missing key", async () => {
  const { revision } = await client.txn({
    success: [
      { put: { key: "app/a", value: "v" } },
      { delete: { key: "app/b" } },
      { put: { key: "app/d", value: "" } },
    ],
  });
  await cli.call(["compact", String(revision)]);
  expect((await diff("history", "--prefix", "app/")).match(/app\/.\n.*/g)).toEqual([
    "app/a\n\\ The previous value is compacted.",
    "app/b\n\\ The previous value is compacted.",
    "app/d\n\\ The value is empty.",
  ]);
  const { stdout } = await cli.call(["history", "--prefix", "app/", "--prev", "-o", "table"]);
  expect(String(stdout).match(/\(.*\)/g)).toEqual([
    "(the previous value is unknown)",
    "(the previous value is unknown)",
    "(it was absent)",
  ]);
});

test("an archive has the previous value that the cluster has compacted", async () => {
  const folder = temporaryFolder();
  const own = await CliFixture.start({
    size: 1,
    settings: { ...LONG_TIMEOUTS, "backup-to": folder },
  });
  onTestFinished(() => own.end());
  const archived = async (...args) =>
    (await own.call(["history", ...args, "--from", folder])).stdout;
  await own.call(["put", "key", "old"]);
  await until("the first value is archived", async () => (await archived("key")) !== "");
  for (const command of ["put key new", "compact 3", "put end v"])
    await own.call(command.split(" "));
  await until("the compaction is archived", async () => (await archived("end")) !== "");
  expect(await archived("key", "--since", "2", "--diff")).toContain("-old\n+new\n");
});
