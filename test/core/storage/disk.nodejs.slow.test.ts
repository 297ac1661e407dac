/** NodeDisk on a real file system: durability across kill -9, permissions and errors. */
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import {
  chmodSync,
  chownSync,
  cpSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { must } from "../../../src/lib/assert.ts";
import type { OnDurable } from "../../../src/core/storage/disk.ts";
import { type NodeDisk, openNodeDisk } from "../../../src/core/storage/disk.nodejs.ts";
import { openStorage } from "../../../src/core/storage/open.ts";
import { sized } from "../../support/sized.ts";
import { entries, hardState, text, write } from "./fixtures.ts";

const writer = join(import.meta.dirname, "writer-process.ts");
let root: string;
let path: string;

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "storage-"));
  path = join(root, "data", "n1");
});
afterEach(() => rmSync(root, { recursive: true, force: true }));

const failed = (_error: Error, what: string) => expect.fail(what);
const open = () => openNodeDisk({ path, fail: failed });
const durable = (run: (done: OnDurable) => void) => new Promise<void>((resolve) => run(resolve));

describe("files", () => {
  let disk: NodeDisk;
  beforeEach(async () => {
    disk = await open();
  });
  afterEach(() => disk.close());

  test("operations on one file complete in order, and their data is readable", async () => {
    const ends: string[] = [];
    disk.append("a", [text("one "), text(""), text("two ")], () => ends.push("first"));
    disk.readAt("a", { offset: 4, length: 100 }, (bytes) => {
      ends.push(new TextDecoder().decode(bytes));
    });
    disk.append("a", [text("three")], () => ends.push("second"));
    disk.replaceEnd("a", { offset: 4, bytes: text("end") }, () => ends.push("cut"));
    await durable((done) => disk.append("a", [text("!")], done));
    expect(ends).toEqual(["first", "two ", "second", "cut"]);
    expect(disk.read("a")).toEqual(text("one end!"));
    expect(disk.read("a", { offset: 4, length: 3 })).toEqual(text("end"));
    expect(disk.read("a", { offset: 4, length: 99 })).toEqual(text("end!"));
  });

  test("writeAt overwrites and extends a file, also between appends", async () => {
    disk.append("a", [text("one two")], () => {});
    disk.writeAt("a", { offset: 4, bytes: text("three") }, () => {});
    disk.tryWriteAt("a", { offset: 0, bytes: text("ONE") }, () => {});
    await durable((done) => disk.append("a", [text("!")], done));
    expect(disk.read("a")).toEqual(text("ONE three!"));
  });

  test("writeAt reports its duration", async () => {
    const { promise, resolve } = Promise.withResolvers<number>();
    disk.writeAt("a", { offset: 0, bytes: text("one") }, resolve);
    expect(await promise).toBeGreaterThan(0);
  });

  test("tryAppend reports a full disk asynchronously", async () => {
    path = join(root, "small");
    const small = await openNodeDisk({ path, fail: failed });
    vi.spyOn(small, "space").mockReturnValue({ free: 0, freeOnDisk: 0, total: 1 });
    let hasReturned = false;
    const reported = new Promise((resolve) => {
      small.tryAppend("a", [text("too much")], (isThere) => resolve({ isThere, hasReturned }));
    });
    hasReturned = true;
    expect(await reported).toEqual({ isThere: false, hasReturned: true });
    await small.close();
  });

  test("close waits for operations in flight", async () => {
    path = join(root, "closing");
    const closing = await open();
    const ends: string[] = [];
    closing.append("a", [text("x")], () => ends.push("a"));
    closing.append("a", [text("y")], () => ends.push("a again"));
    closing.append("b", [text("z")], () => ends.push("b"));
    await closing.close();
    expect(ends.toSorted()).toEqual(["a", "a again", "b"]);
  });

  test("thousands of chunks are written at once", async () => {
    const chunks = Array.from({ length: 5000 }, (_, i) => text(`${i} `));
    await durable((done) => disk.append("a", chunks, done));
    expect(disk.read("a")).toEqual(new Uint8Array(Buffer.concat(chunks)));
  });

  test("a file name can be replaced by a rename, removed and reused", async () => {
    await durable((done) => disk.append("old", [text("old")], done));
    await durable((done) => disk.append("new", [text("new")], done));
    await durable((done) => disk.rename("new", "old", done));
    expect(disk.list()).toEqual(["old"]);
    // The append must go to the renamed file, not to the one that it replaced.
    await durable((done) => disk.append("old", [text("er")], done));
    expect(disk.read("old")).toEqual(text("newer"));
    disk.remove("old");
    disk.remove("never there");
    await durable((done) => disk.append("old", [text("other")], done));
    expect(disk.read("old")).toEqual(text("other"));
  });

  test("only the owner can access the directory and its files", async () => {
    await durable((done) => disk.append("a", [text("secret")], done));
    expect(statSync(path).mode & 0o777).toBe(0o700);
    expect(statSync(join(path, "a")).mode & 0o777).toBe(0o600);
    expect(() => disk.read("b")).toThrow(/^cannot read b: ENOENT/);
  });
});

