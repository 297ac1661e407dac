/** What `recover` keeps of a damaged log, also when it is interrupted or the disk is full. */
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { readIdentity, writeIdentity } from "../../../src/core/driver/identity.ts";
import { decodeCommand } from "../../../src/core/kv/commands/command.ts";
import { type Entry, makeEntry } from "../../../src/core/raft/entry.ts";
import { asIndex, asTerm, type NodeId } from "../../../src/core/raft/types.ts";
import { ReadOnlyNodeDisk } from "../../../src/core/storage/disk.nodejs.ts";
import { openStorage } from "../../../src/core/storage/open.ts";
import { segmentName, setAsideDamagedFiles } from "../../../src/core/storage/segment.ts";
import { DamageError } from "../../../src/core/storage/storage-error.ts";
import { EMPTY_WRITE } from "../../../src/core/storage/wal.ts";
import { durableFiles } from "../../../src/server/bootstrap/directory/durable-files.ts";
import { waitUntilDurable, withLockedDisk } from "../../../src/server/bootstrap/offline-disk.ts";
import { type Loss, recover, type RecoverOptions } from "../../../src/server/offline/recover.ts";
import { restore } from "../../../src/server/offline/restore.ts";
import { canMount, SmallDisk } from "../../support/small-disk.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { backupIn, contentsOf, filesIn } from "../bootstrap/data-dirs.ts";
import { prepare } from "../bootstrap/member-dirs.ts";

const name = "n1" as NodeId;
let dataDir: string;
/** The entry that the restore has written. */
let first: Entry;

beforeEach(async () => {
  const folder = temporaryFolder();
  dataDir = join(folder, name);
  const config = { name, dataDir, peerUrl: "http://127.0.0.1:5001", initialCluster: null };
  await restore((await backupIn(folder)).file, config);
  first = (await contentsOf(dataDir)).saved.entries[0] as Entry;
});

/** Writes a new segment with a batch for each entry. `after` and `term` count from `first`. */
function append(...batches: readonly (readonly [after: number, term: number])[]): Promise<void> {
  return withLockedDisk(dataDir, async (disk) => {
    const { wal } = openStorage(disk, { segmentBytesMax: 1e6 });
    for (const [after, term] of batches) {
      const position = { index: asIndex(first.index + after), term: asTerm(first.term + term) };
      const entries = [makeEntry({ ...first, ...position, data: Uint8Array.of(1, 200) })];
      await waitUntilDurable((done) => wal.write({ ...EMPTY_WRITE, entries }, done));
    }
  });
}

function edit(file: string, change: (bytes: Buffer) => Buffer): Buffer {
  const bytes = change(readFileSync(join(dataDir, file)));
  writeFileSync(join(dataDir, file), bytes);
  return bytes;
}

const eraseThirdBatch = (bytes: Buffer): Buffer => bytes.fill(0, 1024, 1536);
const fiveEntries = () => append([1, 0], [2, 0], [3, 0], [4, 0], [5, 0]);

/** Recovers, and returns the reported loss, with indexes that count from `first`. */
async function lossOf(options: RecoverOptions = {}) {
  const losses: Loss[] = [];
  const onLoss = (loss: Loss) => losses.push({ ...loss, entries: [...loss.entries] });
  await recover({ name, dataDir }, { ...options, onLoss });
  return losses.map(({ lastKept, reached, entries }) => ({
    kept: lastKept - first.index,
    reached: reached - first.index,
    readable: entries.map(({ index }) => index - first.index),
  }))[0];
}

test.each([
  ["an erased batch", eraseThirdBatch, { kept: 2, reached: 5, readable: [4, 5] }],
  ["a cut sector", (bytes) => bytes.subarray(0, 1100), { kept: 2, reached: 2, readable: [] }],
  ["garbage at the end", (bytes) => Buffer.concat([bytes, Buffer.from("x")]), { kept: 5 }],
] as [string, (bytes: Buffer) => Buffer, { kept: number }][])(
  "recover keeps the entries before %s, and the original",
  async (_what, change, loss) => {
    await fiveEntries();
    const { entries } = (await contentsOf(dataDir)).saved;
    const original = edit(segmentName(2), change);
    expect(await lossOf()).toMatchObject(loss);
    const { saved, notes } = await contentsOf(dataDir);
    expect(saved.entries.slice(0, -3)).toEqual(entries.slice(0, loss.kept + 1));
    expect(notes).toEqual([]);
    expect(readFileSync(join(dataDir, `${segmentName(2)}.damaged`))).toEqual(original);
  },
);

test("an entry after the damage never continues one that the lost batch had replaced", async () => {
  await append([1, 0], [2, 0], [2, 1], [3, 1]);
  edit(segmentName(2), eraseThirdBatch);
  expect(await lossOf()).toEqual({ kept: 2, reached: 3, readable: [3] });
});

test("--before-entry drops more, and the report includes that", async () => {
  await fiveEntries();
  edit(segmentName(2), eraseThirdBatch);
  const loss = await lossOf({ beforeEntry: first.index + 2 });
  expect(loss).toEqual({ kept: 1, reached: 5, readable: [2, 4, 5] });
});

