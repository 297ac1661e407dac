/**
 * For any folder and any keys, a push and a pull reproduce the files or name each exception. A pull
 * that reports success has every file, also beside another pull, a watcher and an undo.
 */
import { chmodSync, statSync } from "node:fs";
import { join } from "node:path";
import * as fc from "fast-check";
import { afterAll, beforeAll, expect, test } from "vitest";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { sized } from "../../support/sized.ts";
import { eventually } from "../../support/until.ts";
import { CliFixture } from "../fixture.ts";
import { printed } from "../run.ts";
import {
  bytesOf,
  filesOf,
  keysOf,
  pulledFilesOf,
  revisionOf,
  setKeys,
  skippedIn,
  writeFiles,
} from "./files.ts";
import { pausedAfter, withStoppableTimers } from "./pull-control.ts";

let cli: CliFixture;
beforeAll(async () => {
  cli = await CliFixture.start();
});
afterAll(() => cli.end());

/** Few segments, so that files, folders and keys meet. */
const common = fc.constantFrom("a", "b", "a-b", "ff");
const UNUSUAL = ["A", " ", "-x", "a%2Fb", "a\\b", "*", "two\nlines", "..x", "n".repeat(255)];
const NOT_ASCII = ["\xff", bytesOf("caf\u00e9"), bytesOf("cafe\u0301")];
const unusual = fc.constantFrom(...UNUSUAL, ...NOT_ASCII, ".git", ".GIT", ".quorate-x");
const segment = fc.oneof({ arbitrary: common, weight: 3 }, unusual);
const keySegment = fc.oneof(
  { arbitrary: segment, weight: 5 },
  fc.constantFrom("", ".", "..", "\0", "n".repeat(256)),
);
const nameOf = (segments) =>
  fc.array(segments, { minLength: 1, maxLength: 3 }).map((each) => each.join("/"));
const content = fc.oneof(
  fc.constantFrom("", "same", "\xef\xbb\xbfmarked\r\n"),
  fc.uint8Array().map((bytes) => Buffer.from(bytes).toString("latin1")),
);
const filter = (files, isKept) =>
  Object.fromEntries(Object.entries(files).filter(([name]) => isKept(name)));
const foldersOf = (segments) =>
  fc.dictionary(nameOf(segments), content, { maxKeys: 8 }).map((files) => {
    return filter(files, (name) => !Object.keys(files).some((each) => each.startsWith(`${name}/`)));
  });
const [folders, plainFolders] = [foldersOf(segment), foldersOf(common)];
const numbered = (count: number) =>
  Object.fromEntries(Array.from({ length: count }, (_, at) => [`many/${at}`, String(at)]));
const keySets = fc.dictionary(nameOf(keySegment), content, { maxKeys: 8 });

const isPushed = (name: string) => !/(^|\/)(\.git(\/|$)|\.quorate)/.test(name);
const isSpared = (name: string) => !isPushed(name.toLowerCase());

test("a push and a pull reproduce the files, and the undo restores the keys", async () => {
  let run = 0;
  const cases = { source: folders, keys: keySets, target: folders, deletes: fc.boolean() };
  const property = fc.asyncProperty(fc.record(cases), async (given) => {
    const [prefix, parent] = [`run ${run++}/`, temporaryFolder()];
    const flags = given.deletes ? ["--delete"] : [];
    const source = { ...given.source, anchor: "1" };
    await setKeys(cli, prefix, given.keys);
    const from = writeFiles(join(parent, "from"), source);
    const { undo } = printed(await cli.call(["push", from, prefix, "--yes", ...flags]));
    const keys = await keysOf(cli, prefix);
    const isFolderKey = (name: string) =>
      given.keys[name] === "" && /(^|\/)$/.test(name) && name in keys;
    const stays = (name: string) => !given.deletes || !isPushed(name) || isFolderKey(name);
    expect(keys).toEqual({ ...filter(given.keys, stays), ...filter(source, isPushed) });

    const to = writeFiles(join(parent, "to"), given.target);
    const { code, stdout } = await cli.call(["pull", prefix, to, "--yes", ...flags]);
    const skipped = skippedIn(stdout, prefix);
    const written = filter(keys, (name) => !(name in skipped) && !/(^|\/)$/.test(name));
    const left = filter(given.target, (name) => {
      return !given.deletes || isSpared(name) || skipped[name] === "invalid_name";
    });
    expect(code).toBe(Object.keys(skipped).length === 0 ? 0 : 6);
    expect(filesOf(parent)).toEqual({
      ...Object.fromEntries(Object.entries(source).map(([name, text]) => [`from/${name}`, text])),
      ...Object.fromEntries(
        Object.entries({ ...left, ...written }).map(([name, text]) => [`to/${name}`, text]),
      ),
    });
    // Into a new folder, only a name or another key can keep a pushed file out.
    const fresh = await cli.call(["pull", prefix, join(parent, "fresh")]);
    for (const name of Object.keys(skippedIn(fresh.stdout, prefix))) {
      if (!(name in source)) continue;
      const hasChildren = Object.keys(keys).some((each) => each.startsWith(`${name}/`));
      expect(hasChildren || isSpared(name) || name.includes("\xff"), name).toBe(true);
    }

    const [, revision] = /^quorate undo 'run \d+\/' --change (\d+)$/.exec(String(undo)) ?? [];
    expect((await cli.call(["undo", prefix, "--change", revision, "--yes"])).code).toBe(0);
    expect(await keysOf(cli, prefix)).toEqual({ ...given.keys });
  });
  await fc.assert(property, { seed: 1, numRuns: sized(50, 300) });
});