test("a directory that others can read is made private", async () => {
  await (await open()).close();
  chmodSync(path, 0o755);
  await (await open()).close();
  expect(statSync(path).mode & 0o777).toBe(0o700);
});

const isRoot = process.getuid?.() === 0;
test.skipIf(!isRoot)(
  "a directory owned by another user keeps its permissions (needs root)",
  async () => {
    await (await open()).close();
    chownSync(path, 12_345, 0);
    chmodSync(path, 0o770);
    await (await open()).close();
    expect(statSync(path).mode & 0o777).toBe(0o770);
  },
);

test("a path that is not a directory is rejected with a one-line error", async () => {
  writeFileSync(join(root, "data"), "");
  await expect(open()).rejects.toThrow(/^cannot use .*\/data\/n1 as data directory: /);
});

test.skipIf(!canMount())("a read-only directory is rejected with a one-line error", async () => {
  const readOnly = join(root, "read-only");
  execFileSync("mkdir", [readOnly]);
  execFileSync("mount", ["-t", "tmpfs", "-o", "ro,mode=0700", "tmpfs", readOnly]);
  try {
    path = readOnly;
    await expect(open()).rejects.toThrow(
      /^cannot use .* as data directory: the file system is read-only; .* \(EROFS\)$/,
    );
  } finally {
    execFileSync("umount", [readOnly]);
  }
});

test("the latency of each fsync is reported", async () => {
  const latencies: number[] = [];
  const disk = await openNodeDisk({ path, fail: failed, onSync: (ms) => latencies.push(ms) });
  for (let i = 0; i < 3; i++) await durable((done) => disk.append("a", [text("x")], done));
  expect(latencies.length).toBe(3);
  expect(latencies.every((ms) => ms > 0)).toBe(true);
  await disk.close();
});

test("the first error is reported once, and stops all operations", async () => {
  const reported: string[] = [];
  const disk = await openNodeDisk({ path, fail: (_error, what) => reported.push(what) });
  let calls = 0;
  const neverDone = () => calls++;
  // Both are in flight at once, and each would fail on its own.
  disk.rename("missing", "other", neverDone);
  disk.readAt("missing too", { offset: 0, length: 1 }, neverDone);
  disk.append("after", [text("x")], neverDone);
  await expect.poll(() => reported.length).toBe(1);
  disk.append("later", [text("x")], neverDone);
  await new Promise((resolve) => setImmediate(resolve));
  await disk.close();
  expect(reported.length).toBe(1);
  expect(reported[0]).toMatch(/^cannot (rename|read) missing.*ENOENT/);
  expect(calls).toBe(0);
  expect(existsSync(join(path, "later"))).toBe(false);
});

describe("external changes to an open data directory", () => {
  const log = () => join(path, "log");
  const away = () => join(root, "away");
  const replace = (made: string, place: string) => {
    renameSync(place, away());
    cpSync(away(), made, { recursive: true, filter: (name) => !name.endsWith(".sock") });
  };
  const reported: string[] = [];
  let disk: NodeDisk;
  beforeEach(async () => {
    reported.length = 0;
    disk = await openNodeDisk({ path, fail: (_error, what) => reported.push(what) });
    await durable((done) => disk.append("log", [text("kept")], done));
  });
  afterEach(() => disk.close());

  test.each<[string, () => void]>([
    ["the directory is removed", () => rmSync(path, { recursive: true })],
    ["its parent is removed", () => rmSync(join(root, "data"), { recursive: true })],
    ["the directory is moved", () => renameSync(path, away())],
    ["the directory is replaced by a copy", () => replace(path, path)],
    ["the file is removed", () => rmSync(log())],
    ["the file is renamed", () => renameSync(log(), join(path, "other"))],
    ["the file is replaced by a copy", () => replace(log(), log())],
  ])("an append fails after %s", async (_what, change) => {
    change();
    let calls = 0;
    disk.append("log", [text("lost")], () => calls++);
    await expect.poll(() => reported.length + calls).toBe(1);
    expect(reported).toEqual([
      expect.stringMatching(/^cannot append to log: .* while in use: check /),
    ]);
  });

  test("an append to a new file fails after the directory is replaced", async () => {
    replace(path, path);
    let calls = 0;
    disk.append("next", [text("lost")], () => calls++);
    await expect.poll(() => reported.length + calls).toBe(1);
    expect(reported).toEqual([expect.stringContaining(`${path} was replaced while in use`)]);
  });

  test.each<[string, () => void]>([
    ["the directory", () => rmSync(path, { recursive: true })],
    ["the lock file", () => rmSync(join(path, lockIn(path)), { recursive: true })],
  ])("an idle disk detects that %s is gone", async (_what, remove) => {
    remove();
    await expect.poll(() => reported).toHaveLength(1);
    expect(reported[0]).toMatch(/^cannot continue in .*lock-\S+ was removed or moved while in use/);
  });

  test("a directory that is moved away and back keeps working", async () => {
    renameSync(path, away());
    renameSync(away(), path);
    await durable((done) => disk.append("log", [text(" too")], done));
    expect(reported).toEqual([]);
  });
});

