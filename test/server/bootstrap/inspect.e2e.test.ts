/** `quorate inspect` on intact, in-use, damaged and invalid directories. */
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { crc32c } from "../../../src/lib/crc32c.ts";
import { openNodeDisk } from "../../../src/core/storage/disk.nodejs.ts";
import { parseJsonLines, quorate } from "../../cli/run.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { filesIn } from "./data-dirs.ts";

const GOLDEN = join(import.meta.dirname, "../../golden/v0.1/n4");
const LOG = "wal-0000000000000001.log";
const SNAPSHOT = "snapshot-0000000000000031-1.snap";

/** A copy of a data directory that version 0.1 has written. */
function dataDirectory(): string {
  const folder = temporaryFolder();
  cpSync(GOLDEN, folder, { recursive: true });
  return folder;
}

/** Changes one byte of the file. */
function damage(file: string, offset: number): void {
  const bytes = readFileSync(file);
  bytes.writeUInt8(bytes.readUInt8(offset) ^ 1, offset);
  writeFileSync(file, bytes);
}

test("terminal output shows the node, members, snapshots and last entries", async () => {
  const { code, stdout } = await quorate(["inspect", GOLDEN, "--to", "33"], { terminal: true });
  expect(code).toBe(0);
  const lines = stdout.split("\n").map((line) => line.split(/ {2,}/));
  expect(lines.slice(0, 8)).toEqual([
    ["NODE", "CLUSTER", "INCARNATION", "RECOVERING"],
    ["n4", "250e633ebf177ba7", "04918fa99df15ddebe0d70e7", "no"],
    ["MEMBER", "ROLE", "PEER_URL", "SINCE"],
    ["n1", "voter", "http://127.0.0.1:11902", "0"],
    ["n3", "voter", "http://127.0.0.1:11906", "0"],
    ["n4", "voter", "http://127.0.0.1:11908", "26"],
    ["SNAPSHOT", "INDEX", "TERM", "REVISION", "COMPACT_REVISION", "BYTES"],
    [SNAPSHOT, "31", "1", "22", "3", "34428"],
  ]);
  expect(lines.at(8)).toEqual(["INDEX", "TERM", "KIND", "CONTENT"]);
  expect(lines.slice(9).map(([index]) => index)).toEqual([
    ...Array.from({ length: 20 }, (_, at) => String(at + 14)),
    "",
  ]);
  expect(lines.at(-3)).toEqual(["32", "1", "command", "put key=color value=violet"]);
});

test("piped output has one JSON line per item, even while the directory is locked", async () => {
  const folder = dataDirectory();
  const before = filesIn(folder);
  const disk = await openNodeDisk({ path: folder, fail: () => {} });
  const printed = parseJsonLines(await quorate(["inspect", folder, "--from", "44"]));
  expect(printed.map(({ type }) => type)).toEqual([
    "node",
    "member",
    "member",
    "member",
    "snapshot",
    "entry",
  ]);
  expect(printed.at(-1)).toMatchObject({
    index: 44,
    term: 1,
    kind: "command",
    content: { type: "put", key: "last", value: "of all" },
  });
  await disk.close();
  expect(filesIn(folder)).toEqual(before);
});

test("damaged files are reported, and the intact data is still shown", async () => {
  const folder = dataDirectory();
  damage(join(folder, SNAPSHOT), 20_000);
  damage(join(folder, LOG), readFileSync(join(folder, LOG)).length - 3_000);
  damage(join(folder, "identity.json"), 30);
  const { code, stdout } = await quorate(["inspect", folder]);
  expect(code).toBe(1);
  const printed = stdout.trim().split("\n");
  const found = printed.map((line) => JSON.parse(line) as Record<string, unknown>);
  const problems = found.filter(({ type }) => type === "problem").map(({ problem }) => problem);
  expect(problems).toEqual([
    "identity.json is damaged",
    expect.stringMatching(/^snapshot-\d+-1\.snap: the checksum of chunk \d is wrong$/),
    expect.stringMatching(/^wal-\d+\.log, byte \d+: /),
  ]);
  expect(found.filter(({ type }) => type === "entry").length).toBe(20);
});

test.each<[string, (folder: string) => void, RegExp]>([
  ["does not exist", (folder) => rmSync(folder, { recursive: true }), /\S+ does not exist$/],
  ["is empty", emptied, /\S+ is not a node's data directory$/],
  ["is a file", fileInstead, /\S+ is a file, not a data directory$/],
  ["is from a newer version", ofNewerVersion, /"mood" is from a newer version of Quorate: upgrade/],
])("a directory that %s is refused with a one-line error", async (_what, change, text) => {
  const folder = dataDirectory();
  change(folder);
  const { code, stdout, stderr } = await quorate(["inspect", folder]);
  expect({ code, stdout }).toEqual({ code: 3, stdout: "" });
  expect(stderr.trimEnd()).toMatch(text);
  expect(stderr).toMatch(/^quorate: [^\n]+\n$/);
});

function emptied(folder: string): void {
  for (const name of readdirSync(folder)) rmSync(join(folder, name));
}

function fileInstead(folder: string): void {
  rmSync(folder, { recursive: true });
  writeFileSync(folder, "");
}

function ofNewerVersion(folder: string): void {
  const file = join(folder, "identity.json");
  const { checksum: _old, ...fields } = JSON.parse(readFileSync(file, "utf8")) as object & {
    checksum: number;
  };
  const value = { ...fields, mood: "good" };
  const checksum = crc32c(Buffer.from(JSON.stringify(value)));
  writeFileSync(file, JSON.stringify({ ...value, checksum }));
}
