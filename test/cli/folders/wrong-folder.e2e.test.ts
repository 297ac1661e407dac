/** A pull does not delete most of the files of a folder by accident. */
import { readdirSync } from "node:fs";
import { afterAll, expect, test } from "vitest";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { CliFixture } from "../fixture.ts";
import type { RunOptions } from "../run.ts";
import { type Files, filesOf, setKeys, writeFiles } from "./files.ts";

const cli = await CliFixture.start();
afterAll(() => cli.end());

const KEYS = { "site.conf": "1", "sub/a": "1" };
await setKeys(cli, "web/", KEYS);

async function pull(files: Files, flags: readonly string[], options: RunOptions = {}) {
  const folder = writeFiles(temporaryFolder(), files);
  const result = await cli.call(["pull", "web/", folder, "--delete", ...flags], options);
  return { ...result, files: filesOf(folder) };
}

const UNRELATED: [string, Files][] = [
  ["the parent of the right folder", { "nginx.conf": "1", "web/site.conf": "1" }],
  ["a folder that shares only a subfolder", { "sub/other": "1" }],
  ["a folder whose files are obstacles", { sub: "1", "site.conf/x": "1" }],
  ["a folder that shares a minority", { "site.conf": "0", "src/a.ts": "1", "src/b.ts": "1" }],
];

test.each(UNRELATED)("%s is left alone without --yes", async (_, files) => {
  const refusal = { code: 2, stderr: expect.stringContaining("--yes"), files };
  expect(await pull(files, [])).toMatchObject(refusal);
  expect(await pull(files, ["--watch"])).toMatchObject(refusal);
  expect(await pull(files, ["--dry-run"])).toMatchObject({ code: 0, files });
  expect((await pull(files, ["--yes"])).files).toEqual(KEYS);
});

test("a running watch replaces the only file of its folder", async () => {
  const folder = temporaryFolder();
  await setKeys(cli, "one/", { old: "1" });
  const watching = cli.start(["pull", "one/", folder, "--delete", "--watch"]);
  await watching.printed("revision");
  await setKeys(cli, "one/", { old: null, new: "1" });
  await expect.poll(() => readdirSync(folder)).toEqual(["new"]);
});

test("a terminal asks, and names the files", async () => {
  const files = { "nginx.conf": "1" };
  const refusal = { code: 3, stderr: expect.stringMatching(/nginx\.conf.*\[y\/N]/), files };
  expect(await pull(files, [], { answer: async () => "n" })).toMatchObject(refusal);
  expect(await pull(files, ["--watch"], { answer: async () => "n" })).toMatchObject(refusal);
  expect((await pull(files, [], { answer: async () => "y" })).files).toEqual(KEYS);
});

test.each<[string, Files]>([
  ["is empty", {}],
  ["has only files that stay", { ".git/HEAD": "1", "x.local": "1" }],
  ["shares an unchanged file", { "sub/a": "1", stale: "1" }],
  ["shares a changed file", { "site.conf": "0", stale: "1" }],
])("a folder that %s needs no consent", async (_, files) => {
  const result = await pull(files, ["--exclude", "*.local"]);
  expect(result).toMatchObject({ code: 0, files: KEYS });
  expect(result.files).not.toHaveProperty("stale");
});
