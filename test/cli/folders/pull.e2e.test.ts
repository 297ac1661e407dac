/** `quorate pull` writes one revision as files, and nothing outside its folder. */
import { execFileSync, spawnSync } from "node:child_process";
import * as fs from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { CliFixture } from "../fixture.ts";
import { PROGRAM } from "../run.ts";
import { filesOf, jsonLines, putLock, setKeys, skippedIn, writeFiles } from "./files.ts";

let cli: CliFixture;
beforeAll(async () => {
  cli = await CliFixture.start();
});
afterAll(() => cli.end());

const pull = (prefix: string, folder: string, ...more: string[]) =>
  cli.call(["pull", prefix, folder, ...more]);

test("only files that differ are replaced, and they keep their mode and owner", async () => {
  const folder = writeFiles(temporaryFolder(), { same: "1", secret: "old" });
  const [same, secret] = [join(folder, "same"), join(folder, "secret")];
  if (process.getuid?.() === 0) fs.chownSync(secret, 1234, 5678);
  fs.chmodSync(secret, 0o4750);
  const before = [fs.statSync(same), fs.statSync(secret)];
  await setKeys(cli, "modes/", { same: "1", secret: "new", "new/file": "\xff", "empty/": "" });
  expect((await pull("modes/", folder)).code).toBe(0);
  expect(filesOf(folder)).toEqual({ same: "1", secret: "new", "new/file": "\xff" });
  expect(fs.readdirSync(folder).sort()).toEqual(["empty", "new", "same", "secret"]);
  expect(fs.statSync(same).ino).toBe(before[0].ino);
  const { mode, uid, gid, ino } = fs.statSync(secret);
  expect(before[1]).toMatchObject({ mode, uid, gid });
  expect(ino).not.toBe(before[1].ino);
  expect(fs.statSync(join(folder, "new")).mode & 0o777).toBe(0o777 & ~process.umask());
  expect(fs.statSync(join(folder, "new/file")).mode & 0o777).toBe(0o666 & ~process.umask());
});

test("keys that cannot be files are named, and the rest is written", async () => {
  const reasons = {
    "../outside": "invalid_path",
    "/absolute": "invalid_path",
    "a//b": "invalid_path",
    "./dot": "invalid_path",
    "x/.git/hooks/run": "reserved",
    ".GIT/config": "reserved",
    ".quorate-pending": "reserved",
    "nul\0": "invalid_name",
    "\xff": "invalid_name",
    ["n".repeat(256)]: "too_long",
    [`${"d".repeat(200)}/`.repeat(20) + "f".repeat(60)]: "too_long",
    [`${"d/".repeat(1_900)}f`]: "too_long",
    "value/": "folder_value",
    "": "folder_value",
    both: "has_children",
  };
  const written = { "both/inner": "1", [`${"e/".repeat(255)}f`]: "1", ["n".repeat(255)]: "1" };
  await setKeys(cli, "odd/", { ...reasons, ...written });
  const parent = temporaryFolder();
  for (const flags of [["--dry-run"], [], ["--delete"]]) {
    const { code, stdout } = await pull("odd/", join(parent, "in"), ...flags);
    expect([code, skippedIn(stdout, "odd/")]).toEqual([6, reasons]);
  }
  expect(fs.readdirSync(parent)).toEqual(["in"]);
  expect(filesOf(join(parent, "in"))).toEqual(written);
});

test("an obstacle is skipped, or removed by --delete, but a link is never followed", async () => {
  const outside = writeFiles(temporaryFolder(), { file: "theirs", stale: "theirs" });
  const folder = writeFiles(temporaryFolder(), { flat: "1", "deep/x": "1", "repo/.git/HEAD": "1" });
  fs.symlinkSync(outside, join(folder, "dir"));
  fs.symlinkSync(outside, join(folder, "unrelated"));
  fs.symlinkSync(join(outside, "file"), join(folder, "link"));
  execFileSync("mkfifo", [join(folder, "fifo")]);
  const keys = { "dir/file": "k", link: "k", "flat/x": "k", deep: "k", fifo: "k" };
  await setKeys(cli, "way/", { ...keys, repo: "k" });
  const first = await pull("way/", folder);
  expect(Object.values(skippedIn(first.stdout, "way/"))).toEqual(Array(6).fill("in_the_way"));
  expect(filesOf(folder)).toEqual({ flat: "1", "deep/x": "1", "repo/.git/HEAD": "1" });
  const second = await pull("way/", folder, "--delete", "--yes");
  expect([second.code, skippedIn(second.stdout, "way/")]).toEqual([6, { repo: "protected" }]);
  expect(filesOf(folder)).toEqual({ ...keys, "repo/.git/HEAD": "1" });
  expect(fs.readdirSync(folder)).not.toContain("unrelated");
  expect(filesOf(outside)).toEqual({ file: "theirs", stale: "theirs" });
});

test("--dry-run lists what --delete removes, but not reserved or excluded names", async () => {
  const lock = await putLock(cli, "del/", 0xbcd);
  const kept = { ".git/HEAD": "1", "old/a.local": "1", ".quorate-notes": "1", [lock]: "mine" };
  const all = { ...kept, a: "0", "old/stale": "1", "gone/x/y": "1" };
  const folder = writeFiles(temporaryFolder(), all);
  await setKeys(cli, "del/", { a: "1", "b.local": "1" });
  const flags = ["--delete", "--exclude", "*.local"];
  const { stdout } = await pull("del/", folder, ...flags, "--dry-run", "--", "false");
  const changes = jsonLines(stdout).filter(({ file }) => file !== undefined);
  expect(changes.map(({ action, file }) => [action, file].join(" ")).sort()).toEqual([
    `delete ${folder}/gone/x/y`,
    `delete ${folder}/old/stale`,
    `update ${folder}/a`,
  ]);
  expect(filesOf(folder)).toEqual(all);
  expect((await pull("del/", folder, ...flags, "--yes")).code).toBe(0);
  expect(filesOf(folder)).toEqual({ ...kept, a: "1" });
  expect(fs.readdirSync(folder)).not.toContain("gone");
});

