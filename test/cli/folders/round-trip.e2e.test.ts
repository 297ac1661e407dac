/** For any folder and any keys, a push and a pull reproduce the files or name each exception. */
import { join } from "node:path";
import * as fc from "fast-check";
import { afterAll, beforeAll, expect, test } from "vitest";
import { temporaryFolder } from "../../server/bootstrap/data-dirs.ts";
import { sized } from "../../support/sized.ts";
import { CliFixture } from "../fixture.ts";
import { printed } from "../run.ts";
import { bytesOf, filesOf, keysOf, setKeys, skippedIn, writeFiles } from "./files.ts";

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
const folders = fc.dictionary(nameOf(segment), content, { maxKeys: 8 }).map((files) => {
  return filter(files, (name) => !Object.keys(files).some((each) => each.startsWith(`${name}/`)));
});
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
    const { code, stdout } = await cli.call(["pull", prefix, to, ...flags]);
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

    const [, revision] = /^quorate undo 'run \d+\/' --to (\d+)$/.exec(String(undo)) ?? [];
    expect((await cli.call(["undo", prefix, "--to", revision, "--yes"])).code).toBe(0);
    expect(await keysOf(cli, prefix)).toEqual({ ...given.keys });
  });
  await fc.assert(property, { seed: 1, numRuns: sized(50, 300) });
});
