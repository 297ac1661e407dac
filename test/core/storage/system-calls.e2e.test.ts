/**
 * NodeDisk at the system call level: which calls precede an acknowledgement, and what happens when
 * one fails. Needs Linux, and strace for one test.
 */
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { closeSync, constants, mkdtempSync, openSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { openNodeDisk } from "../../../src/core/storage/disk.nodejs.ts";
import { text } from "./fixtures.ts";

const writer = join(import.meta.dirname, "writer-process.ts");
const canTrace = spawnSync("strace", ["-qq", "-e", "trace=none", "true"]).status === 0;
const CALLS = "openat,write,writev,pwrite64,pwritev,ftruncate,fdatasync,fsync,rename,unlink";

let folder: string;
let data: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), "quorate-calls-"));
  data = join(folder, "data");
});

afterEach(() => rmSync(folder, { recursive: true, force: true }));

test("a failed fsync is reported, and no later write is acknowledged", async () => {
  const reported: string[] = [];
  const disk = await openNodeDisk({ path: data, fail: (_error, what) => reported.push(what) });
  // A FIFO accepts writes, but fsync on it fails.
  execFileSync("mkfifo", [join(data, "pipe")]);
  const reader = openSync(join(data, "pipe"), constants.O_RDWR | constants.O_NONBLOCK);
  let calls = 0;
  disk.append("pipe", [text("x")], () => calls++);
  await expect.poll(() => reported.length + calls).toBeGreaterThan(0);
  disk.append("later", [text("x")], () => calls++);
  await disk.close();
  closeSync(reader);
  expect(calls).toBe(0);
  expect(reported).toEqual([expect.stringMatching(/^cannot append to pipe: /)]);
});

test("a failed write at an offset is reported, and no later write is acknowledged", async () => {
  const reported: string[] = [];
  const disk = await openNodeDisk({ path: data, fail: (_error, what) => reported.push(what) });
  // A FIFO has no offsets.
  execFileSync("mkfifo", [join(data, "pipe")]);
  const reader = openSync(join(data, "pipe"), constants.O_RDWR | constants.O_NONBLOCK);
  let calls = 0;
  disk.tryWriteAt("pipe", { offset: 0, bytes: text("x") }, () => calls++);
  await expect.poll(() => reported.length + calls).toBeGreaterThan(0);
  disk.writeAt("later", { offset: 0, bytes: text("x") }, () => calls++);
  await disk.close();
  closeSync(reader);
  expect(calls).toBe(0);
  expect(reported).toEqual([expect.stringMatching(/^cannot append to pipe: /)]);
});

/** One finished system call on a data file, or on the directory. */
interface Call {
  readonly name: string;
  /** The file name, `.` for the directory, `stdout`, or a label for any other target. */
  readonly file: string;
  readonly creates: boolean;
  /** It opens the file with O_DSYNC, so that each write syncs its own bytes. */
  readonly opensSynced: boolean;
}

/** The calls in the order in which they ended. */
function callsIn(trace: string): readonly Call[] {
  const begun = new Map<string, string>();
  return trace.split("\n").flatMap((line) => {
    const [, thread = "", rest = ""] = /^(\d+)\s+(.*)$/.exec(line) ?? [];
    const unfinished = /^(.*) <unfinished \.\.\.>$/.exec(rest)?.[1];
    if (unfinished !== undefined) begun.set(thread, unfinished);
    const resumed = /^<\.\.\. \w+ resumed>(.*)$/.exec(rest)?.[1];
    const whole = resumed === undefined ? rest : (begun.get(thread) ?? "") + resumed;
    const [, name, args, result] = /^(\w+)\((.*)\)\s+= (\d+)/.exec(whole) ?? [];
    if (unfinished !== undefined || name === undefined || args === undefined) return [];
    const path = name === "openat" ? whole : args;
    const file = fileOf(name, path);
    const creates = /O_CREAT/.test(args) && result !== undefined;
    return [{ name, file, creates, opensSynced: /O_DSYNC/.test(args) }];
  });
}

function fileOf(name: string, args: string): string {
  if (args.startsWith("1<")) return "stdout";
  // An open file as strace shows it, or the last path among the arguments.
  const path = /^\d+<([^>]*)>/.exec(args)?.[1] ?? [...args.matchAll(/"([^"]*)"/g)].at(-1)?.[1];
  if (path === data) return ".";
  return path?.startsWith(data) ? basename(path) : `${name} elsewhere`;
}

test.skipIf(!canTrace)(
  "file data and directory entries are synced before each acknowledgement",
  async () => {
    const trace = join(folder, "trace");
    const args = ["-f", "-y", "-s", "256", "-e", `trace=${CALLS}`, "-o", trace];
    const child = spawn("strace", [...args, process.execPath, writer, data], {
      stdio: ["ignore", "pipe", "inherit"],
      detached: true,
    });
    const ended = once(child, "close");
    let output = "";
    child.stdout.on("data", (part: Buffer) => {
      output += part.toString();
    });
    await expect.poll(() => /^400$/m.test(output)).toBe(true);
    process.kill(-(child.pid ?? 0), "SIGKILL");
    await ended;
    check(callsIn(readFileSync(trace, "utf8")));
  },
);

/** Replays the calls, tracking which data and directory entries are unsynced. */
function check(calls: readonly Call[]): void {
  const written = new Set<string>();
  const named = new Set<string>();
  const synced = new Set<string>();
  const seen = { acknowledgements: 0, renames: 0, removals: 0, segments: 0, syncedWrites: 0 };
  const logFiles = (names: ReadonlySet<string>) => [...names].filter((it) => it.startsWith("wal-"));
  for (const { name, file, creates, opensSynced } of calls) {
    if (file === "stdout") {
      expect(logFiles(written)).toEqual([]);
      expect(logFiles(named)).toEqual([]);
      // Four writers share a batch at most.
      expect(seen.acknowledgements).toBeLessThanOrEqual(4 * seen.syncedWrites);
      seen.acknowledgements++;
    } else if (name === "openat") {
      if (creates && !file.endsWith("elsewhere")) named.add(file);
      if (creates && file.startsWith("wal-")) seen.segments++;
      if (opensSynced) synced.add(file);
      else synced.delete(file);
    } else if (name === "fdatasync") {
      expect(synced, "a log write needs one system call").not.toContain(file);
      written.delete(file);
    } else if (name.startsWith("pwrite") && synced.has(file)) seen.syncedWrites++;
    else if (name === "fsync" && file === ".") named.clear();
    else if (name === "rename") {
      expect([...written]).not.toContain(file);
      named.add(file);
      seen.renames++;
    } else if (name === "unlink" && file.startsWith("wal-")) {
      // The snapshots that replace the segment must already be durable.
      expect([...named].filter((it) => it.endsWith(".snap"))).toEqual([]);
      seen.removals++;
    } else if (!file.endsWith("elsewhere")) written.add(file);
  }
  expect(seen.acknowledgements).toBeGreaterThan(100);
  for (const count of [seen.renames, seen.removals, seen.segments]) {
    expect(count).toBeGreaterThan(1);
  }
}
