/** A pull never ends the protection of a local file that Git ignores. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { Folder } from "../../../src/cli/folders/folder.ts";
import { GitIgnore } from "../../../src/cli/folders/git-ignore.ts";
import { Mirror } from "../../../src/cli/folders/mirror.ts";
import { sized } from "../../support/sized.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { type Files, filesOf, writeFiles } from "./files.ts";

interface Pull {
  readonly keys: Files;
  readonly deletes?: boolean;
  readonly excluded?: string;
}

async function pull(path: string, { keys, deletes = false, excluded }: Pull) {
  const isExcluded = (name: string) => name === excluded;
  const folder = new Folder(path);
  const mirror = new Mirror({ folder, deletes, includesIgnored: false, isExcluded });
  for (const [name, value] of Object.entries(keys)) mirror.set(name, Buffer.from(value));
  const { signal } = new AbortController();
  return await mirror.write({ beforeChange: async () => {}, onDeleted: () => {}, signal });
}

const LOCAL = [".env", "a/.env", "a/b/local", "c/local"];
const RULES_FILES = [".gitignore", "a/.gitignore", "a/b/.gitignore"];
const rules = fc
  .array(fc.constantFrom(".env", "/.env", "!.env", "local", "b/", "!b/", "c/", "c/*"))
  .map((lines) => lines.slice(0, 2).join("\n"));
const pulls = fc.array(
  fc.record({
    keys: fc.dictionary(fc.constantFrom(...RULES_FILES, ".gitignore/x", "a/conf"), rules),
    deletes: fc.boolean(),
    excluded: fc.constantFrom("", ...LOCAL),
  }),
  { minLength: 1, maxLength: 3 },
);

test("after any pulls, each ignored local file exists and is still ignored", async () => {
  const start = fc.dictionary(fc.constantFrom(...RULES_FILES), rules);
  const property = fc.asyncProperty(start, pulls, async (rulesFiles, sequence) => {
    const secrets = Object.fromEntries(LOCAL.map((name) => [name, "secret"]));
    const path = writeFiles(temporaryFolder(), { ...rulesFiles, ...secrets });
    const ignoredFiles = () => {
      const git = new GitIgnore(new Folder(path));
      return LOCAL.filter((name) => existsSync(join(path, name)) && git.ignores(name));
    };
    for (const each of sequence) {
      const before = ignoredFiles();
      await pull(path, each);
      expect(ignoredFiles()).toEqual(expect.arrayContaining(before));
    }
  });
  await fc.assert(property, { seed: 1, numRuns: sized(100, 2_000) });
});

test("a rule does not move into a .gitignore that is skipped", async () => {
  const files = { ".gitignore": "/.env", ".env": "1", "a/.gitignore": "local", "a/local": "1" };
  const path = writeFiles(temporaryFolder(), files);
  await pull(path, { keys: { ".gitignore": "local", "a/.gitignore": "" }, deletes: true });
  expect(filesOf(path)).toEqual(files);
});

test.each<[string, Files, Files]>([
  ["matches no file", { other: "1" }, { ".gitignore": "" }],
  ["matches only a file that has a key", { local: "1" }, { ".gitignore": "", local: "2" }],
  ["is replaced by one for the folder's files", { "local/a": "1" }, { ".gitignore": "local/*" }],
  ["moves to another file", { "a/local": "1" }, { ".gitignore": "", "a/.gitignore": "local" }],
])("a pull drops a rule that %s", async (_, files, keys) => {
  const path = writeFiles(temporaryFolder(), { ".gitignore": "local", ...files });
  expect((await pull(path, { keys })).skipped.size).toBe(0);
  expect(filesOf(path)).toEqual({ ...files, ...keys });
});
