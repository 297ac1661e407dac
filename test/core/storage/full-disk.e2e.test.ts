/** NodeDisk on a real file system that is full (docs/DESIGN-NOTES.md#full-disks). */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { type OnDurable, RESERVE_FILE } from "../../../src/core/storage/disk.ts";
import { type NodeDisk, openNodeDisk } from "../../../src/core/storage/disk.nodejs.ts";
import { eventually } from "../../support/until.ts";
import { temporaryDirectory } from "../../support/cluster.ts";
import { canMount, SmallDisk } from "../../support/small-disk.ts";

const KIB = 1024;
const RESERVE_BYTES = 64 * KIB;
const bytes = (length: number) => new Uint8Array(length).fill(7);
const durable = (run: (done: OnDurable) => void) => new Promise<void>((resolve) => run(resolve));

describe.skipIf(!canMount())("a full 1 MiB disk (needs root)", () => {
  let folder: string;
  let small: SmallDisk;
  let disk: NodeDisk;
  const waiting: string[] = [];
  beforeEach(async () => {
    folder = temporaryDirectory();
    small = new SmallDisk(join(folder, "data"), 1);
    disk = await openNodeDisk({
      path: join(folder, "data"),
      fail: (_error, what) => expect.fail(what),
      onFull: (what) => waiting.push(what),
    });
    await durable((done) => disk.append("reserve.tmp", [bytes(RESERVE_BYTES)], done));
    // The rename closes the file. Removing an open file would not free its space.
    await durable((done) => disk.rename("reserve.tmp", RESERVE_FILE, done));
    small.fill();
  });
  afterEach(async () => {
    await disk.close();
    small[Symbol.dispose]();
    rmSync(folder, { recursive: true });
    waiting.splice(0);
  });

  const writers = {
    append: (_offset, length, done) => disk.append("log", [bytes(length)], done),
    writeAt: (offset, length, done) => disk.writeAt("log", { offset, bytes: bytes(length) }, done),
  };

  test.each(Object.keys(writers))(
    "%s frees the reserve file, and then waits for space",
    async (how) => {
      await durable((done) => writers[how](0, 40 * KIB, done));
      expect(disk.list()).not.toContain(RESERVE_FILE);
      let isDone = false;
      writers[how](40 * KIB, 200 * KIB, () => {
        isDone = true;
      });
      await eventually(() => expect(waiting.length).toBeGreaterThan(0));
      expect(isDone).toBe(false);
      expect(waiting[0]).toMatch(
        /^cannot append to log until there is space on the disk: free some/,
      );
      small.clear();
      await eventually(() => expect(isDone).toBe(true));
      expect(disk.read("log")).toEqual(bytes(240 * KIB));
    },
  );

  test("tryAppend fails without freeing the reserve file", async () => {
    const isWritten = await new Promise((resolve) => {
      disk.tryAppend("snapshot", [bytes(40 * KIB)], resolve);
    });
    expect(isWritten).toBe(false);
    expect(disk.list()).toContain(RESERVE_FILE);
  });
});
