/**
 * The storage contract that Raft relies on, following openraft's storage conformance suite, on a
 * simulated and a real disk. The machine restarts before every assertion.
 */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { must } from "../../../src/lib/assert.ts";
import { Prng } from "../../support/prng.ts";
import { type Entry, makeEntry } from "../../../src/core/raft/entry.ts";
import { RaftLog } from "../../../src/core/raft/log.ts";
import { encodeConfiguration, configurationOf } from "../../../src/core/raft/membership.ts";
import type { Write } from "../../../src/core/raft/message.ts";
import { Raft } from "../../../src/core/raft/raft.ts";
import type { Millis } from "../../../src/lib/clock.ts";
import type { Configuration, Index, NodeId, SnapshotMeta } from "../../../src/core/raft/types.ts";
import type { Disk } from "../../../src/core/storage/disk.ts";
import { type NodeDisk, openNodeDisk } from "../../../src/core/storage/disk.nodejs.ts";
import { type OpenStorage, openStorage } from "../../../src/core/storage/open.ts";
import { readSnapshotChunks, snapshotName } from "../../../src/core/storage/snapshot-files.ts";
import { SimDisk } from "../../verify/sim/disk.ts";
import { entries, entry, hardState, meta, positionsOf, position, text, write } from "./fixtures.ts";
import { emptySavedState } from "../raft/defaults.ts";

const SEGMENT_BYTES_MAX = 512;
const UNLIMITED = { entries: 1_000, bytes: 1_000_000 };

/** A machine whose disk survives restarts. */
interface Machine {
  readonly disk: Disk;
  restart(): Promise<void>;
  end(): Promise<void>;
}

function simMachine(): Promise<Machine> {
  const disk = new SimDisk((_operation, complete) => setImmediate(complete));
  const random = new Prng("contract");
  return Promise.resolve({
    disk,
    // Loses some or all of the data that was not durable.
    restart: () => Promise.resolve(disk.powerCut(random)),
    end: () => Promise.resolve(),
  });
}

async function nodeMachine(): Promise<Machine> {
  const path = await mkdtemp(join(tmpdir(), "quorate-contract-"));
  const open = (): Promise<NodeDisk> =>
    openNodeDisk({
      path,
      fail: (error) => {
        throw error;
      },
    });
  let disk = await open();
  return {
    get disk() {
      return disk;
    },
    restart: async () => {
      await disk.close();
      disk = await open();
    },
    end: async () => {
      await disk.close();
      await rm(path, { recursive: true });
    },
  };
}

