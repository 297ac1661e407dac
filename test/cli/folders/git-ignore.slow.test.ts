/** The files that push and pull take for ignored are those that Git ignores. */
import { spawnSync } from "node:child_process";
import { mkdirSync, rmSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { Folder } from "../../../src/cli/folders/folder.ts";
import { GitIgnore } from "../../../src/cli/folders/git-ignore.ts";
import { sized } from "../../support/sized.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { bytesOf, type Files, writeFiles } from "./files.ts";

/** Without a home folder and the system's settings, Git has no global excludes. */
const env = { PATH: process.env["PATH"], GIT_CONFIG_NOSYSTEM: "1" };

function git(cwd: string, args: readonly string[], input = ""): string {
  const { status, stdout, stderr } = spawnSync("git", args, {
    cwd,
    env,
    input,
    encoding: "latin1",
  });
  expect(status, stderr).toBeOneOf([0, 1]);
  return stdout;
}

function checkoutOf(files: Files): string {
  const top = temporaryFolder();
  git(top, ["init"]);
  return writeFiles(top, files);
}

function ignoredByGit(folder: string, names: readonly string[]): string[] {
  const output = git(folder, ["check-ignore", "--no-index", "--stdin", "-z"], names.join("\0"));
  return output.split("\0").filter(Boolean);
}

function ignoredIn(folder: string, names: readonly string[]): string[] {
  const rules = new GitIgnore(new Folder(folder));
  return names.filter((name) => rules.ignores(name));
}

const FOLDERS = ["", "a/", "b/", "a/a/", "a/b/", "a/b/a/", "Icon/", "[a]/"];
const LEAVES = [".env", "x.conf", "X.CONF", "c", "#c", "!c", "c ", "Icon\r", bytesOf("é")];
const FILES = FOLDERS.flatMap((folder) => LEAVES.map((leaf) => folder + leaf));
const RULE_FILES = [".git/info/exclude", ...FOLDERS.slice(0, 5).map((each) => `${each}.gitignore`)];

const segment = fc.oneof(
  fc.constantFrom("a", "b", "*", "**"),
  fc.constantFrom(...LEAVES, "*.conf", "?", "??", "[a]", "\\[a]", "[!a]", "\\#c", "\\!c", "c\\ "),
);
const pattern = fc
  .tuple(
    fc.constantFrom("", "", "!", "/", "!/"),
    fc.array(segment, { minLength: 1, maxLength: 2 }),
    fc.constantFrom("", "", "/"),
    fc.constantFrom("\n", "\r\n", " \n"),
  )
  .map(([start, segments, slash, end]) => start + segments.join("/") + slash + end);
const ruleFiles = fc.tuple(...RULE_FILES.map(() => fc.array(pattern, { maxLength: 4 })));

describe.runIf(spawnSync("git", ["--version"]).status === 0)("in a checkout", () => {
  test("any rules give the verdicts of git check-ignore, from any folder", async () => {
    const top = checkoutOf(Object.fromEntries(FILES.map((name) => [name, ""])));
    const property = fc.asyncProperty(ruleFiles, async (lines) => {
      writeFiles(top, Object.fromEntries(RULE_FILES.map((name, at) => [name, lines[at].join("")])));
      const ignored = ignoredByGit(top, [...FILES, "a", "a/b"]);
      for (const folder of ["", "a/", "a/b/"]) {
        if (ignored.includes(folder.slice(0, -1))) continue;
        const below = (names: readonly string[]) =>
          names.filter((name) => name.startsWith(folder)).map((name) => name.slice(folder.length));
        const expected = below(ignored.filter((name) => FILES.includes(name)));
        expect(ignoredIn(join(top, folder), below(FILES))).toEqual(expected);
      }
    });
    await fc.assert(property, { seed: 1, numRuns: sized(100, 1_000) });
  });

  test.each(["build", "build/prod"])("the outer rules apply from the ignored %s", (folder) => {
    const top = checkoutOf({ ".gitignore": "build/\n.env\n/local\n", [`${folder}/x`]: "" });
    const names = ["site.conf", ".env", "a/.env", "local", "a/local", "build/x"];
    expect(ignoredIn(join(top, folder), names)).toEqual([".env", "a/.env", "local", "build/x"]);
  });

  test("the rules above the top of the repository do not apply", () => {
    const outer = checkoutOf({ ".gitignore": "*.conf", "inner/config/x.conf": "" });
    git(join(outer, "inner"), ["init"]);
    expect(ignoredIn(join(outer, "inner/config"), ["x.conf"])).toEqual([]);
  });

  test("a link to a folder gets the rules of the folder's real place", () => {
    const top = checkoutOf({ ".gitignore": "/config/.env", "config/.env": "" });
    const link = join(temporaryFolder(), "link");
    symlinkSync(join(top, "config"), link);
    expect(ignoredIn(link, [".env", "x"])).toEqual([".env"]);
  });

  test("a worktree has the excludes of its repository", () => {
    const top = checkoutOf({ ".git/info/exclude": ".env" });
    const author = ["-c", "user.name=a", "-c", "user.email=a@example.com"];
    git(top, [...author, "commit", "--allow-empty", "-m", "start"]);
    const config = join(temporaryFolder(), "tree/config");
    git(top, ["worktree", "add", join(config, "..")]);
    mkdirSync(config);
    expect(ignoredByGit(config, [".env", "x"])).toEqual([".env"]);
    expect(ignoredIn(config, [".env", "x"])).toEqual([".env"]);
  });

  test("a repository needs no file of excludes", () => {
    const top = checkoutOf({ ".gitignore": ".env", "config/.env": "" });
    rmSync(join(top, ".git/info"), { recursive: true, force: true });
    expect(ignoredIn(join(top, "config"), [".env", "x"])).toEqual([".env"]);
  });
});
