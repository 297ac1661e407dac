/** `quorate pull` while another pull or program changes its folder. */
import {
  closeSync,
  existsSync,
  openSync,
  readdirSync,
  renameSync,
  rmSync,
  symlinkSync,
} from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { STAGING } from "../../../src/cli/folders/pull-plan.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { until } from "../../support/until.ts";
import { CliFixture } from "../fixture.ts";
import { filesOf, pulledFilesOf, setKeys, writeFiles } from "./files.ts";
import { pausedAfter } from "./pull-control.ts";

let cli: CliFixture;
beforeAll(async () => {
  cli = await CliFixture.start();
});
afterAll(() => cli.end());

test("a pull whose staged files another one is removing changes nothing", async () => {
  const files = { "sites/a": "1", "sites/b": "1", "sites/c": "1", "sites/d": "1" };
  await setKeys(cli, "two/", files);
  const folder = temporaryFolder();
  const args = ["pull", "two/", folder];
  // The first has staged three files, and the second has removed at least one of them.
  const finishFirst = await pausedAfter(cli, 6, args);
  const finishSecond = await pausedAfter(cli, 3, args);
  const { code, stderr } = await finishFirst();
  expect([code, pulledFilesOf(folder)]).toEqual([3, {}]);
  expect(stderr).toContain("another pull");
  expect([(await finishSecond()).code, filesOf(folder)]).toEqual([0, files]);
});

// The kernel finds the folder of a rename's source before it locks that folder. A descriptor of the
// staging folder stands for a rename that is between those steps.
test.runIf(process.platform === "linux").for([1, 2, 3])(
  "a rename that has begun moves all staged files or none, after %d steps of their removal",
  async (changes) => {
    await setKeys(cli, "begun/", { other: "1" });
    const files = { "sites/a": "1", "sites/b": "1", "sites/c": "1", "sites/d": "1" };
    const folder = temporaryFolder();
    const staging = openSync(writeFiles(join(folder, `${STAGING}00000000`), files), "r");
    const finish = await pausedAfter(cli, changes, ["pull", "begun/", folder]);
    const source = `/proc/self/fd/${staging}/sites`;
    const isMoved = existsSync(source);
    if (isMoved) renameSync(source, join(folder, "sites"));
    closeSync(staging);
    expect((await finish()).code).toBe(0);
    expect(filesOf(folder)).toEqual({ other: "1", ...(isMoved ? files : {}) });
  },
);

test("a link with the name of a staging folder is removed, and not followed", async () => {
  await setKeys(cli, "linked/", { a: "1" });
  const [folder, outside] = [temporaryFolder(), writeFiles(temporaryFolder(), { mine: "1" })];
  symlinkSync(outside, join(folder, `${STAGING}00000000`));
  expect((await cli.start(["pull", "linked/", folder]).ended).code).toBe(0);
  expect([readdirSync(folder), filesOf(outside)]).toEqual([["a"], { mine: "1" }]);
});

test("a pull that has lost one of its staging folders changes nothing", async () => {
  await setKeys(cli, "lost/", { "a/file": "new", "b/file": "new", "c/file": "new" });
  const old = { "a/file": "old", "b/file": "old", "c/file": "old" };
  const folder = writeFiles(temporaryFolder(), old);
  const finish = await pausedAfter(cli, 5, ["pull", "lost/", folder]);
  const [staging] = readdirSync(join(folder, "b")).filter((name) => name !== "file");
  rmSync(join(folder, "b", staging), { recursive: true });
  expect([(await finish()).code, filesOf(folder)]).toEqual([3, old]);
});

test("the program runs although another pull has removed the pending file", async () => {
  const [folder, gates] = [temporaryFolder(), writeFiles(temporaryFolder(), { hold: "" })];
  const script = ': > "$0/started"; while [ -e "$0/hold" ]; do sleep 0.05; done';
  await setKeys(cli, "mark/", { a: "1" });
  const first = cli.start(["pull", "mark/", folder, "--", "sh", "-c", script, gates]);
  await until("the first program runs", () => existsSync(join(gates, "started")));
  await setKeys(cli, "mark/", { a: "2" });
  // The second pull is about to rename its file.
  const finish = await pausedAfter(cli, 3, ["pull", "mark/", folder, "--", "echo", "reloaded"]);
  rmSync(join(gates, "hold"));
  await first.ended;
  expect(await finish()).toMatchObject({ code: 0, stdout: expect.stringContaining("reloaded") });
});

test.for([
  ["a file to delete", 2, {}],
  ["a file to replace", 2, { "sub/deep/file": "new" }],
  ["a file that is staged already", 4, { "sub/deep/file": "new", z: "1" }],
  ["an obstacle", 2, { "sub/deep/file/inner": "new" }],
] as const)("a new link above %s is not followed", async ([title, changes, keys]) => {
  await setKeys(cli, `${title}/`, { a: "1", ...keys });
  const folder = writeFiles(temporaryFolder(), { "sub/deep/file": "old" });
  const outside = join(temporaryFolder(), "outside");
  const finish = await pausedAfter(cli, changes, [
    "pull",
    `${title}/`,
    folder,
    "--delete",
    "--yes",
  ]);
  renameSync(join(folder, "sub"), outside);
  symlinkSync(outside, join(folder, "sub"));
  const { code, stderr } = await finish();
  expect([filesOf(outside), filesOf(folder)]).toEqual([{ "deep/file": "old" }, {}]);
  expect([code, stderr]).toEqual([3, `quorate: ${folder}/sub is no longer a folder\n`]);
});
