/** The globs of `--exclude` mean what they mean to Git, and never less than in release 0.10.0. */
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { Minimatch } from "minimatch";
import { describe, expect, test } from "vitest";
import { textToByteString } from "../../../src/lib/buffer.nodejs.ts";
import { exclusionsOf } from "../../../src/cli/folders/exclusions.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { writeFiles } from "./files.ts";

const LEAVES = [
  ".env",
  ".env.local",
  "README.md",
  "a.log",
  "b1.log",
  "site.conf~",
  "build",
  "copy (1).txt",
  "secrets/key",
  "secrets/old/key",
  "secrets.d/key",
  "my secrets/key",
  "node_modules/x/index.js",
  ".cache/x",
  "logs.log/x",
];
const FILES = ["", "shop/", "shop/eu/", "docs/build/", ".hidden/"].flatMap((folder) =>
  LEAVES.map((leaf) => folder + leaf),
);

const EVERYDAY_GLOBS = [
  ["secrets", "secrets/", "/secrets", "/secrets/", "secrets*/", "my secrets/", "build", "build/"],
  ["node_modules/", ".cache/", ".*/", "*/", "*.log/", "[sn]*/", "e?/", "old/"],
  ["shop/secrets", "shop/secrets/", "/shop/eu/", "eu/secrets/", "*/secrets/", "shop/*/"],
  ["**/secrets", "**/secrets/", "**/secrets/**", "secrets/**", "secrets/*", "shop/**/key"],
  ["*", "**", "**/", "*.md", "/*.md", "**/*.md", "shop/*.md", "*~", ".*", ".env", ".env*"],
  ["?.log", "[ab]*.log", "[!a]*.log", "b[0-9].log", "copy (1).txt", "*\\(1\\)*", "readme.md"],
].flat();
/** Git has no braces and no extended globs, and does not accept `./`. */
const OTHER_GLOBS = [
  ["./secrets/", "./secrets", "//secrets/", "secrets//", "/", "./", "../", "!secrets/", "#a/"],
  ["{secrets,build}/", "{secrets/,*.md}", "{/secrets,eu}/", "{shop/eu,old}/", "\\{a,b\\}/"],
  ["*(1)*", "!(shop)/", "@(secrets|old)/", "+(s|e|c|r|t)/"],
].flat();

async function excludedBy(...globs: string[]): Promise<string[]> {
  return FILES.filter(await exclusionsOf(globs, () => {}));
}

/** The rule of release 0.10.0, in which any slash anchors a glob. */
function wasExcluded(glob: string, name: string): boolean {
  const options = { dot: true, nonegate: true, nocomment: true };
  const pattern = new Minimatch(glob.replace(/^\.?\/+/, ""), options);
  const segments = name.split("/");
  return segments.some((segment, at) => {
    const path = segments.slice(0, at + 1).join("/") + (at < segments.length - 1 ? "/" : "");
    return pattern.match(glob.includes("/") ? path : segment);
  });
}

describe.runIf(spawnSync("git", ["--version"]).status === 0)("git check-ignore", () => {
  // The settings of the user, or of a hook that runs the tests, must not apply.
  const env = { PATH: process.env["PATH"], GIT_CONFIG_NOSYSTEM: "1" };

  test("ignores the same files for everyday globs", async () => {
    const cwd = join(temporaryFolder(), "repository");
    writeFiles(cwd, Object.fromEntries(FILES.map((name) => [name, ""])));
    expect(spawnSync("git", ["init"], { cwd, env }).status).toBe(0);
    const args = ["-c", "core.ignoreCase=false", "check-ignore", "--stdin", "-z"];
    for (const glob of EVERYDAY_GLOBS) {
      writeFiles(cwd, { ".gitignore": glob });
      const { stdout } = spawnSync("git", args, { cwd, env, input: FILES.join("\0") });
      const ignored = String(stdout).split("\0").slice(0, -1);
      expect.soft(await excludedBy(glob), glob).toEqual(ignored);
    }
  });
});

test("no glob excludes less than in release 0.10.0", async () => {
  for (const glob of [...EVERYDAY_GLOBS, ...OTHER_GLOBS]) {
    const earlier = FILES.filter((name) => wasExcluded(glob, name));
    expect(await excludedBy(glob), glob).toEqual(expect.arrayContaining(earlier));
  }
});

test.for([
  ["./secrets/", ["/secrets/"]],
  ["secrets//", ["secrets/"]],
  ["{secrets,build}/", ["secrets/", "build/"]],
  ["{secrets/,old/}", ["secrets/", "old/"]],
  ["{shop/secrets,old}/", ["shop/secrets/", "old/"]],
  ["@(secrets|old)/", ["secrets/", "old/"]],
  ["*(1)*", ["*"]],
  ["./", []],
] as const)("%s excludes the same as %j", async ([glob, others]) => {
  expect(await excludedBy(glob)).toEqual(await excludedBy(...others));
});

async function warningsOf(globs: string[], names: string[]): Promise<string[]> {
  const warnings: string[] = [];
  const isExcluded = await exclusionsOf(globs, (text) => warnings.push(text));
  for (const name of names) expect(isExcluded(textToByteString(name))).toBe(true);
  return warnings;
}

test("each nested folder that a final slash leaves out is named once", async () => {
  const names = ["keys/a", "é/keys/", "é/keys/a", "é/keys/keys/a", "b/c/keys/a"];
  expect(await warningsOf(["keys/"], names)).toEqual([
    "--exclude keys/ also leaves out é/keys/; begin the glob with a slash to prevent that",
    "--exclude keys/ also leaves out b/c/keys/; begin the glob with a slash to prevent that",
  ]);
});

test("a folder that another glob excludes is not named", async () => {
  for (const other of ["keys", "**/keys/", "a", "/a/"]) {
    expect(await warningsOf(["keys/", other], ["a/keys/x"])).toEqual([]);
  }
});

test("at most ten folders are named", async () => {
  const names = Array.from({ length: 1_000 }, (_, at) => `${at}/keys/a`);
  expect(await warningsOf(["keys/"], names.slice(0, 10))).toHaveLength(10);
  const warnings = await warningsOf(["keys/"], names);
  expect(warnings.slice(10)).toEqual(["--exclude leaves out more nested folders than these 10"]);
});