test("recover reads an intact log into memory only once", async () => {
  await fiveEntries();
  const read = vi.spyOn(ReadOnlyNodeDisk.prototype, "read");
  onTestFinished(() => read.mockRestore());
  await lossOf();
  expect(read.mock.calls.filter(([file, range]) => file === segmentName(2) && !range)).toHaveLength(
    1,
  );
});

test("--force-new-cluster, which reports no loss, refuses damage", async () => {
  await fiveEntries();
  edit(segmentName(2), eraseThirdBatch);
  const before = filesIn(dataDir);
  await expect(recover({ name, dataDir, forcesNewCluster: true })).rejects.toThrow(DamageError);
  expect(filesIn(dataDir)).toEqual(before);
});

test("without its only snapshot, a node keeps nothing, and that is reported", async () => {
  const snapshot = readdirSync(dataDir).find((file) => file.endsWith(".snap")) as string;
  const original = edit(snapshot, (bytes) => bytes.fill(7, 1000, 1001));
  expect(await lossOf()).toEqual({ kept: 0 - first.index, reached: 0, readable: [0] });
  expect((await contentsOf(dataDir)).saved).toMatchObject({ snapshot: null, base: { index: 0 } });
  expect(readFileSync(join(dataDir, `${snapshot}.damaged`)).equals(original)).toBe(true);
});

test.each(["the dropped entries", "the origin"])(
  "with a clock that went back, %s keep revisions from being reused",
  async (witness) => {
    const bump = async (): Promise<number> => {
      const { entries } = (await contentsOf(dataDir)).saved;
      return decodeCommand((entries.at(-1) as Entry).data).revision;
    };
    await fiveEntries();
    vi.spyOn(Date, "now").mockReturnValue(0);
    onTestFinished(() => void vi.restoreAllMocks());
    await recover({ name, dataDir });
    const seen = await bump();
    edit(segmentName(2), eraseThirdBatch);
    rmSync(join(dataDir, witness === "the origin" ? segmentName(3) : "origin.txt"));
    await lossOf();
    expect(await bump()).toBeGreaterThan(seen + 100_000_000);
  },
);

/** Leaves the directory as a rebuild does before the first entry arrives. */
function beginRebuild(): Promise<void> {
  return withLockedDisk(dataDir, async (disk) => {
    const identity = { ...readIdentity(disk), since: null };
    await waitUntilDurable((done) => writeIdentity(disk, identity, done));
    await waitUntilDurable((done) => setAsideDamagedFiles(disk, "log", done));
    const { wal } = openStorage(disk, { segmentBytesMax: 1e6, recoveringAs: identity.incarnation });
    await waitUntilDurable((done) => wal.write(EMPTY_WRITE, done));
  });
}

test("the files that two recoveries set aside are not taken for another program's", async () => {
  for (let incident = 0; incident < 2; incident++) {
    edit("identity.json", (bytes) => bytes.fill(7));
    await lossOf();
  }
  rmSync(join(dataDir, "identity.json"));
  await expect(prepare(dataDir, { command: "serve" })).rejects.toThrow("but no identity.json");
});

test.each(["damaged", "set aside"])(
  "an interrupted recover of a %s log can run again",
  async (how) => {
    await fiveEntries();
    const kept = (await contentsOf(dataDir)).saved.entries.slice(0, 3);
    const original = edit(segmentName(2), eraseThirdBatch);
    if (how === "set aside") await beginRebuild();
    const damaged = dataDir;
    let steps = 0;
    for (let isDone = false; !isDone; steps++) {
      dataDir = join(temporaryFolder(), name);
      cpSync(damaged, dataDir, { recursive: true });
      let left = steps;
      const mortal = (step: "rename" | "remove") => {
        return (path: string, to = ""): void => {
          if (left-- <= 0) throw new Error("killed");
          durableFiles[step](path, to);
        };
      };
      const files = { ...durableFiles, rename: mortal("rename"), remove: mortal("remove") };
      isDone = await lossOf({ files }).then(Boolean, () => false);
      await lossOf();
      const { entries } = (await contentsOf(dataDir)).saved;
      expect(entries.slice(0, 4)).toMatchObject([...kept, { kind: "config" }]);
      expect(readFileSync(join(dataDir, `${segmentName(2)}.damaged`))).toEqual(original);
    }
    expect(steps).toBeGreaterThan(4);
  },
);

test.skipIf(!canMount())("on a full disk, recover changes nothing (needs root)", async () => {
  await fiveEntries();
  edit(segmentName(2), eraseThirdBatch);
  const mount = temporaryFolder();
  using disk = new SmallDisk(mount, 2);
  cpSync(dataDir, join(mount, name), { recursive: true });
  dataDir = join(mount, name);
  const before = filesIn(dataDir);
  disk.fill();
  await expect(lossOf()).rejects.toThrow("the disk is full");
  expect(filesIn(dataDir)).toEqual(before);
  disk.clear();
  expect(await lossOf()).toMatchObject({ kept: 2 });
});
