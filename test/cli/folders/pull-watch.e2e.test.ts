/** `quorate pull --watch` outlasts failures of its program and of the cluster. */
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, expect, test } from "vitest";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { eventually, until } from "../../support/until.ts";
import { CliFixture } from "../fixture.ts";
import { filesOf, putLock, setKeys, skippedIn } from "./files.ts";
import { withStoppableTimers } from "./pull-control.ts";

let cli: CliFixture;
beforeAll(async () => {
  cli = await CliFixture.start();
});
afterAll(() => cli.end());

/** The program notes the file `a`, waits while `hold` exists, and fails while `fail` does. */
const SCRIPT = `echo "$(cat "$0/files/a")" >> "$0/runs"
  while [ -e "$0/hold" ]; do sleep 0.05; done; [ ! -e "$0/fail" ]`;

function watch(prefix: string, parent = temporaryFolder()) {
  const at = (name: string) => join(parent, name);
  const args = ["pull", prefix, at("files"), "--watch", "--delete"];
  const command = cli.start([...args, "--", "sh", "-c", SCRIPT, parent]);
  const runs = () => (existsSync(at("runs")) ? readFileSync(at("runs"), "utf8") : "").split("\n");
  return {
    command,
    at,
    runs: () => runs().slice(0, -1),
    files: () => filesOf(at("files")),
    reloaded: (value: string) =>
      until(`the program has accepted ${value}`, () => {
        return runs().at(-2) === value && !existsSync(at("files/.quorate-pending"));
      }),
    warned: (text: string) => until(`a warning says ${text}`, () => command.stderr.includes(text)),
  };
}

test("changes and deletes arrive, but locks and equal values run nothing", async () => {
  await putLock(cli, "w/", 0xcd1);
  await setKeys(cli, "w/", { a: "1", b: "1", "ports/80": "1" });
  const { command, runs, files, reloaded } = watch("w/");
  await reloaded("1");
  await putLock(cli, "w/", 0xcd2);
  await setKeys(cli, "w/", { a: "1", "../odd": "1" });
  await command.printed("../odd");
  await setKeys(cli, "w/", { a: "2", b: null, "b/c": "2", "ports/81": "2" });
  await reloaded("2");
  expect(files()).toEqual({ a: "2", "b/c": "2", "ports/80": "1", "ports/81": "2" });
  expect([runs(), skippedIn(command.stdout, "w/")]).toEqual([
    ["1", "2"],
    { "../odd": "invalid_path", "leader/cd1": "lock", "leader/cd2": "lock" },
  ]);
  command.signal("SIGTERM");
  expect((await command.ended).code).toBe(143);
});

test("the program gets the revision of its files, with and without --watch", async () => {
  const first = await setKeys(cli, "r/", { a: "1" });
  const second = await setKeys(cli, "r/", { a: "2" });
  const folder = temporaryFolder();
  const program = ["--", "sh", "-c", 'echo "at $QUORATE_REVISION: $(cat "$0/a")"', folder];
  const { stdout } = await cli.run(["pull", "r/", folder, "--revision", `${first}`, ...program]);
  expect(stdout).toContain(`at ${first}: 1\n`);
  const command = cli.start(["pull", "r/", folder, "--watch", ...program]);
  await command.printed(`at ${second}: 2\n`);
  await command.printed(`at ${await setKeys(cli, "r/", { a: "3" })}: 3\n`);
});

test("only a round that would delete waits, so files outlast a change in steps", async () => {
  await setKeys(cli, "s/", { a: "1", b: "1", c: "1" });
  const folder = temporaryFolder();
  const args = ["pull", "s/", folder, "--watch", "--delete"];
  const { command, inNoTime } = withStoppableTimers(cli, args);
  await command.printed('"created":3');
  await inNoTime(async () => {
    await setKeys(cli, "s/", { a: null, b: null, c: null });
    await until("the prefix is empty", () => command.stderr.includes("waiting for keys"));
    await setKeys(cli, "s/", { a: "2" });
    // A watcher that does not wait has time to delete the other files.
    await cli.run(["get", "s/a"]);
    expect(filesOf(folder)).toEqual({ a: "1", b: "1", c: "1" });
    const revision = await setKeys(cli, "s/", { b: "1", c: "1" });
    await command.printed(`"updated":1,"deleted":0,"skipped":0,"revision":${revision}`);
  });
  await setKeys(cli, "s/", { c: null });
  await until("the file is named", () => command.stderr.includes(`deleted ${folder}/c\n`));
  expect(filesOf(folder)).toEqual({ a: "2", b: "1" });
});

test("changes of excluded keys do not prolong the wait", async () => {
  await setKeys(cli, "x/", { a: "1", b: "1" });
  const folder = temporaryFolder();
  const command = cli.start(["pull", "x/", folder, "--watch", "--delete", "--exclude", "beat"]);
  await command.printed('"created":2');
  await setKeys(cli, "x/", { b: null });
  // The wait would have to reach its limit to end during these writes.
  for (let count = 0; count < 200 && existsSync(join(folder, "b")); count++) {
    await setKeys(cli, "x/", { beat: String(count) });
    await sleep(100);
  }
  expect(filesOf(folder)).toEqual({ a: "1" });
});