function lockIn(directory: string): string {
  return must(
    readdirSync(directory).find((name) => name.startsWith("lock-")),
    "a lock",
  );
}

test("acknowledged writes survive kill -9 at any moment", async () => {
  let acknowledged = 0;
  let openings = 0;
  const rounds = sized(4, 12);
  for (let round = 1; round <= rounds; round++) {
    const child = spawn(process.execPath, [writer, path], { stdio: ["ignore", "pipe", "inherit"] });
    let output = "";
    child.stdout.on("data", (part: Buffer) => {
      output += part.toString();
    });
    await once(child.stdout, "data");
    await new Promise((resolve) => setTimeout(resolve, 10 * round));
    // Even on a slow disk, wait until the log is past its first snapshot.
    if (round === rounds) await expect.poll(() => output).toMatch(/^(?!100$)\d{3,}\n/m);
    child.kill("SIGKILL");
    await once(child, "close");
    const lines = output.split("\n").slice(0, -1);
    openings += lines.filter((line) => line === "open").length;
    acknowledged = Math.max(acknowledged, ...lines.map(Number).filter(Number.isInteger));

    const disk = await open();
    const { saved, wal } = openStorage(disk, { segmentBytesMax: 64 * 1024 });
    expect(saved.hardState.term).toBe(round);
    expect((saved.entries.at(-1) ?? saved.base).index).toBeGreaterThanOrEqual(acknowledged);
    for (const { index, data } of saved.entries) {
      const value = index % 5 === 0 ? 0 : index % 256;
      expect(data.length).toBe((index * 37) % 3000);
      expect(data.every((byte) => byte === value)).toBe(true);
    }
    await durable((done) => wal.write(null, done));
    await disk.close();
  }
  expect(openings).toBe(rounds);
  expect(acknowledged).toBeGreaterThan(100);
});

test("the log is read back after reopening the directory", async () => {
  const disk = await open();
  const first = openStorage(disk, { segmentBytesMax: 4096 });
  for (let index = 1; index <= 50; index++) {
    const hard = index === 1 ? hardState(1, "n1") : null;
    const fields = { hardState: hard, entries: entries(index, index, 1) };
    await durable((done) => first.wal.write(write(fields), done));
  }
  await disk.close();
  const again = await open();
  const { saved } = openStorage(again, { segmentBytesMax: 4096 });
  expect(saved.hardState).toEqual(hardState(1, "n1"));
  expect([...saved.entries]).toEqual(entries(1, 50, 1));
  await again.close();
});

test.skipIf(!canMount())("a full disk stops the writer with a one-line error", async () => {
  const small = join(root, "small");
  execFileSync("mkdir", [small]);
  execFileSync("mount", ["-t", "tmpfs", "-o", "size=256k", "tmpfs", small]);
  try {
    const run = spawnSync(process.execPath, [writer, join(small, "n1")], { encoding: "utf8" });
    expect(run.status).toBe(1);
    expect(run.stderr).toMatch(
      /^cannot append to \S+: the disk is full; free some space, then start again \(ENOSPC\)\n$/,
    );
    const acknowledged = Number(run.stdout.trim().split("\n").at(-1));
    // After growing the disk, all acknowledged entries must be readable.
    execFileSync("mount", ["-o", "remount,size=4m", small]);
    path = join(small, "n1");
    const disk = await open();
    const { saved, wal } = openStorage(disk, { segmentBytesMax: 64 * 1024 });
    expect((saved.entries.at(-1) ?? saved.base).index).toBeGreaterThanOrEqual(acknowledged);
    await durable((done) => wal.write(write({ hardState: hardState(9) }), done));
    await disk.close();
  } finally {
    execFileSync("umount", [small]);
  }
});

function canMount(): boolean {
  const probe = mkdtempSync(join(tmpdir(), "storage-probe-"));
  try {
    const mounted = spawnSync("mount", ["-t", "tmpfs", "-o", "size=64k", "tmpfs", probe]);
    if (mounted.status !== 0) return false;
    execFileSync("umount", [probe]);
    return true;
  } finally {
    rmSync(probe, { recursive: true, force: true });
  }
}

test("a new directory contains only the lock and the first segment", async () => {
  const disk = await open();
  const { wal } = openStorage(disk, { segmentBytesMax: 4096 });
  await durable((done) => wal.write(write({ hardState: hardState(1) }), done));
  const names = readdirSync(path);
  expect(names.length).toBe(2);
  expect(names.filter((name) => name.startsWith("lock-")).length).toBe(1);
  expect(names).toContain("wal-0000000000000001.log");
  expect(readFileSync(join(path, "wal-0000000000000001.log")).length).toBe(512);
  await disk.close();
});
