/** `quorate import etcd` deletes only what it has provably copied, and reports what it omits. */
import { expect, onTestFinished, test } from "vitest";
import { until } from "../support/until.ts";
import { CliFixture } from "./fixture.ts";

/** A Quorate node stands in for etcd. */
async function twoClusters() {
  const [source, target] = await Promise.all([CliFixture.start(), CliFixture.start()]);
  for (const cli of [source, target]) onTestFinished(() => cli.end());
  const copy = (...flags: string[]) =>
    target.call(["import", "etcd", "--from", source.endpoints, ...flags]);
  return { source, target, copy };
}

async function run(cli: CliFixture, ...lines: string[]): Promise<void> {
  for (const line of lines) expect((await cli.call(line.split(" "))).code, line).toBe(0);
}

const keysOf = async (cli: CliFixture) => (await cli.call(["export"])).stdout;

test.each([
  ["is older than etcd's compaction", ["put n 1", "put n 2", "put n 3", "compact 5"]],
  ["has the name of a key that etcd has deleted", ["put own theirs", "del own"]],
])("an own key that %s is deleted only with --delete-extra", async (_, changes) => {
  const { source, target, copy } = await twoClusters();
  await run(target, "put own mine");
  await run(source, "put web/color blue");
  expect((await copy("--prefix", "web/")).code).toBe(0);
  await run(source, ...changes);
  const before = await keysOf(target);
  expect(await copy()).toMatchObject({
    code: 3,
    stderr: expect.stringMatching(/"own".*--delete-extra/),
  });
  expect(await keysOf(target)).toBe(before);
  expect((await copy("--delete-extra")).code).toBe(0);
  expect(await keysOf(target)).toBe(await keysOf(source));
});

test("a second import deletes a copied key that etcd has since changed and deleted", async () => {
  const { source, target, copy } = await twoClusters();
  await run(source, "put a 1", "put b 1");
  expect((await copy()).code).toBe(0);
  await run(source, "put a 2", "del a");
  expect((await copy()).code).toBe(0);
  expect(await keysOf(target)).toBe('{"key":"b","value":"1"}\n');
});

test.each([
  { flags: [], kept: ["web/later", "web/own", "web/reused"], code: 3 },
  { flags: ["--delete-extra"], kept: ["web/later"], code: 0 },
])("a new snapshot during --follow $flags leaves $kept", async ({ flags, kept, code }) => {
  const { source, target } = await twoClusters();
  const has = async (key: string) => (await target.call(["get", key])).code === 0;
  await run(target, "put outside 1");
  await run(source, "put web/copied 1", "put web/reused 1");
  const args = ["import", "etcd", "--from", source.endpoints, "--prefix", "web/", "--follow"];
  const running = target.start([...args, ...flags]);
  await running.printed('"copied"');
  await run(source, "del web/reused", "put web/followed 1");
  await until("the changes are copied", () => has("web/followed"));
  await run(target, "put web/own mine", "put web/reused mine");

  // The restart ends the import's watch, so that the import misses the deletes.
  running.signal("SIGSTOP");
  await source.cluster.members[0].kill();
  source.cluster.members[0].start();
  await until("etcd is back", async () => (await source.call(["put", "other", "1"])).code === 0);
  await run(source, "del web/copied", "del web/followed", "put other 2");
  const { revision } = JSON.parse((await source.call(["put", "web/later", "1"])).stdout);
  await run(source, `compact ${revision}`);
  running.signal("SIGCONT");
  await until("the new snapshot is copied", () => has("web/later"));
  running.signal("SIGINT");

  const ended = await running.ended;
  const lines = (await keysOf(target)).trim().split("\n");
  expect(lines.map((line) => JSON.parse(line).key)).toEqual(["outside", ...kept]);
  expect(ended).toMatchObject({ code, stderr: expect.stringContaining("a new snapshot") });
});

test("an import that leaves out the user who runs it is partial", async () => {
  const { source, target, copy } = await twoClusters();
  await run(source, "user set root --role root", "put a 1");
  expect((await target.run(["auth", "enable"], { input: "secret\n" })).code).toBe(0);
  expect(await copy("--user", "root:secret")).toMatchObject({
    code: 6,
    stdout: expect.stringContaining('"differing":0'),
    stderr: expect.stringContaining("user root runs this import"),
  });
});

test.each([
  ["consul", '[{"key":"a","flags":42,"value":"MQ=="}]', 6],
  ["consul", '[{"key":"a","flags":0,"value":"MQ=="}]', 0],
  ["json", '{"key":"a","value":"1","lease":7}', 6],
  ["json", '{"header":{},"kvs":[{"key":"YQ==","value":"MQ=="}],"more":true}', 6],
  ["json", '{"key":"a","value":"1","lease":7,"ttl":600}', 0],
])("import %s of %s writes the key, and exits with %i", async (format, input, code) => {
  const cli = await CliFixture.start();
  onTestFinished(() => cli.end());
  expect((await cli.call(["import", format, "-"], { input })).code).toBe(code);
  expect((await cli.call(["get", "a", "--raw"])).stdout).toBe("1");
});
