/** `quorate undo --change` takes back one revision, and keeps what others have written since. */
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { CliFixture } from "./fixture.ts";
import {
  jsonLines,
  keysOf,
  post,
  putLock,
  revisionOf,
  setKeys,
  skippedIn,
  writeFiles,
} from "./folders/files.ts";
import { printed } from "./run.ts";

let cli: CliFixture;
beforeAll(async () => {
  cli = await CliFixture.start();
});
afterAll(() => cli.end());

const undo = (prefix: string, change: number, ...more: string[]) =>
  cli.call(["undo", prefix, "--change", `${change}`, "--yes", ...more]);
/** Runs a command that another one has printed. */
const runPrinted = (command) => cli.call([...command.split(" ").slice(1), "--yes"]);

test.for<[string, (prefix: string) => string[]]>([
  ["del", (prefix) => ["del", `${prefix}a`]],
  ["del-prefix", (prefix) => ["del", "--prefix", `${prefix}a`]],
  ["push", (prefix) => ["push", writeFiles(temporaryFolder(), { a: "bad" }), prefix, "--yes"]],
  ["copy", (prefix) => ["copy", "bad/", prefix, "--yes"]],
  ["undo", (prefix) => ["undo", "--exact", `${prefix}a`, "--to", "1", "--yes"]],
])("the undo that %s prints keeps later writes", async ([name, mistakeIn]) => {
  const prefix = `${name}/`;
  await setKeys(cli, "bad/", { a: "bad" });
  await setKeys(cli, prefix, { a: "1", flag: "off", gone: "1" });
  const result = printed(await cli.call(mistakeIn(prefix)));
  await setKeys(cli, prefix, { flag: "on", gone: null, new: "theirs" });
  printed(await runPrinted(result.undo ?? result.revert));
  expect(await keysOf(cli, prefix)).toEqual({ a: "1", flag: "on", new: "theirs" });
});

test("a key that differs from what the change left is kept and named", async () => {
  const names = ["edited", "deleted", "leased", "rewritten", "repaired", "untouched"];
  const all = (value: string) => Object.fromEntries(names.map((name) => [name, value]));
  await setKeys(cli, "k/", { ...all("1"), recreated: "1" });
  const change = await setKeys(cli, "k/", { ...all("2"), recreated: null, added: "2" });
  const later = { edited: "3", deleted: null, rewritten: "2", repaired: "1", recreated: "3" };
  await setKeys(cli, "k/", later);
  printed(await cli.call(["put", "k/leased", "2", "--ttl", "1h"]));
  const before = await revisionOf(cli);
  const kept = { deleted: "changed", edited: "changed", leased: "changed", recreated: "changed" };
  const preview = await undo("k/", change, "--dry-run");
  expect([skippedIn(preview.stdout, "k/"), await revisionOf(cli)]).toEqual([kept, before]);
  const { code, stdout } = await undo("k/", change);
  expect([code, skippedIn(stdout, "k/"), await revisionOf(cli)]).toEqual([6, kept, before + 1]);
  expect(jsonLines(stdout).at(-1)).toMatchObject({
    change,
    to_revision: change - 1,
    previous_revision: before,
    updated: 2,
    deleted: 1,
    revert: `quorate undo k/ --change ${before + 1}`,
  });
  expect(await keysOf(cli, "k/")).toEqual({
    edited: "3",
    leased: "2",
    recreated: "3",
    rewritten: "1",
    repaired: "1",
    untouched: "1",
  });
});

test("an undo can be repeated, also for a key with a TTL", async () => {
  await setKeys(cli, "again/", { plain: "1" });
  printed(await cli.call(["put", "again/brief", "1", "--ttl", "1h"]));
  const { revision: change } = printed(await cli.call(["del", "--prefix", "again/"]));
  expect(printed(await undo("again/", change))).toMatchObject({ created: 2 });
  const before = await revisionOf(cli);
  expect(printed(await undo("again/", change))).toMatchObject({ skipped: 0, revert: null });
  expect(await revisionOf(cli)).toBe(before);
});

