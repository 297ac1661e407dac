/** `quorate pull` on a full disk, across mounts, without case, and in the order of its syncs. */
import { execFileSync, spawnSync } from "node:child_process";
import { mkdirSync, readdirSync, readFileSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { canMount, SmallDisk } from "../../support/small-disk.ts";
import { eventually, until } from "../../support/until.ts";
import { CliFixture } from "../fixture.ts";
import { PROGRAM } from "../run.ts";
import { filesOf, pulledFilesOf, setKeys, skippedIn, writeFiles } from "./files.ts";
import { preloading } from "./pull-control.ts";

let cli: CliFixture;
beforeAll(async () => {
  cli = await CliFixture.start();
});
afterAll(() => cli.end());

const run = (program: string, ...args: string[]) =>
  execFileSync(program, args, { encoding: "utf8", stdio: "pipe" }).trim();
const isInstalled = (program: string) => spawnSync(program, ["-V"]).error === undefined;
const hasExfat = canMount() && isInstalled("mkfs.exfat") && isInstalled("mount.exfat-fuse");

function smallDisk(path: string): SmallDisk {
  const disk = new SmallDisk(path, 1);
  onTestFinished(() => disk[Symbol.dispose]());
  return disk;
}

/** Mounts exFAT, which keeps the case of names but ignores it. */
function folderWithoutCase(): string {
  const [image, folder] = [join(temporaryFolder(), "image"), temporaryFolder()];
  writeFileSync(image, "");
  truncateSync(image, 16 * 1024 * 1024);
  run("mkfs.exfat", image);
  const device = run("losetup", "--find", "--show", image);
  onTestFinished(() => void run("losetup", "--detach", device));
  execFileSync("mount.exfat-fuse", [device, folder], { stdio: "ignore" });
  onTestFinished(() => void run("umount", "--lazy", folder));
  return folder;
}

test.runIf(canMount())("a full disk leaves the old files, until there is room", async () => {
  const folder = temporaryFolder();
  const disk = smallDisk(join(folder, "mount"));
  const old = { a: "old", "mount/b": "old", stale: "old" };
  writeFiles(folder, old);
  disk.fill();
  await setKeys(cli, "full/", { a: "new", "mount/b": "new" });
  const args = ["pull", "full/", folder, "--delete", "--exclude", "something-else"];
  const { code, stdout, stderr } = await cli.run([...args, "--", "echo", "reloaded"]);
  expect([code, stdout]).toEqual([3, ""]);
  expect(stderr).toBe(`quorate: cannot write ${folder}/mount/b: no space left on device\n`);
  expect(filesOf(folder)).toEqual({ ...old, "mount/something-else": expect.any(String) });
  const watching = cli.start([...args, "--watch", "--", "echo", "reloaded"]);
  await until("it warns", () => watching.stderr.includes("no space left on device; trying again"));
  disk.clear();
  await watching.printed("reloaded");
  expect(filesOf(folder)).toMatchObject({ a: "new", "mount/b": "new" });
});

test.runIf(canMount())("a rename that fails halfway runs no program", async () => {
  const folder = writeFiles(temporaryFolder(), { a: "old", b: "old" });
  run("mount", "--bind", join(folder, "b"), join(folder, "b"));
  onTestFinished(() => void run("umount", join(folder, "b")));
  await setKeys(cli, "bind/", { a: "new", b: "new" });
  const { code, stdout, stderr } = await cli.run(["pull", "bind/", folder, "--", "echo", "ran"]);
  expect([code, stdout]).toEqual([6, ""]);
  expect(stderr).toMatch(/cannot replace .*\/b: .*; only some files have changed/);
  expect(filesOf(folder)).toEqual({ a: "new", b: "old", ".quorate-pending": "" });
});

test("a file system that cannot sync folders stops no pull, but a failed sync does", async () => {
  await setKeys(cli, "smb/", { a: "1", "new/b": "1" });
  const folder = join(temporaryFolder(), "new");
  const pullWith = (code: string) => {
    const options = preloading("fake-folder-sync.ts", { TEST_SYNC_ERROR: code });
    return cli.run(["pull", "smb/", folder, "--", "true"], options);
  };
  expect(await pullWith("EINVAL")).toMatchObject({ code: 0, stderr: "" });
  await setKeys(cli, "smb/", { a: "2" });
  expect(await pullWith("EIO")).toMatchObject({ code: 3 });
  expect(pulledFilesOf(folder)).toEqual({ a: "1", "new/b": "1" });
});

test.runIf(hasExfat)("names that differ only in case are skipped and named", async () => {
  const folder = writeFiles(folderWithoutCase(), { "site.local": "mine", README: "stale" });
  const first = { App: "1", "Conf/a": "1", "new/X": "1" };
  const second = { app: "2", "conf/b": "2", "new/x": "2" };
  await setKeys(cli, "case/", { ...first, ...second, "SITE.LOCAL": "2", readme: "2" });
  const collisions = { app: "collision", "conf/b": "collision", "new/x": "collision" };
  for (let round = 0; round < 2; round++) {
    const args = ["pull", "case/", folder, "--delete", "--yes", "--exclude", "*.local"];
    const { code, stdout } = await cli.call(args);
    expect(skippedIn(stdout, "case/")).toEqual({ ...collisions, "SITE.LOCAL": "protected" });
    expect(filesOf(folder)).toEqual({ ...first, "site.local": "mine", readme: "2" });
    expect(code).toBe(6);
  }
});

test.runIf(hasExfat)("--watch never takes a file for that of another spelling", async () => {
  const folder = folderWithoutCase();
  await setKeys(cli, "twin/", { App: "1", step: "0" });
  const watching = cli.start(["pull", "twin/", folder, "--watch", "--delete"]);
  const steps = [
    [{}, { App: "1" }],
    [{ app: "2" }, { App: "1" }],
    [{ app: null }, { App: "1" }],
    [{ app: "3" }, { App: "1" }],
    [{ App: null }, { app: "3" }],
    [{ app: null, APP: "4" }, { APP: "4" }],
  ];
  for (const [step, [change, files]] of steps.entries()) {
    await setKeys(cli, "twin/", { ...change, step: String(step) });
    await eventually(() => expect(filesOf(folder)).toEqual({ ...files, step: String(step) }));
  }
  expect(skippedIn(watching.stdout, "twin/")).toEqual({ app: "collision" });
});

test.runIf(isInstalled("strace"))("each step is durable before the next one", async () => {
  const [folder, trace] = [temporaryFolder(), join(temporaryFolder(), "trace")];
  mkdirSync(join(folder, "old"));
  await setKeys(cli, "sync/", { "old/a": "1", "new/b": "1" });
  const calls = "trace=/^(fsync|rename.*|unlink.*|execve)$";
  const pull = [PROGRAM, "pull", "sync/", folder, "-e", cli.endpoints, "--", "/bin/true"];
  run("strace", "-f", "-y", "-o", trace, "-e", calls, process.execPath, ...pull);
  const lines = readFileSync(trace, "utf8").replaceAll(folder, "").split("\n");
  const stages = [
    [/fsync.*staging-\w+\/a>/, /fsync.*staging-\w+\/new\/b>/, /fsync.*staging-\w+\/new>/],
    [/fsync\(\d+<>/],
    [/rename.*"\/old\/a"/, /rename.*"\/new\/"/],
    [/fsync\(\d+<\/old>/, /fsync\(\d+<>/],
    [/execve\("\/bin\/true"/],
    [/unlink.*quorate-pending/],
    [/fsync\(\d+<>/],
  ];
  let from = 0;
  for (const stage of stages) {
    const found = stage.map((call) => lines.findIndex((line, at) => at >= from && call.test(line)));
    expect(found, `${stage.join()} in\n${lines.join("\n")}`).not.toContain(-1);
    from = Math.max(...found) + 1;
  }
  expect(readdirSync(folder).sort()).toEqual(["new", "old"]);
});