test("revisions during a run are merged, even if they are compacted meanwhile", async () => {
  await setKeys(cli, "m/", { a: "1" });
  const parent = temporaryFolder();
  writeFileSync(join(parent, "hold"), "");
  const { at, runs, files, reloaded } = watch("m/", parent);
  await until("the program runs", () => runs().length === 1);
  await setKeys(cli, "m/", { a: "2", "ports/80": "2" });
  await putLock(cli, "m/", 0xcd3);
  await setKeys(cli, "m/", { a: "3" });
  await setKeys(cli, "elsewhere/", { a: "1" });
  await cli.call(["compact", String(await setKeys(cli, "elsewhere/", { a: "2" }))]);
  expect(files()).toEqual({ a: "1", ".quorate-pending": "" });
  rmSync(at("hold"));
  await reloaded("3");
  expect([runs(), files()]).toEqual([["1", "3"], { a: "3", "ports/80": "2" }]);
});

test("a failed program is repeated with a growing delay, also if all keys go", async () => {
  await setKeys(cli, "f/", { a: "1" });
  const parent = temporaryFolder();
  writeFileSync(join(parent, "fail"), "");
  const { at, reloaded, warned } = watch("f/", parent);
  await warned("the program has exited with code 1; trying again in 1s");
  await warned("trying again in 2s");
  await setKeys(cli, "f/", { a: null });
  await warned("waiting for keys");
  rmSync(at("fail"));
  await reloaded("1");
});

test("a program that was killed with the command runs after a restart", async () => {
  await setKeys(cli, "k/", { a: "1" });
  const parent = temporaryFolder();
  writeFileSync(join(parent, "hold"), "");
  const first = watch("k/", parent);
  await until("the program runs", () => first.runs().length === 1);
  first.command.signal("SIGTERM");
  expect((await first.command.ended).code).toBe(143);
  rmSync(first.at("hold"));
  const second = watch("k/", parent);
  await second.reloaded("1");
  expect(second.runs()).toEqual(["1", "1"]);
});

test("a program that cannot be run ends the command", async () => {
  await setKeys(cli, "n/", { a: "1" });
  const args = ["pull", "n/", temporaryFolder(), "--watch", "--", "no-such-program"];
  expect((await cli.run(args)).code).toBe(127);
});

test("an empty prefix keeps the files, and a replaced folder is written again", async () => {
  await setKeys(cli, "e/", { a: "1", b: "1" });
  const { at, files, reloaded, warned } = watch("e/");
  await reloaded("1");
  await setKeys(cli, "e/", { a: null, b: null });
  await warned("waiting for keys");
  expect(files()).toEqual({ a: "1", b: "1" });
  await setKeys(cli, "e/", { a: "2", c: "2" });
  await reloaded("2");
  expect(files()).toEqual({ a: "2", c: "2" });
  rmSync(at("files"), { recursive: true });
  await setKeys(cli, "e/", { a: "3" });
  await reloaded("3");
  expect(files()).toEqual({ a: "3", c: "2" });
  // The new folder may get the inode of the old one.
  rmSync(at("files"), { recursive: true });
  mkdirSync(at("files"));
  await setKeys(cli, "e/", { a: "4" });
  await reloaded("4");
  expect(files()).toEqual({ a: "4", c: "2" });
});

test("it waits for a cluster that is down, at its start and later", async () => {
  await setKeys(cli, "d/", { a: "1" });
  const early = watch("d/");
  await early.reloaded("1");
  await setKeys(cli, "q/", { a: "1", b: "1" });
  const folder = temporaryFolder();
  const deleting = withStoppableTimers(cli, ["pull", "q/", folder, "--watch", "--delete"]);
  await deleting.command.printed('"created":2');
  const [node] = cli.cluster.members;
  // The outage may have interrupted a change of several steps.
  await deleting.inNoTime(async () => {
    await setKeys(cli, "q/", { b: null });
    await cli.run(["get", "q/a"]);
    await node.kill();
  });
  const [late, stopped] = [watch("d/"), watch("d/")];
  await Promise.all([late.warned("waiting: "), stopped.warned("waiting: ")]);
  stopped.command.signal("SIGINT");
  expect((await stopped.command.ended).code).toBe(130);
  await early.warned("the cluster does not respond");
  expect([early.files(), filesOf(folder)]).toEqual([{ a: "1" }, { a: "1", b: "1" }]);
  node.start();
  await eventually(() => setKeys(cli, "d/", { a: "2" }));
  await Promise.all([early.reloaded("2"), late.reloaded("2")]);
  await early.warned("the cluster responds again");
  await deleting.command.printed('"deleted":1');
});
