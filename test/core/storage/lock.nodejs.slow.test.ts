/** The directory lock, on each platform, with and without the `flock` program. */
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import {
  closeSync,
  cpSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { createLockSocket, flock, lockDirectory } from "../../../src/core/storage/lock.nodejs.ts";
import { hasFlock } from "../../support/platform.ts";

const PLATFORM = process.platform;
const IN_USE = `is in use by process ${process.pid}`;
let root: string;
let path: string;

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "lock-"));
  path = join(root, "data");
  mkdirSync(path);
});
afterEach(() => {
  vi.unstubAllEnvs();
  Object.defineProperty(process, "platform", { value: PLATFORM });
  rmSync(root, { recursive: true });
});

const hideFlock = () => vi.stubEnv("PATH", root);
const entries = () => readdirSync(path).filter((name) => name.startsWith("lock-"));

async function hold(directory = path) {
  const lock = await lockDirectory(directory);
  onTestFinished(() => lock.unlock());
  return lock;
}

/** The arguments of a process that locks the directory, on the platform that this one imitates. */
function writerArgs(): string[] {
  const imitate = `Object.defineProperty(process, "platform", { value: "${process.platform}" })`;
  const writer = join(import.meta.dirname, "writer-process.ts");
  return ["--import", `data:text/javascript,${imitate}`, writer, path];
}

describe.each([
  { platform: "linux", kind: "flock", length: 100 },
  { platform: "linux", kind: "a socket", length: 100 },
  { platform: "darwin", kind: "a socket", length: 100 },
  { platform: "darwin", kind: "a socket", length: 1 },
])("on $platform, with $kind and a name of $length characters", ({ platform, kind, length }) => {
  beforeEach(({ skip }) => {
    if (kind === "flock") skip(!hasFlock, "flock is missing");
    else hideFlock();
    Object.defineProperty(process, "platform", { value: platform });
    path = join(root, "é".repeat(length));
    mkdirSync(path);
    vi.stubEnv("TMPDIR", path);
  });

  test("a second process is refused, and unlocking leaves nothing behind", async () => {
    const lock = await lockDirectory(path);
    const second = spawnSync(process.execPath, writerArgs(), { encoding: "utf8", timeout: 60_000 });
    expect([second.status, second.stderr]).toEqual([1, `${path} ${IN_USE}\n`]);
    expect(lock.lost()).toBeNull();
    await lock.unlock();
    expect(readdirSync(path)).toEqual([]);
    await hold();
  });

  test("an entry that its own process has removed does not count as lost", async () => {
    const lock = await hold();
    lock.removeEntry();
    expect({ entries: entries(), lost: lock.lost() }).toEqual({ entries: [], lost: null });
  });

  test("at most one of many concurrent attempts succeeds", async () => {
    const results = await Promise.allSettled(Array.from({ length: 8 }, () => lockDirectory(path)));
    const locks = results.flatMap((each) => (each.status === "fulfilled" ? [each.value] : []));
    expect(locks.length).toBeLessThanOrEqual(1);
    for (const lock of locks) await lock.unlock();
    await hold();
  });

  test("a paused process keeps the lock, and a killed one loses it", async () => {
    const child = spawn(process.execPath, writerArgs(), { stdio: ["ignore", "pipe", "inherit"] });
    onTestFinished(() => void child.kill("SIGKILL"));
    await once(child.stdout, "data");
    child.kill("SIGSTOP");
    await expect(hold()).rejects.toThrow(`is in use by process ${child.pid}`);
    child.kill("SIGKILL");
    await once(child, "exit");
    await hold();
    expect(entries()).toEqual([expect.stringContaining(`lock-${process.pid}-`)]);
  });

  test("a holder that has only a socket is respected", async () => {
    const socket = await createLockSocket(path);
    await expect(hold()).rejects.toThrow(IN_USE);
    socket.remove();
    await hold();
  });
});

describe.skipIf(!hasFlock)("with the flock program", () => {
  test("the directory has no special files, and its copy is not locked", async () => {
    await hold();
    const found = readdirSync(path, { recursive: true, withFileTypes: true });
    expect(found.map((entry) => entry.isDirectory())).toEqual([true]);
    for (const name of ["a", "b"]) cpSync(path, join(root, name), { recursive: true });
    await hold(join(root, "a"));
    hideFlock();
    await hold(join(root, "b"));
  });

  test("the lock is on the directory itself, where earlier releases look for it", async () => {
    await hold();
    const directory = openSync(path, "r");
    expect(flock(directory)).toBe("busy");
    closeSync(directory);
  });

  test("the lock holds after its entry is removed", async () => {
    await hold();
    rmSync(join(path, entries()[0]), { recursive: true });
    await expect(hold()).rejects.toThrow("is in use by another process");
  });

  test("a process without the program is refused, and names the entry", async () => {
    const lock = await hold();
    hideFlock();
    const advice = `install the flock program, or remove ${entries()[0]} `;
    await expect(hold()).rejects.toThrow(advice);
    expect(lock.lost()).toBeNull();
  });
});

test.each([
  ["fails", "echo 'No locks available' >&2; exit 1"],
  ["has no lasting effect", "exit 0"],
])("a socket is used if flock %s", async (_what, script) => {
  writeFileSync(join(root, "flock"), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  vi.stubEnv("PATH", root);
  await hold();
  expect(entries()).toEqual([expect.stringMatching(/\.sock$/)]);
  await expect(hold()).rejects.toThrow(IN_USE);
});
