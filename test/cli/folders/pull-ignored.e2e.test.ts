/** `pull --delete` spares the files that Git ignores, which have no other copy. */
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { CliFixture } from "../fixture.ts";
import { type Files, filesOf, setKeys, writeFiles } from "./files.ts";

const cli = await CliFixture.start();
afterAll(() => cli.end());

const KEYS = { "site.conf": "1", "db.conf": "1", "sub/a": "1" };
let prefixes = 0;

/** `files` are below the top of a checkout. Its folder `config` also has the files of `KEYS`. */
async function prepare(files: Files, keys: Files = {}) {
  const prefix = `web${++prefixes}/`;
  await setKeys(cli, prefix, { ...KEYS, ...keys });
  const top = writeFiles(temporaryFolder(), { ".git/HEAD": "", ...files });
  const folder = writeFiles(join(top, "config"), KEYS);
  const args = ["pull", prefix, folder, "--delete"];
  return { prefix, folder, args, pull: (...flags: string[]) => cli.call([...args, ...flags]) };
}

test.each<[string, Files, Files, string]>([
  ["a rule at the top", { ".gitignore": ".env" }, {}, ".env"],
  ["the excludes of the repository", { ".git/info/exclude": ".env" }, {}, "sub/.env"],
  ["a rule in a folder without keys", { ".gitignore": "*.pem" }, {}, "old/tls/key.pem"],
  ["a rule for a folder with keys", { ".gitignore": "sub/" }, {}, "sub/local"],
  ["a rule that the pull brings", {}, { ".gitignore": ".env" }, ".env"],
  ["a rule that has no key", { "config/.gitignore": ".env" }, {}, "sub/.env"],
  ["a nested rule that has no key", { "config/old/.gitignore": ".env" }, {}, "old/.env"],
])("%s spares a file in every pull, until it is included", async (_, files, keys, name) => {
  const others = { [`config/${name}`]: "secret", "config/stale": "1" };
  const { folder, pull } = await prepare({ ...files, ...others }, keys);
  for (const flags of [["--dry-run"], [], ["--yes"]]) {
    const notice = `kept ${folder}/${name}, which Git ignores; --include-ignored deletes it`;
    expect(await pull(...flags)).toMatchObject({
      code: 0,
      stderr: expect.stringContaining(notice),
    });
    expect(filesOf(folder)[name]).toBe("secret");
  }
  expect(filesOf(folder)).not.toHaveProperty("stale");
  expect((await pull("--include-ignored")).code).toBe(0);
  expect(filesOf(folder)).toEqual({ ...KEYS, ...keys });
});

test("an ignored folder is named once", async () => {
  const files = { ".gitignore": "cache/", "config/cache/a": "1", "config/cache/b/c": "1" };
  const { folder, pull } = await prepare(files);
  expect((await pull()).stderr.match(/kept \S+/g)).toEqual([`kept ${folder}/cache/,`]);
});

test("a .gitignore that spares nothing is deleted", async () => {
  const { folder, pull } = await prepare({ "config/.gitignore": ".env" });
  expect((await pull()).code).toBe(0);
  expect(filesOf(folder)).toEqual(KEYS);
});

test("an ignored file in the way of a key stays", async () => {
  const files = { ".gitignore": "local", "config/local": "secret" };
  const { folder, pull } = await prepare(files, { "local/a": "1" });
  expect((await pull()).code).toBe(6);
  expect(filesOf(folder)).toEqual({ ...KEYS, local: "secret" });
});

test("a key is written although Git ignores its file", async () => {
  const { folder, pull } = await prepare({ ".gitignore": ".env" }, { ".env": "1" });
  expect(await pull()).toMatchObject({ code: 0, stderr: "" });
  expect(filesOf(folder)).toEqual({ ...KEYS, ".env": "1" });
});

test("rules that cannot be read stop the pull before any change", async () => {
  const { folder, pull } = await prepare({ ".gitignore": "a\0b\0", "config/stale": "1" });
  const refusal = { code: 3, stderr: expect.stringMatching(/\.gitignore.*--include-ignored/) };
  expect(await pull()).toMatchObject(refusal);
  expect(filesOf(folder)).toEqual({ ...KEYS, stale: "1" });
});

