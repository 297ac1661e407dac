/** No reader of a data directory holds the log that a node retains for its archive in memory. */
import { readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { Writable } from "node:stream";
import { describe, expect, onTestFinished, test } from "vitest";
import { readIdentity, writeIdentity } from "../../../src/core/driver/identity.ts";
import { encodeCommand } from "../../../src/core/kv/commands/command.ts";
import { KvStore } from "../../../src/core/kv/store.ts";
import { makeEntry } from "../../../src/core/raft/entry.ts";
import { ReadOnlyNodeDisk } from "../../../src/core/storage/disk.nodejs.ts";
import { openStorage, readStorage } from "../../../src/core/storage/open.ts";
import { segmentName, setAsideDamagedFiles } from "../../../src/core/storage/segment.ts";
import { DamageError } from "../../../src/core/storage/storage-error.ts";
import { EMPTY_WRITE } from "../../../src/core/storage/wal.ts";
import { canRebuild } from "../../../src/server/bootstrap/diagnosis/at-start.ts";
import { saveInitialSnapshot } from "../../../src/server/bootstrap/initial-state.ts";
import { waitUntilDurable, withLockedDisk } from "../../../src/server/bootstrap/offline-disk.ts";
import { restore } from "../../../src/server/offline/restore.ts";
import { flip } from "../../backup/sample-archive.ts";
import { inProcess } from "../../cli/in-process.ts";
import { put } from "../../core/kv/fixtures.ts";
import { memoryInUse } from "../../support/memory-in-use.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { backupIn } from "../bootstrap/data-dirs.ts";

const SEGMENTS = 48;
const SEGMENT_BYTES = 256 * 1024;
/** Memory is measured whenever a reader gets this far. */
const MEASURED_SEGMENT = segmentName(SEGMENTS - 4);

/** Each segment has one entry. Both snapshots are near the end of the log. */
async function directoryWithBacklog({ isFromEntryOne = false } = {}): Promise<string> {
  const folder = temporaryFolder();
  const dataDir = join(folder, "n1");
  const config = { name: "n1", dataDir, peerUrl: "http://127.0.0.1:5001", initialCluster: null };
  await restore((await backupIn(folder)).file, config);
  await withLockedDisk(dataDir, async (disk) => {
    const storage = openStorage(disk, { segmentBytesMax: SEGMENT_BYTES, isArchived: true });
    const data = encodeCommand(put("k", "x".repeat(SEGMENT_BYTES)));
    let entry = storage.saved.entries.at(-1);
    if (isFromEntryOne) {
      entry = { ...entry, index: 0 };
      const write = { ...EMPTY_WRITE, reset: { index: 0, term: 0 } };
      await waitUntilDurable((done) => storage.wal.write(write, done));
    }
    for (let left = SEGMENTS; left > 0; left--) {
      entry = makeEntry({ ...entry, index: entry.index + 1, data });
      const write = { ...EMPTY_WRITE, entries: [entry] };
      await waitUntilDurable((done) => storage.wal.write(write, done));
      if (left !== 3 && left !== 4) continue;
      const meta = { ...storage.saved.snapshot, index: entry.index, term: entry.term };
      await saveInitialSnapshot(storage, dataDir, {
        meta,
        chunks: new KvStore().freeze().chunks(),
      });
    }
  });
  return dataDir;
}

function damageSnapshots(dataDir: string, count: number): void {
  const names = readdirSync(dataDir).filter((name) => name.endsWith(".snap"));
  for (const name of names.slice(-count)) flip(join(dataDir, name), 30);
}

const FAULTS = {
  "no damage": () => {},
  "a damaged retained segment": (dataDir) => flip(join(dataDir, segmentName(SEGMENTS - 3)), 999),
  "a damaged newest snapshot, and no identity": (dataDir) => {
    damageSnapshots(dataDir, 1);
    rmSync(join(dataDir, "identity.json"));
  },
  "only damaged snapshots": (dataDir) => damageSnapshots(dataDir, Infinity),
  "only damaged snapshots, and a missing segment": (dataDir) => {
    damageSnapshots(dataDir, Infinity);
    rmSync(join(dataDir, segmentName(3)));
  },
  "all files set aside for a rebuild": (dataDir) =>
    withLockedDisk(dataDir, async (disk) => {
      const identity = {
        ...readIdentity(disk),
        incarnation: "ab".repeat(12),
        joined: false,
        since: null,
      };
      await waitUntilDurable((done) => writeIdentity(disk, identity, done));
      await waitUntilDurable((done) => setAsideDamagedFiles(disk, "log and snapshots", done));
    }),
};

/** Like a full pipe, it accepts nothing until the command returns to the event loop. */
async function runIntoPipe(...args: string[]): Promise<void> {
  const pipe = new Writable({ write: (_chunk, _encoding, done) => setImmediate(done) });
  const { code } = await inProcess(args, { pipe });
  await new Promise((resolve) => pipe.end(resolve));
  expect(code, "a usage error").not.toBe(2);
}

function readAsAtStart(dataDir: string): void {
  const disk = new ReadOnlyNodeDisk(dataDir);
  try {
    readStorage(disk, { id: "n1" });
  } catch (error) {
    expect(error).toBeInstanceOf(DamageError);
    canRebuild(disk, { name: "n1", join: [], initialCluster: null }, error.message);
  }
}

/** Only the last one changes the directory. */
const READERS = {
  inspect: (dataDir) => runIntoPipe("inspect", dataDir),
  "inspect of all entries": (dataDir) => runIntoPipe("inspect", dataDir, "--from=1"),
  "inspect as a table": (dataDir) => runIntoPipe("inspect", dataDir, "--from=1", "--output=table"),
  "etcd-snapshot": (dataDir) => runIntoPipe("etcd-snapshot", `${dataDir}.db`, dataDir),
  start: readAsAtStart,
  recover: (dataDir) =>
    runIntoPipe("recover", "--name=n1", "--data-dir", dataDir, "--i-accept-data-loss"),
};

/** Calls `listener` before each read of a whole file. A spy would keep the results in memory. */
function beforeReads(listener: (name: string) => void): void {
  const read = Reflect.get(ReadOnlyNodeDisk.prototype, "read");
  ReadOnlyNodeDisk.prototype.read = function (name, range) {
    if (range === undefined) listener(name);
    return read.call(this, name, range);
  };
  onTestFinished(() => {
    ReadOnlyNodeDisk.prototype.read = read;
  });
}

async function expectLogOnDisk(dataDir: string, readers: readonly string[]): Promise<void> {
  let samples: number[] = [];
  // The first sample comes after the command has loaded its modules.
  beforeReads((name) => {
    if (samples.length === 0 || name.startsWith(MEASURED_SEGMENT)) samples.push(memoryInUse());
  });
  for (const name of readers) {
    samples = [];
    await READERS[name](dataDir);
    const segmentsKept = Math.max(0, ...samples.map((bytes) => bytes - samples[0])) / SEGMENT_BYTES;
    expect.soft(segmentsKept, name).toBeLessThan(SEGMENTS / 2);
  }
}

test.for(Object.keys(FAULTS))("no reader keeps the retained log, with %s", async (fault) => {
  const dataDir = await directoryWithBacklog();
  await FAULTS[fault](dataDir);
  await expectLogOnDisk(dataDir, Object.keys(READERS));
});

describe("inspect", () => {
  async function inspect(dataDir: string, ...flags: string[]) {
    const { code, stdout, stderr } = await inProcess(["inspect", dataDir, ...flags]);
    const lines = stdout
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line));
    const indexes = lines.filter(({ type }) => type === "entry").map(({ index }) => index);
    return { code, stderr, indexes, problems: lines.flatMap(({ problem }) => problem ?? []) };
  }

  test("lists any range of the retained log, and reports damage outside that range", async () => {
    const dataDir = await directoryWithBacklog();
    const { indexes } = await inspect(dataDir, "--from=1");
    expect(indexes).toEqual(Array.from({ length: SEGMENTS + 1 }, (_, at) => indexes[0] + at));
    expect(await inspect(dataDir)).toMatchObject({ code: 0, indexes: indexes.slice(-20) });
    flip(join(dataDir, segmentName(20)), 999);
    expect(await inspect(dataDir, `--from=${indexes[3]}`, `--to=${indexes[5]}`)).toMatchObject({
      code: 1,
      indexes: indexes.slice(3, 6),
      problems: [`${segmentName(20)}, byte 0: the batch's checksum is wrong`],
    });
  });

  test.for(["no damage", "a damaged retained segment"])(
    "does not keep a log that replaces all snapshots, with %s",
    async (fault) => {
      const dataDir = await directoryWithBacklog({ isFromEntryOne: true });
      damageSnapshots(dataDir, Infinity);
      FAULTS[fault](dataDir);
      await expectLogOnDisk(dataDir, ["inspect of all entries"]);
      expect((await inspect(dataDir, "--from=1", "--to=3")).indexes).toEqual([1, 2, 3]);
    },
  );

  test("warns of entries that a running node removes before they are printed", async () => {
    const dataDir = await directoryWithBacklog();
    beforeReads((name) => {
      if (name === MEASURED_SEGMENT) rmSync(join(dataDir, segmentName(1)), { force: true });
    });
    const { code, indexes, stderr } = await inspect(dataDir, "--from=1");
    expect([code, indexes.length]).toEqual([0, SEGMENTS]);
    expect(stderr).toContain("the node has removed 1 of these entries");
  });
});
