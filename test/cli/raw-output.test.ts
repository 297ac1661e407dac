/** A script can recover the exact bytes of each key and value from the columns of `-o raw`. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { CliFixture } from "./fixture.ts";

/** Byte strings, in pairs that an inexact format would print alike. They are sorted. */
const TEXTS = ["a\nb", "a\\nb", "\x1b", "\\u001b", "\xff", "\\xff", "\\\xff", "\t", "\\t"].sort();
const KEYS = TEXTS.map((text) => `r/${text}`);
const SHORT_ESCAPES = { n: "\n", t: "\t", r: "\r", b: "\b", f: "\f", "\\": "\\" };

let cli: CliFixture;

beforeAll(async () => {
  cli = await CliFixture.start();
  const lines = TEXTS.map((text) => {
    const key = { key: btoa(`r/${text}`), key_encoding: "base64" };
    return JSON.stringify({ ...key, value: btoa(text), encoding: "base64" });
  });
  await cli.call(["import", "json", "-"], { input: lines.join("\n") });
});
afterAll(() => cli.end());

function unescape(column: string): string {
  return column.replace(/\\(x..|u....|.)/g, (_, code: string) => {
    return SHORT_ESCAPES[code] ?? String.fromCharCode(Number.parseInt(code.slice(1), 16));
  });
}

async function columnOf(args: readonly string[], at: number): Promise<string[]> {
  const { stdout } = await cli.call([...args, "-o", "raw"]);
  const lines = stdout.split("\n").slice(0, -1);
  return lines.map((line) => unescape(line.split("\t")[at] ?? ""));
}

test.for([
  ["list r/", 0, KEYS],
  ["list r/", 1, TEXTS],
  ["export r/", 0, KEYS],
  ["export r/", 1, TEXTS],
  ["history --prefix r/", 3, KEYS],
  ["history --prefix r/", 4, TEXTS],
  ["du r/", 0, KEYS],
  ["undo r/ --to 1 --dry-run", 1, KEYS],
] as const)("%s has exact bytes in column %i", async ([line, at, expected]) => {
  const column = await columnOf(line.split(" "), at);
  expect(column.slice(0, expected.length).sort()).toEqual(expected);
});

test.for(TEXTS)("put --prev prints the previous value %j exactly", async (text) => {
  await cli.call(["put", "p", "-"], { input: Buffer.from(text, "latin1") });
  expect(await columnOf(["put", "p", "v", "--prev"], 1)).toEqual([text]);
});

test("the previews of push and pull print the names of files exactly", async () => {
  const [source, target] = [temporaryFolder(), temporaryFolder()];
  const names = ["a\nb", "a\\nb"];
  for (const name of names) writeFileSync(join(source, name), "v");
  const pushed = await columnOf(["push", source, "f/", "--dry-run"], 1);
  expect(pushed.slice(0, -1)).toEqual(names.map((name) => `f/${name}`));
  await cli.call(["push", source, "f/", "--yes"]);
  const pulled = await columnOf(["pull", "f/", target, "--dry-run"], 1);
  expect(pulled.slice(0, -1).sort()).toEqual(names.map((name) => join(target, name)));
});

test("a comma in an item of a list differs from the separator", async () => {
  const lease = (await cli.call(["lease", "grant", "1h", "-o", "raw"])).stdout.trim();
  for (const key of ["l,m", "n"]) await cli.call(["put", key, "v", "--lease", lease]);
  const { stdout } = await cli.call(["lease", "get", lease, "-o", "raw"]);
  expect(stdout.trimEnd().split("\t")[3].split(",").map(unescape)).toEqual(["l,m", "n"]);
});

test.for(["a\nb", "a\\nb"])("get prints %j without escapes", async (text) => {
  expect((await cli.call(["get", `r/${text}`, "-o", "raw"])).stdout).toBe(text);
});