test("a conflict after the preview leaves the other keys in one revision", async () => {
  const names = Array.from({ length: 1_000 }, (_, at) => `${at}`);
  const change = await setKeys(cli, "c/", Object.fromEntries(names.map((name) => [name, "1"])));
  const theirs = { 1: "theirs", 500: "theirs", 999: "theirs" };
  const answer = () => setKeys(cli, "c/", theirs).then(() => "y");
  const { code } = await cli.call(["undo", "c/", "--change", `${change}`], { answer });
  expect([code, await revisionOf(cli), await keysOf(cli, "c/")]).toEqual([6, change + 2, theirs]);
});

test("keys that a colleague takes back after the preview are done", async () => {
  await setKeys(cli, "both/", { a: "1", b: "1", c: "1" });
  const change = await setKeys(cli, "both/", { a: "2", b: null, c: "2", d: "2" });
  const answer = () => setKeys(cli, "both/", { a: "1", b: "1", d: null }).then(() => "y");
  const { code, stdout } = await cli.call(["undo", "both/", "--change", `${change}`], { answer });
  expect([code, JSON.parse(stdout)]).toMatchObject([0, { updated: 1, skipped: 0 }]);
  expect(await keysOf(cli, "both/")).toEqual({ a: "1", b: "1", c: "1" });
});

test("only the selected keys of the change return, and --all-keys selects all", async () => {
  const change = await setKeys(cli, "", { "one/a": "1", "two/a": "1", "three/a": "1" });
  await setKeys(cli, "two/", { b: "theirs" });
  expect(printed(await undo("one/", change))).toMatchObject({ deleted: 1 });
  const { deleted, revert } = printed(await undo("--all-keys", change));
  expect([deleted, revert]).toEqual([2, `quorate undo --all-keys --change ${change + 3}`]);
  expect(await keysOf(cli, "two/")).toEqual({ b: "theirs" });
});

test("the key of a lock is left alone", async () => {
  const lock = await putLock(cli, "l/", 0xabc);
  const { revision: change } = printed(await cli.call(["del", "--prefix", "l/"]));
  const { code, stdout } = await undo("l/", change);
  expect([code, skippedIn(stdout, "l/")]).toEqual([0, { [lock]: "lock" }]);
});

test("a revision that has changed none of the keys is no success", async () => {
  const change = await setKeys(cli, "right/", { a: "1" });
  const { code, stderr } = await undo("wrong/", change);
  expect([code, stderr]).toEqual([1, expect.stringContaining('no key that starts with "wrong/"')]);
  const both = await undo("wrong/", change, "right/");
  expect([both.code, both.stderr.match(/"wrong\/"/g)]).toEqual([0, ['"wrong/"']]);
});

test.for([
  [["--change", "1"], 2],
  [["--change", "14:05"], 2],
  [["--change", "2", "--change", "3"], 2],
  [["--change", "2", "--to", "1"], 2],
  [["--change", "1000000"], 3],
])("%j fails with the exit code %i", async ([options, code]) => {
  expect(await cli.call(["undo", "k/", ...options, "--yes"])).toMatchObject({ code });
});

test("a compacted change is taken back from a backup", async () => {
  await setKeys(cli, "old/", { a: "1", b: "1" });
  const change = await setKeys(cli, "old/", { a: "2", b: null });
  const file = join(temporaryFolder(), "backup");
  await cli.call(["backup", file]);
  await post(cli, "/v1/admin/compact", { revision: change });
  await setKeys(cli, "old/", { c: "theirs" });
  const { code, stderr } = await undo("old/", change);
  expect([code, stderr]).toEqual([3, expect.stringContaining("use a backup with --from")]);
  await cli.call(["backup", `${file}-late`]);
  const late = await undo("old/", change, "--from", `${file}-late`);
  expect([late.code, late.stderr]).toEqual([3, expect.stringContaining("use an older backup")]);
  printed(await undo("old/", change, "--from", file));
  expect(await keysOf(cli, "old/")).toEqual({ a: "1", b: "1", c: "theirs" });
});