test("a watch names a file once, and keeps its rules after their key is deleted", async () => {
  const rules = { ".gitignore": ".env" };
  const { prefix, folder, args } = await prepare({ "config/.env": "secret" }, rules);
  const watching = cli.start([...args, "--watch"]);
  await watching.printed("revision");
  await setKeys(cli, prefix, { ".gitignore": null, "db.conf": null });
  await expect.poll(() => existsSync(join(folder, "db.conf"))).toBe(false);
  await expect.poll(() => watching.stderr).toContain(`kept ${folder}/.gitignore`);
  expect(watching.stderr.match(/kept \S+\.env/g)).toHaveLength(1);
  expect(filesOf(folder)).toMatchObject({ ...rules, ".env": "secret" });
});

test.each<[string, Files, Files]>([
  ["drops the rule", { "config/.gitignore": ".env" }, { ".gitignore": "*.log" }],
  ["negates the rule", { ".gitignore": ".env" }, { "sub/.gitignore": "!.env" }],
])("a .gitignore that %s of a spared file is skipped", async (_, files, keys) => {
  const { folder, pull } = await prepare({ ...files, "config/sub/.env": "secret" }, keys);
  for (const flags of [["--dry-run"], [], []]) {
    const { code, stdout } = await pull(...flags);
    expect([code, stdout]).toEqual([6, expect.stringContaining(".gitignore")]);
    expect(filesOf(folder)["sub/.env"]).toBe("secret");
  }
  expect((await pull("--include-ignored")).code).toBe(0);
  expect(filesOf(folder)).toEqual({ ...KEYS, ...keys });
});

test("a .gitignore is updated if it still ignores the spared files", async () => {
  const keys = { ".gitignore": "*.env" };
  const files = { "config/.gitignore": ".env\n*.log", "config/.env": "secret" };
  const { folder, pull } = await prepare(files, keys);
  expect((await pull()).code).toBe(0);
  expect(filesOf(folder)).toEqual({ ...KEYS, ...keys, ".env": "secret" });
});

test("a watch drops the rule of a spared file only when that file is gone", async () => {
  const rules = { ".gitignore": ".env" };
  const { prefix, folder, args } = await prepare({ "config/.env": "secret" }, rules);
  await cli.start([...args, "--watch"]).printed("revision");
  await setKeys(cli, prefix, { ".gitignore": "*.log", "db.conf": "2" });
  await expect.poll(() => filesOf(folder)["db.conf"]).toBe("2");
  expect(filesOf(folder)).toMatchObject({ ...rules, ".env": "secret" });
  rmSync(join(folder, ".env"));
  await setKeys(cli, prefix, { "db.conf": "3" });
  await expect.poll(() => filesOf(folder)[".gitignore"]).toBe("*.log");
});

test("a pull without --delete keeps a rule that later pulls and pushes need", async () => {
  const [local, keys] = [{ ".gitignore": ".env", ".env": "secret" }, { ".gitignore": "*.log" }];
  const { prefix, folder, pull } = await prepare({}, { ...keys, "db.conf": "2" });
  writeFiles(folder, local);
  const notice = `Git would no longer ignore ${folder}/.env`;
  for (const flags of [["--dry-run"], []]) {
    const result = await cli.call(["pull", prefix, folder, ...flags]);
    expect(result).toMatchObject({ code: 6, stderr: expect.stringContaining(notice) });
  }
  expect((await cli.call(["push", folder, prefix, "--yes"])).code).toBe(3);
  await pull();
  expect(filesOf(folder)).toEqual({ ...KEYS, ...local, "db.conf": "2" });
  expect((await cli.call(["pull", prefix, folder, "--include-ignored"])).code).toBe(0);
  expect(filesOf(folder)).toEqual({ ...KEYS, ...local, ...keys, "db.conf": "2" });
});