test("wherever two pulls overlap, one that reports success has every file", async () => {
  let run = 0;
  const cases = {
    source: plainFolders,
    target: plainFolders,
    pauses: fc.noBias(fc.tuple(fc.nat(24), fc.nat(8))),
  };
  const property = fc.asyncProperty(fc.record(cases), async ({ source, target, pauses }) => {
    const [prefix, files] = [`overlap ${run++}/`, { ...source, ...numbered(8) }];
    await setKeys(cli, prefix, files);
    const folder = writeFiles(temporaryFolder(), target);
    const args = ["pull", prefix, folder, "--delete", "--yes"];
    const first = await pausedAfter(cli, pauses[0], args);
    const second = await pausedAfter(cli, pauses[1], args);
    for (const finish of [first, second]) {
      const { code, stderr } = await finish();
      expect([0, 3, 6], stderr).toContain(code);
      if (code === 0) expect(pulledFilesOf(folder)).toEqual(files);
    }
    expect((await cli.call(args)).code).toBe(0);
    expect(filesOf(folder)).toEqual(files);
  });
  await fc.assert(property, { seed: 1, numRuns: sized(8, 200), endOnFailure: true });
});

test("a watcher keeps every file through undos, and beside a second pull", async () => {
  const [prefix, folder] = ["watched/", temporaryFolder()];
  const args = ["pull", prefix, folder, "--delete"];
  // With --no-atomic, an undo of this many keys takes several steps.
  const many = numbered(150);
  const push = async (source: object, ...flags: string[]) => {
    const from = writeFiles(temporaryFolder(), { ...source, ...many });
    const options = ["--delete", "--exclude=mark", "--yes", ...flags];
    expect(await cli.call(["push", from, prefix, ...options])).toMatchObject({ code: 0 });
  };
  const undo = async (revision: number) => {
    const options = ["--to", String(revision), "--yes", "--no-atomic"];
    expect(await cli.call(["undo", prefix, ...options])).toMatchObject({ code: 0 });
  };
  const catchUp = async () => {
    await setKeys(cli, prefix, { mark: String(await revisionOf(cli)) });
    const keys = await keysOf(cli, prefix);
    await eventually(() => expect(pulledFilesOf(folder)).toEqual(keys));
  };
  const pullBeside = async () => {
    const { code } = await cli.call(args);
    if (code === 0) expect(pulledFilesOf(folder)).toEqual(await keysOf(cli, prefix));
    await catchUp();
  };
  await push({}, "--no-atomic");
  const { inNoTime } = withStoppableTimers(cli, [...args, "--watch"]);
  await catchUp();

  const cases = {
    source: plainFolders,
    isUndone: fc.boolean(),
    lost: fc.constantFrom("", "many/", "many/1"),
  };
  const property = fc.asyncProperty(fc.record(cases), async ({ source, isUndone, lost }) => {
    const beforePush = await revisionOf(cli);
    await push(source);
    await pullBeside();
    if (isUndone) await undo(beforePush).then(pullBeside);

    // A file that was deleted and written again would have lost its mode.
    const paths = Object.keys(pulledFilesOf(folder)).map((name) => join(folder, name));
    for (const path of paths) chmodSync(path, 0o700);
    const beforeLoss = await revisionOf(cli);
    await inNoTime(async () => {
      printed(await cli.call(["del", "--prefix", prefix + lost]));
      await undo(beforeLoss);
      await catchUp();
    });
    expect(paths.filter((path) => (statSync(path).mode & 0o777) !== 0o700)).toEqual([]);
  });
  await fc.assert(property, { seed: 1, numRuns: sized(8, 60), endOnFailure: true });
});
