/** Backups in a folder that several nodes use at once. */
import {
  chmodSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { open } from "node:fs/promises";
import { join } from "node:path";
import { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { expect, onTestFinished, test, vi } from "vitest";
import { FolderTarget } from "../../src/backup/targets/folder-target.ts";
import { backupName } from "../../src/backup/targets/target.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";

test("concurrent backups with the same name do not corrupt each other", async () => {
  const folder = temporaryFolder();
  const name = backupName("abcd", 0);
  const { signal } = new AbortController();
  const target = new FolderTarget(folder);
  const halfWritten = Promise.withResolvers<void>();
  const goOn = Promise.withResolvers<void>();
  async function* slowly() {
    yield "the first half, ";
    halfWritten.resolve();
    await goOn.promise;
    yield "and the second";
  }
  const end = Promise.withResolvers<void>();
  async function* soon() {
    yield "all ";
    await end.promise;
    yield "of it";
  }
  const first = target.write(name, Readable.from(soon()), signal);
  await expect.poll(() => readdirSync(folder).length).toBe(1);
  const second = target.write(name, Readable.from(slowly()), signal);
  await halfWritten.promise;
  end.resolve();
  await first;
  expect(readFileSync(join(folder, name), "utf8")).toBe("all of it");
  goOn.resolve();
  await second;
  expect(readFileSync(join(folder, name), "utf8")).toBe("the first half, and the second");
});

test("a crashed node's unfinished backup file is removed", async () => {
  const folder = temporaryFolder();
  const left = join(folder, `${backupName("abcd", 0)}-1.tmp`);
  writeFileSync(left, "half");
  utimesSync(left, 0, 0);
  const name = backupName("abcd", 1_000);
  await new FolderTarget(folder).write(name, Readable.from(["all"]), new AbortController().signal);
  expect(readdirSync(folder)).toEqual([name]);
});

test("a write works where folders cannot be synced, but fails if the sync fails", async () => {
  const folder = temporaryFolder();
  const handle = await open(folder);
  await handle.close();
  const sync = vi.spyOn(Object.getPrototypeOf(handle), "sync");
  onTestFinished(() => sync.mockRestore());
  const target = new FolderTarget(folder);
  const writeWith = (code: string) => {
    sync.mockRejectedValue(Object.assign(new Error(code), { code }));
    return target.write("archive/part", Readable.from(["all"]), new AbortController().signal);
  };
  await writeWith("EINVAL");
  expect(await text(await target.read("archive/part"))).toBe("all");
  await expect(writeWith("EIO")).rejects.toThrow("EIO");
});

test("a listing skips a backup that another node removes concurrently", async () => {
  const folder = temporaryFolder();
  // A dangling link is listed by `readdir`, but `stat` fails on it.
  symlinkSync("gone", join(folder, backupName("abcd", 0)));
  expect(await new FolderTarget(folder).list()).toEqual([]);
});

test("a running backup is kept, even if the file server's clock is behind", async () => {
  const folder = temporaryFolder();
  const running = `${backupName("abcd", 0)}-1.tmp`;
  writeFileSync(join(folder, running), "half");
  const now = vi.spyOn(Date, "now").mockReturnValue(Date.now() + 15 * 60_000);
  onTestFinished(() => now.mockRestore());
  const name = backupName("abcd", 1_000);
  await new FolderTarget(folder).write(name, Readable.from(["all"]), new AbortController().signal);
  expect(readdirSync(folder)).toContain(running);
});

test.for([
  [0o755, 0o600],
  [0o2770, 0o640],
  [0o777, 0o640],
])(
  "files are shared with the group only if it may write the folder (%#)",
  async ([given, mode]) => {
    const folder = temporaryFolder();
    chmodSync(folder, given);
    const { signal } = new AbortController();
    await new FolderTarget(folder).write("archive/part", Readable.from(["all"]), signal);
    const modeOf = (name: string) => statSync(join(folder, name)).mode & 0o7777;
    expect(modeOf("archive/part")).toBe(mode);
    if (mode === 0o640) expect(modeOf("archive")).toBe(given);
  },
);
