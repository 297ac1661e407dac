/** A push refuses the files that Git ignores. */
import { symlinkSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { CliFixture } from "../fixture.ts";
import { bytesOf, type Files, keysOf, writeFiles } from "./files.ts";

const cli = await CliFixture.start();
afterAll(() => cli.end());

let pushes = 0;

async function push(folder: string, ...flags: string[]) {
  const prefix = `push${++pushes}/`;
  const { code, stderr } = await cli.call(["push", folder, prefix, "--yes", ...flags]);
  return { code, stderr, names: Object.keys(await keysOf(cli, prefix)) };
}

const folderOf = (files: Files) => writeFiles(temporaryFolder(), files);
const utf16 = (text: string) => Buffer.from(text, "utf16le").toString("latin1");

test.each<[string, Files, string]>([
  ["a name", { ".gitignore": ".env\n" }, ".env"],
  ["a name at any depth", { ".gitignore": "*.pem" }, "a/b/key.pem"],
  ["a folder", { ".gitignore": "secrets/" }, "a/secrets/db"],
  ["a nested rule", { "a/.gitignore": "/key" }, "a/key"],
  ["a nested rule over a negation", { ".gitignore": "!key", "a/.gitignore": "key" }, "a/key"],
  ["a folder over a negation inside it", { ".gitignore": "a/", "a/.gitignore": "!key" }, "a/key"],
  ["a name beyond ASCII", { ".gitignore": bytesOf("voilà\n") }, "voilà"],
  ["a byte order mark and CRLF", { ".gitignore": bytesOf("\ufeff.env\r\nx\r\n") }, ".env"],
  ["UTF-16", { ".gitignore": utf16("\ufeff.env\r\n") }, ".env"],
  ["a comment in Latin-1", { ".gitignore": "# cl\xe9\n.env\n" }, ".env"],
])("%s stops the push, until the file is excluded or admitted", async (_, rules, name) => {
  const folder = folderOf({ ...rules, [bytesOf(name)]: "secret", "site.conf": "1" });
  const withoutRules = ["--exclude", ".gitignore"];
  const refused = await push(folder, ...withoutRules);
  expect(refused).toEqual({
    code: 3,
    stderr: expect.stringMatching(/--exclude.*--include-ignored/),
    names: [],
  });
  expect(refused.stderr).toContain(name);
  expect((await push(folder, "--dry-run")).code).toBe(3);
  expect((await push(folder, ...withoutRules, "--exclude", name)).names).toEqual(["site.conf"]);
  expect((await push(folder, "--include-ignored")).names).toContain(bytesOf(name));
});

test.each<[string, Files]>([
  ["a negation", { ".gitignore": "*.env\n!sample.env", "sample.env": "1" }],
  ["a nested negation", { ".gitignore": "*.env", "a/.gitignore": "!b.env", "a/b.env": "1" }],
  ["a folder that is admitted again", { ".gitignore": "e/", "a/.gitignore": "!e/", "a/e/b": "1" }],
  ["the rule for the icons of macOS", { ".gitignore": "Icon\r\r\n", "Icon/logo.svg": "1" }],
  ["a rule of another folder", { "a/.gitignore": "key", "b/key": "1", key: "1" }],
  ["an anchored rule", { ".gitignore": "/key", "a/key": "1" }],
  ["a rule for folders", { ".gitignore": "key/", key: "1" }],
  ["odd names", { ".gitignore": "x", "...": "1", "..a/ ": "1", "\\": "1", "\xff": "1" }],
  ["a folder that is named .gitignore", { ".gitignore/a": "a", a: "1" }],
])("files are pushed despite %s", async (_, files) => {
  const { code, names } = await push(folderOf(files));
  expect([code, names]).toEqual([0, Object.keys(files).toSorted()]);
});

test.each(["config", "build"])("the rules at the top of a checkout apply in %s", async (name) => {
  const files = { [`${name}/.env`]: "secret", [`${name}/site.conf`]: "1" };
  const top = folderOf({ ".git/HEAD": "", ".gitignore": "build/\n.env", ...files });
  expect(await push(join(top, name))).toMatchObject({ code: 3, names: [] });
  expect((await push(join(top, name), "--exclude", ".env")).names).toEqual(["site.conf"]);
});

test("outside a checkout, a .gitignore above the folder does not apply", async () => {
  const parent = folderOf({ ".gitignore": "build/\n*.conf", "build/site.conf": "1" });
  expect((await push(join(parent, "build"))).names).toEqual(["site.conf"]);
});

test.each(["*", "/*", "**/*", "*\r"])(
  "%j leaves a folder that it ignores pushable",
  async (all) => {
    const files = { "app/config/.env": "secret", "app/config/sub/site.conf": "1" };
    const home = folderOf({ ".git/HEAD": "", ".gitignore": `${all}\n!/.bashrc\n.env`, ...files });
    const folder = join(home, "app/config");
    expect(await push(folder)).toMatchObject({ code: 3, names: [] });
    expect((await push(folder, "--exclude", ".env")).names).toEqual(["sub/site.conf"]);
  },
);

test.each([
  ["app.conf", "private/key"],
  ["current", "private"],
])("the link %s does not push the ignored files of %s", async (link, target) => {
  const folder = folderOf({ ".gitignore": "/private/", "private/key": "secret" });
  symlinkSync(target, join(folder, link));
  expect(await push(folder, "--exclude", "/private")).toEqual({
    code: 3,
    stderr: expect.stringContaining(link),
    names: [],
  });
});