describe.each([
  { name: "a simulated disk", make: simMachine },
  { name: "a real disk", make: nodeMachine },
])("on $name", ({ make }) => {
  let machine: Machine;
  let storage: OpenStorage;

  beforeEach(async () => {
    machine = await make();
    storage = openStorage(machine.disk, { segmentBytesMax: SEGMENT_BYTES_MAX });
  });

  afterEach(() => machine.end());

  const put = (fields: Partial<Omit<Write, "number">>): Promise<void> =>
    new Promise((resolve) => {
      storage.wal.write(write(fields), resolve);
    });

  const save = (at: SnapshotMeta, ...chunks: readonly string[]): Promise<void> =>
    new Promise((resolve) => {
      const source = { meta: at, chunks: chunks.map(text).values() };
      storage.snapshots.save(source, () => resolve());
    });

  const reopen = async (): Promise<OpenStorage["saved"]> => {
    await machine.restart();
    storage = openStorage(machine.disk, { segmentBytesMax: SEGMENT_BYTES_MAX });
    return { ...storage.saved, entries: [...storage.saved.entries] };
  };

  /** Writes each entry separately, to create many batches and several segments. */
  const putAll = async (list: readonly Entry[]): Promise<void> => {
    for (const each of list) await put({ entries: [each] });
  };

  const readSnapshot = (name: string): Promise<string[]> =>
    new Promise((resolve, reject) => {
      const chunks: string[] = [];
      readSnapshotChunks(machine.disk, name, {
        onChunk: (chunk) => chunks.push(new TextDecoder().decode(chunk)),
        onEnd: (problem) => (problem === null ? resolve(chunks) : reject(problem)),
      });
    });

  describe("initial state", () => {
    test("an empty directory has no state (get_initial_state_without_init)", async () => {
      expect(await reopen()).toEqual(emptySavedState);
      expect(storage.snapshotName).toBe(null);
    });

    test("hard state, log and snapshot are loaded (get_initial_state_with_state)", async () => {
      await put({ hardState: hardState(3, "n2"), entries: entries(1, 4, 2) });
      await put({ entries: entries(5, 6, 3) });
      await save(meta(4, 2), "state");
      const saved = await reopen();
      expect(saved.hardState).toEqual(hardState(3, "n2"));
      expect(positionsOf(saved.entries)).toBe("1@2 2@2 3@2 4@2 5@3 6@3");
      expect(saved.snapshot).toEqual(meta(4, 2));
      expect(await readSnapshot(must(storage.snapshotName, "no snapshot"))).toEqual(["state"]);
    });

    test("the log may end after the snapshot (get_initial_state_last_log_gt_sm)", async () => {
      await put({ hardState: hardState(2), entries: entries(1, 5, 2) });
      await save(meta(3, 2), "state");
      expect(new RaftLog(await reopen()).lastIndex).toBe(5);
    });

    test("the log may end before the snapshot (get_initial_state_last_log_lt_sm)", async () => {
      await put({ hardState: hardState(2), entries: entries(1, 3, 2) });
      await save(meta(5, 2), "state");
      const saved = await reopen();
      expect(saved.base).toEqual(position(5, 2));
      expect(saved.entries).toEqual([]);
      const log = new RaftLog(saved);
      expect([log.lastIndex, log.lastTerm]).toEqual([5, 2]);
      // The log continues from the snapshot, also after another restart.
      await put({ entries: [entry(6, 2)] });
      expect(positionsOf((await reopen()).entries)).toBe("6@2");
    });

    test("the snapshot wins a conflict (get_initial_state_log_conflicts_with_sm)", async () => {
      await put({ hardState: hardState(3), entries: entries(1, 5, 1) });
      await save(meta(3, 3), "state");
      const saved = await reopen();
      expect(saved.base).toEqual(position(3, 3));
      expect(saved.entries).toEqual([]);
    });
  });

  describe("membership", () => {
    const other = configurationOf({ voters: ["n1", "n2", "n5"] as NodeId[] });
    const bootstrap = configurationOf({ voters: ["n1"] as NodeId[] });

    const newest = async (): Promise<Configuration> => {
      const options = {
        id: "n1" as NodeId,
        bootstrap,
        heartbeatMs: 10,
        electionMs: 100,
        leaseMs: 0,
        tickMs: 10,
        appendEntriesMax: 10,
        appendBytesMax: 1_000,
        applyEntriesMax: 10,
        window: { bytes: 1_000, messages: 10 },
        logBytesMax: 10_000,
        unappliedEntriesMax: 10,
        unappliedBytesMax: 10_000,
        random: new Prng("contract"),
      };
      return new Raft(options, await reopen(), 0 as Millis).core.configuration;
    };

    const change = (index: number): Entry =>
      makeEntry({ ...entry(index, 1), kind: "config", data: encodeConfiguration(other) });

    test("is the bootstrap configuration at first (get_membership_initial)", async () => {
      expect(await newest()).toEqual(bootstrap);
    });

    test("comes from the log alone (get_membership_from_log_and_empty_sm)", async () => {
      await put({ hardState: hardState(1), entries: [entry(1, 1), change(2), entry(3, 1)] });
      expect(await newest()).toEqual(other);
    });

    test("comes from the snapshot alone (get_membership_from_empty_log_and_sm)", async () => {
      await put({ hardState: hardState(1) });
      await save(meta(3, 1), "state");
      expect(await newest()).toEqual(meta(3, 1).configuration);
    });

    test("prefers a newer log entry (get_membership_from_log_gt_sm_last_applied)", async () => {
      await put({ hardState: hardState(1), entries: [...entries(1, 3, 1), change(4)] });
      await save(meta(3, 1), "state");
      expect(await newest()).toEqual(other);
    });

    test("prefers a newer snapshot (get_membership_from_log_le_sm_last_applied)", async () => {
      await put({ hardState: hardState(1), entries: [change(1), ...entries(2, 4, 1)] });
      await save(meta(3, 1), "state");
      expect(await newest()).toEqual(meta(3, 1).configuration);
    });
  });

  describe("log", () => {
    test("durable entries are read back unchanged, in order (append_to_log)", async () => {
      const list = entries(1, 20, 1);
      await put({ hardState: hardState(1) });
      await putAll(list);
      expect((await reopen()).entries.map(({ bytes }) => bytes)).toEqual(
        list.map(({ bytes }) => bytes),
      );
    });

    test("the last index is right for empty and filled logs (get_log_state)", async () => {
      await put({ hardState: hardState(1) });
      expect(new RaftLog(await reopen()).lastIndex).toBe(0);
      await putAll(entries(1, 10, 1));
      const log = new RaftLog(await reopen());
      expect([log.lastIndex, log.durable]).toEqual([10, 10]);
    });

    test("a batch has limits, but at least one entry (limited_get_log_entries)", async () => {
      await put({ hardState: hardState(1), entries: entries(1, 10, 1) });
      const log = new RaftLog(await reopen());
      const batch = (from: number, limits: object) =>
        positionsOf(log.batchFrom(from as Index, { ...UNLIMITED, ...limits }));
      expect(batch(5, {})).toBe("5@1 6@1 7@1 8@1 9@1 10@1");
      expect(batch(5, { entries: 2 })).toBe("5@1 6@1");
      expect(batch(5, { bytes: 1 })).toBe("5@1");
      expect(batch(11, {})).toBe("");
    });

    test("entries are looked up by index (try_get_log_entry)", async () => {
      await put({ hardState: hardState(2), entries: [...entries(1, 3, 1), ...entries(4, 5, 2)] });
      const log = new RaftLog(await reopen());
      expect([0, 1, 3, 4, 5, 6].map((index) => log.termAt(index))).toEqual([0, 1, 1, 2, 2, null]);
      expect(log.entryAt(4 as Index).data).toEqual(text("4@2"));
    });

    test.each([
      { name: "appending at the end truncates nothing (delete_logs_since_11)", from: 11 },
      { name: "overwriting entry 5 truncates the rest (delete_logs_since_5)", from: 5 },
      { name: "overwriting entry 1 truncates everything (delete_logs_since_1)", from: 1 },
    ])("$name", async ({ from }) => {
      await put({ hardState: hardState(2) });
      await putAll(entries(1, 10, 1));
      await put({ entries: [entry(from, 2)] });
      const kept = entries(1, from - 1, 1);
      expect(positionsOf((await reopen()).entries)).toBe(positionsOf([...kept, entry(from, 2)]));
    });

    test.each([0, 5, 20])("purging keeps all later entries (purge_logs_upto_%i)", async (upTo) => {
      await put({ hardState: hardState(1) });
      await putAll(entries(1, 30, 1));
      await save(meta(Math.max(upTo, 1), 1), "state");
      storage.wal.release(upTo as Index);
      const saved = await reopen();
      expect(saved.base.index).toBeLessThanOrEqual(upTo);
      expect(saved.entries[0]?.index).toBe(saved.base.index + 1);
      expect(saved.entries.at(-1)?.index).toBe(30);
      const log = new RaftLog(saved);
      expect(log.termAt(saved.base.index)).not.toBe(null);
      expect(log.termAt(saved.base.index - 1)).toBe(null);
    });

    test("purge removes whole segments, and keeps the hard state", async () => {
      await put({ hardState: hardState(1, "n3") });
      await putAll(entries(1, 30, 1));
      const before = storage.wal.counters().segments;
      await save(meta(29, 1), "state");
      storage.wal.release(29 as Index);
      expect(storage.wal.counters().segments).toBeLessThan(before);
      const saved = await reopen();
      expect(saved.hardState).toEqual(hardState(1, "n3"));
      expect(saved.entries.at(-1)?.index).toBe(30);
    });
  });

  describe("vote", () => {
    test("the last durable vote survives a restart (save_vote)", async () => {
      await put({ hardState: hardState(1, "n1") });
      expect((await reopen()).hardState).toEqual(hardState(1, "n1"));
      await put({ hardState: hardState(2) });
      await put({ hardState: hardState(2, "n3") });
      expect((await reopen()).hardState).toEqual(hardState(2, "n3"));
      await putAll(entries(1, 30, 2));
      expect((await reopen()).hardState).toEqual(hardState(2, "n3"));
    });
  });

  describe("snapshots", () => {
    test("snapshot metadata survives a restart (snapshot_meta)", async () => {
      await put({ hardState: hardState(2), entries: entries(1, 4, 2) });
      expect((await reopen()).snapshot).toBe(null);
      await save(meta(4, 2), "a", "b");
      expect((await reopen()).snapshot).toEqual(meta(4, 2));
      expect(storage.snapshots.newest?.meta).toEqual(meta(4, 2));
    });

    test("the newest snapshot is restored", async () => {
      await put({ hardState: hardState(2), entries: entries(1, 9, 2) });
      for (const index of [3, 6, 9]) await save(meta(index, 2), `state at ${index}`);
      expect((await reopen()).snapshot).toEqual(meta(9, 2));
      expect(await readSnapshot(must(storage.snapshotName, "no snapshot"))).toEqual(["state at 9"]);
    });

    test("another node restores the same state (transfer_snapshot)", async () => {
      await put({ hardState: hardState(2), entries: entries(1, 4, 2) });
      await save(meta(4, 2), "one", "two");
      const file = machine.disk.read(snapshotName(meta(4, 2)));
      await machine.end();
      machine = await make();
      storage = openStorage(machine.disk, { segmentBytesMax: SEGMENT_BYTES_MAX });
      await new Promise<void>((resolve) => {
        machine.disk.append("incoming-1", [file], resolve);
      });
      const name = snapshotName(meta(4, 2));
      await new Promise<void>((resolve) => {
        machine.disk.rename("incoming-1", name, resolve);
      });
      await put({ hardState: hardState(2), reset: meta(4, 2) });
      const saved = await reopen();
      expect(saved.snapshot).toEqual(meta(4, 2));
      expect(saved.base).toEqual(position(4, 2));
      expect(await readSnapshot(name)).toEqual(["one", "two"]);
    });
  });
});
