/** `quorate pull` without the privileges of root, among the files of other users. */
import { spawnSync } from "node:child_process";
import { chmodSync, chownSync, mkdirSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { cleanEnv } from "../../support/node-process.ts";
import { CliFixture } from "../fixture.ts";
import { PROGRAM } from "../run.ts";
import { filesOf, setKeys, writeFiles } from "./files.ts";

let cli: CliFixture;
beforeAll(async () => {
  cli = await CliFixture.start();
});
afterAll(() => cli.end());

const [OTHER_USER, OTHER_GROUP, SHARED_GROUP] = [1234, 5678, 5679];
/** Without capabilities, root is an ordinary user who can still read the program. */
const UNPRIVILEGED = ["--bounding-set=-all", "--inh-caps=-all", `--groups=${SHARED_GROUP}`];
const canDropPrivileges =
  spawnSync("setpriv", [...UNPRIVILEGED, "test", "-r", PROGRAM]).status === 0;

function pull(prefix: string, folder: string, ...flags: string[]) {
  const command = [process.execPath, PROGRAM, "pull", prefix, folder, "-e", cli.endpoints];
  const options = { encoding: "utf8", env: cleanEnv() } as const;
  return spawnSync("setpriv", [...UNPRIVILEGED, ...command, ...flags], options);
}

function giveAway(path: string, mode: number, group = OTHER_GROUP): void {
  chownSync(path, OTHER_USER, group);
  chmodSync(path, mode);
}

describe.runIf(canDropPrivileges)("without privileges", () => {
  test("--delete leaves lost+found, but stops at another folder that it cannot read", async () => {
    await setKeys(cli, "disk/", { a: "1" });
    const folder = writeFiles(temporaryFolder(), { stale: "1", "disk/stale": "1" });
    for (const name of ["lost+found", "disk/lost+found", "private"]) {
      mkdirSync(join(folder, name));
      giveAway(join(folder, name), 0o700);
    }
    const { status, stderr } = pull("disk/", folder, "--delete");
    expect([status, stderr]).toEqual([3, expect.stringContaining("private/: permission denied")]);
    expect(pull("disk/", folder, "--delete", "--yes", "--exclude", "private").status).toBe(0);
    expect(filesOf(folder)).toEqual({ a: "1" });
    expect(readdirSync(folder).sort()).toEqual(["a", "disk", "lost+found", "private"]);
  });

  test("a folder that it cannot read stops only a .gitignore that drops its rule", async () => {
    const folder = writeFiles(temporaryFolder(), { ".gitignore": "private/" });
    for (const name of ["private", "other"]) {
      mkdirSync(join(folder, name));
      giveAway(join(folder, name), 0o700);
    }
    await setKeys(cli, "rules/", { ".gitignore": "private/\n*.log" });
    expect(pull("rules/", folder).status).toBe(0);
    await setKeys(cli, "rules/", { ".gitignore": "*.log" });
    expect(pull("rules/", folder).status).toBe(6);
  });

  test.for([
    ["a public file", 0o644, OTHER_GROUP, 0o644],
    ["an unreadable file", 0o600, OTHER_GROUP, 0o600],
    ["a file of the user's group", 0o660, SHARED_GROUP, 0o660],
    ["a file of another group", 0o640, OTHER_GROUP, 0o600],
    ["a set-id program", 0o6775, OTHER_GROUP, 0o755],
  ] as const)("%s changes its owner, and nobody else gains access", async (row) => {
    const [title, mode, group, newMode] = row;
    await setKeys(cli, `${title}/`, { file: "new" });
    const folder = writeFiles(temporaryFolder(), { file: "old" });
    giveAway(join(folder, "file"), mode, group);
    expect(pull(`${title}/`, folder)).toMatchObject({ status: 0, stderr: "" });
    expect(filesOf(folder)).toEqual({ file: "new" });
    const stats = statSync(join(folder, "file"));
    expect([stats.mode & 0o7777, stats.gid === group]).toEqual([newMode, group === SHARED_GROUP]);
  });

  test("the staging folder of another user's killed pull stops no pull", async () => {
    await setKeys(cli, "left/", { a: "1" });
    const folder = writeFiles(temporaryFolder(), { ".quorate-staging-1/a": "half" });
    giveAway(join(folder, ".quorate-staging-1"), 0o700);
    expect(pull("left/", folder)).toMatchObject({ status: 0, stderr: "" });
    expect(filesOf(folder)).toMatchObject({ a: "1" });
  });

  test("a pull that stops halfway names the files that it has deleted", async () => {
    await setKeys(cli, "half/", { "b/inner": "1" });
    const folder = writeFiles(temporaryFolder(), { b: "1", "sticky/c": "1" });
    giveAway(join(folder, "sticky"), 0o1777);
    giveAway(join(folder, "sticky/c"), 0o644);
    const { status, stderr } = pull("half/", folder, "--delete", "--yes");
    expect([status, stderr.match(/deleted .*/g)]).toEqual([6, [`deleted ${folder}/b`]]);
  });
});