test("deleted files are named on standard error, and the result stays one line", async () => {
  const folder = writeFiles(temporaryFolder(), { "a/obstacle": "1", "old/two\nlines": "1" });
  await setKeys(cli, "named/", { a: "1" });
  const { code, stdout, stderr } = await pull("named/", folder, "--delete", "--yes");
  expect([code, JSON.parse(stdout).deleted]).toEqual([0, 2]);
  expect(stderr.trimEnd().split("\n")).toEqual([
    `quorate: deleted ${folder}/a/obstacle`,
    `quorate: deleted ${folder}/old/two\\nlines`,
  ]);
});

test("a prefix without a key for a file deletes nothing", async () => {
  const folder = writeFiles(temporaryFolder(), { a: "mine" });
  const codeOfPull = async () => (await pull("none/", folder, "--delete", "--exclude", "x")).code;
  expect(await codeOfPull()).toBe(1);
  await putLock(cli, "none/", 0xbce);
  await setKeys(cli, "none/", { "": "", x: "excluded" });
  expect(await codeOfPull()).toBe(1);
  await setKeys(cli, "none/", { "../a": "1" });
  expect(await codeOfPull()).toBe(6);
  expect(filesOf(folder)).toEqual({ a: "mine" });
});

test("a past revision tells a lock from a key that has expired since", async () => {
  await putLock(cli, "past/", 0xbcf);
  await cli.call(["put", "past/ports/80", "web", "--lease", String(0xbcf)]);
  const revision = await setKeys(cli, "past/", { a: "1" });
  await cli.call(["lease", "revoke", String(0xbcf)]);
  const folder = temporaryFolder();
  const { code, stdout } = await pull("past/", folder, "--revision", String(revision));
  expect([code, skippedIn(stdout, "past/")]).toEqual([0, { "leader/bcf": "lock" }]);
  expect(filesOf(folder)).toEqual({ a: "1", "ports/80": "web" });
});

test("a folder that is nested too deeply stops --delete and a push, with its name", async () => {
  await setKeys(cli, "nested/", { a: "1" });
  const folder = writeFiles(temporaryFolder(), { [`${"d/".repeat(256)}f`]: "1" });
  const pushed = await cli.call(["push", folder, "nested/", "--yes"]);
  for (const { code, stderr } of [await pull("nested/", folder, "--delete"), pushed]) {
    expect([code, stderr]).toEqual([3, expect.stringContaining("d/f is nested too deeply")]);
  }
});

test.runIf(fs.existsSync("/dev/full"))("outputs on a full disk do not end a pull", async () => {
  await setKeys(cli, "log/", { a: "1", "../skipped": "1" });
  const folder = temporaryFolder();
  const args = [PROGRAM, "pull", "log/", folder, "-e", cli.endpoints, "--", "sleep", "0.2"];
  const full = fs.openSync("/dev/full", "w");
  const { status } = spawnSync(process.execPath, args, { stdio: ["ignore", full, full] });
  fs.closeSync(full);
  expect([status, filesOf(folder)]).toEqual([6, { a: "1" }]);
});

test("the staging folder of a killed pull is removed", async () => {
  await setKeys(cli, "left/", { "sub/a": "1" });
  const left = { ".quorate-staging-1/a": "half", "sub/.quorate-staging-2/a": "half" };
  const folder = writeFiles(temporaryFolder(), { ...left, "sub/a": "1" });
  expect((await pull("left/", folder)).code).toBe(0);
  expect(filesOf(folder)).toEqual({ "sub/a": "1" });
});

test("the program runs after a change, and until it has succeeded once", async () => {
  const [folder, log] = [temporaryFolder(), join(temporaryFolder(), "log")];
  const script = 'cat "$0/a" >> "$1"; exit "$2"';
  const codeOfPull = async (code: number) => {
    const program = ["sh", "-c", script, folder, log, String(code)];
    return (await cli.run(["pull", "run/", folder, "--", ...program])).code;
  };
  await setKeys(cli, "run/", { a: "1" });
  expect([await codeOfPull(7), await codeOfPull(0), await codeOfPull(7)]).toEqual([7, 0, 0]);
  expect([fs.readFileSync(log, "utf8"), filesOf(folder)]).toEqual(["11", { a: "1" }]);
  await setKeys(cli, "run/", { a: "2" });
  expect((await cli.run(["pull", "run/", folder, "--", "no-such-program"])).code).toBe(127);
  expect(filesOf(folder)).toEqual({ a: "2", ".quorate-pending": "" });
});

test.for([
  [["app", "folder"]],
  [["app/", ""]],
  [["app/", "folder", "reload"]],
  [["app/", "folder", "--watch", "--revision", "2"]],
  [["app/", "folder", "--watch", "--dry-run"]],
])("pull %j is a usage error", async ([args]) => {
  expect((await cli.call(["pull", ...args])).code).toBe(2);
});
