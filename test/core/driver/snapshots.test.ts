/** A received snapshot is used only once it is complete, verified and durable. */
import { beforeEach, expect, test } from "vitest";
import { must } from "../../../src/lib/assert.ts";
import { Prng } from "../../support/prng.ts";
import { type SnapshotDeps, Snapshots } from "../../../src/core/driver/snapshots.ts";
import type { ChunkResponse } from "../../../src/core/driver/incoming-snapshot.ts";
import { becomeLeader } from "../../../src/core/raft/leader.ts";
import { configurationOf } from "../../../src/core/raft/membership.ts";
import type { Input } from "../../../src/core/raft/message.ts";
import { Raft } from "../../../src/core/raft/raft.ts";
import type { Millis } from "../../../src/lib/clock.ts";
import { asIndex, asTerm, type NodeId, type SnapshotMeta } from "../../../src/core/raft/types.ts";
import { snapshotName } from "../../../src/core/storage/snapshot-files.ts";
import {
  entries as entriesOf,
  entry,
  hardState,
  meta,
  openRig,
  type Rig,
  saveNow,
  text,
  writeNow,
} from "../storage/fixtures.ts";
import { emptySavedState } from "../raft/defaults.ts";

const n1 = "n1" as NodeId;
const n2 = "n2" as NodeId;
const LIMITS = { entries: 100, logBytes: 1e6, trailingEntries: 0, liveLoadBytesMax: 1000 };
/** The chunk size, small enough that a snapshot takes several chunks. */
const PART_BYTES = 64;

const raftOptions = {
  id: n1,
  bootstrap: configurationOf({ voters: [n1, n2] }),
  heartbeatMs: 50,
  electionMs: 300,
  leaseMs: 0,
  tickMs: 10,
  appendEntriesMax: 100,
  appendBytesMax: 1e6,
  window: { bytes: 1e6, messages: 10 },
  applyEntriesMax: 100,
  logBytesMax: 1e6,
  unappliedEntriesMax: 100,
  unappliedBytesMax: 1e6,
  random: new Prng("snapshots"),
};

let rig: Rig;
let raft: Raft;
let deps: SnapshotDeps;
let snapshots: Snapshots;
let inputs: Input[];
/** Callbacks deferred to later turns. */
let deferred: (() => void)[];
/** Callbacks that wait for a timer. */
let timers: (() => void)[];
/** The chunks of the node's own state. */
let ownChunks: Uint8Array[];
let headroom: { canSave: boolean; shouldSave: boolean };
/** The state as chunks, once a snapshot was installed. */
let state: string[];
let heldBytes: number;
let puts: number;
/** The slices of work that follow the last chunk of a snapshot. */
let slicesLeft: number;
/** The calls made to the state machine. */
let calls: string[];

beforeEach(() => {
  rig = openRig();
  rig.scheduler.settle();
  raft = new Raft(raftOptions, emptySavedState, 0 as Millis);
  inputs = [];
  state = [];
  deferred = [];
  timers = [];
  ownChunks = [text("own")];
  heldBytes = 0;
  puts = 0;
  slicesLeft = 0;
  calls = [];
  headroom = { canSave: true, shouldSave: false };
  deps = {
    id: n1,
    disk: rig.disk,
    store: rig.storage.snapshots,
    headroom,
    machine: {
      get heldBytes() {
        return heldBytes;
      },
      get operations() {
        return { put: puts, increment: 0, delete: 0, get: 0 };
      },
      clear: () => calls.push("clear"),
      settle: () => true,
      freeze: () => ({ chunks: () => ownChunks.values(), release: () => {} }),
      restorer: () => {
        const chunks: string[] = [];
        return {
          feed: (chunk) => {
            calls.push("feed");
            chunks.push(new TextDecoder().decode(chunk));
          },
          finishSlice: () => --slicesLeft < 0,
          commit: () => {
            state = chunks;
          },
        };
      },
    },
    transport: { send: () => {}, sendSnapshot: () => {} },
    limits: LIMITS,
    now: () => 0 as Millis,
    after: (_ms, run) => timers.push(run),
    defer: (run) => deferred.push(run),
    wal: rig.storage.wal,
    onEvent: () => {},
    onSendFailed: () => {},
  };
  snapshots = new Snapshots(deps);
  snapshots.attach((input) => inputs.push(input));
});

/** A peer's snapshot file at entry 5. */
function peerSnapshotFile(): Uint8Array {
  const other = openRig();
  saveNow(other, meta(5, 1), ["the state", "and more of it"]);
  return other.disk.read(snapshotName(meta(5, 1)));
}

/** Sends the chunk at `offset`. Returns a getter for the response, which is null until it comes. */
function send(file: Uint8Array, offset: number): () => ChunkResponse | null {
  let response: ChunkResponse | null = null;
  const data = file.subarray(offset, offset + PART_BYTES);
  const chunk = { from: n2, term: asTerm(1), name: "s", bytes: file.length, offset, data };
  snapshots.receive(chunk, raft.core, (given) => {
    expect(response).toBe(null);
    response = given;
  });
  return () => response;
}

/** Sends all chunks but the last, and returns the last chunk's offset. */
function sendAllButLast(file: Uint8Array): number {
  let offset = 0;
  for (; offset + PART_BYTES < file.length; offset += PART_BYTES) {
    const response = send(file, offset);
    rig.scheduler.settle();
    expect(response()).toEqual({ type: "want", offset: offset + PART_BYTES });
  }
  expect(offset).toBeGreaterThan(0);
  expect(inputs).toEqual([]);
  return offset;
}

test("segments that are retained for the log archive make room for a received snapshot", () => {
  rig.storage.wal.retainFrom(0);
  for (const each of entriesOf(1, 5, 1)) writeNow(rig, { entries: [each] });
  rig.storage.wal.release(asIndex(4));
  rig.disk.resize(5 * 512);
  const file = peerSnapshotFile();
  expect(send(file, 0)()).toEqual({ type: "refused", reason: "no_space" });
  rig.scheduler.settle();
  sendAllButLast(file);
});

test("a node that receives a snapshot supports a takeover only if the chunks stop", () => {
  const grantsAt = (now) => {
    const receive = (body) =>
      raft.step({ type: "message", message: { to: n1, term: 1, ...body } }, now);
    receive({ from: n2, type: "heartbeat", commit: 0, readSeq: 0 });
    receive({ from: "n3", type: "preVote", round: 1, lastIndex: 9, lastTerm: 1 });
    const { write, messages } = raft.drain();
    if (write !== null) raft.step({ type: "persisted", write: write.number }, now);
    return messages.some(({ granted }) => granted);
  };
  grantsAt(0);
  sendAllButLast(peerSnapshotFile());
  expect([grantsAt(3_000), grantsAt(7_000)]).toEqual([false, true]);
});

test("a received snapshot reaches Raft only after its last chunk and rename are durable", () => {
  const file = peerSnapshotFile();
  const response = send(file, sendAllButLast(file));
  while (rig.scheduler.waiting.length > 0) {
    expect(inputs).toEqual([]);
    expect(response()).toBe(null);
    rig.scheduler.step();
  }
  expect(rig.scheduler.began.at(-1)).toMatch(/^rename incoming-/);
  expect(response()).toEqual({ type: "want", offset: file.length });
  expect(inputs).toEqual([
    { type: "message", message: expect.objectContaining({ type: "snapshot", from: n2, to: n1 }) },
  ]);
  expect(rig.disk.read(snapshotName(meta(5, 1)))).toEqual(file);
  expect(state).toEqual([]);
  const [input] = inputs;
  const message = input?.type === "message" ? input.message : null;
  snapshots.install(
    must(message?.type === "snapshot" ? message.meta : null, "no snapshot was received"),
  );
  expect(state).toEqual(["the state", "and more of it"]);
});

test("a large state is freed before the received snapshot is loaded from disk", () => {
  heldBytes = LIMITS.liveLoadBytesMax + 1;
  const file = peerSnapshotFile();
  send(file, sendAllButLast(file));
  rig.scheduler.settle();
  // The first chunk has the format version, which is checked immediately.
  expect(calls.splice(0)).toEqual(["feed"]);
  snapshots.install(inputs[0].message.meta);
  expect(calls).toEqual(["clear", "feed", "feed"]);
  expect(state).toEqual(["the state", "and more of it"]);
});

test("a large chunk is decoded over several event loop turns, and duplicates are ignored", () => {
  const other = openRig();
  const chunks = ["a", "b", "c"].map((letter) => letter.repeat(60_000));
  saveNow(other, meta(5, 1), chunks);
  const data = other.disk.read(snapshotName(meta(5, 1)));
  const responses: ChunkResponse[] = [];
  const receive = (offset: number) => {
    const sender = { from: n2, term: asTerm(1), name: "s" };
    const chunk = { ...sender, bytes: data.length, offset, data: data.subarray(offset) };
    snapshots.receive(chunk, raft.core, (response) => responses.push(response));
  };
  receive(0);
  let turns = 0;
  for (let turn = deferred.shift(); turn !== undefined; turn = deferred.shift()) {
    receive(0);
    const [response] = responses.splice(0);
    receive(response?.type === "want" ? response.offset : 0);
    expect(responses.splice(0)).toEqual([response]);
    turn();
    turns += 1;
  }
  expect(turns).toBe(5);
  rig.scheduler.settle();
  expect(responses).toEqual([{ type: "want", offset: data.length }]);
  expect(rig.disk.read(snapshotName(meta(5, 1)))).toEqual(data);
});

/** Sends a whole snapshot whose state takes three more turns, and collects the responses. */
function sendSlowSnapshot(name: string, responses: ChunkResponse[]): number {
  const data = peerSnapshotFile();
  const chunk = { from: n2, term: asTerm(1), name, bytes: data.length, offset: 0, data };
  snapshots.receive(chunk, raft.core, (response) => responses.push(response));
  return data.length;
}

test("a chunk that is resent while the state is completed waits until the file is durable", () => {
  const responses: ChunkResponse[] = [];
  slicesLeft = 3;
  const bytes = sendSlowSnapshot("s", responses);
  sendSlowSnapshot("s", responses);
  while (deferred.length > 0) deferred.shift()();
  expect(responses).toEqual([]);
  rig.scheduler.settle();
  expect(responses).toEqual([0, 1].map(() => ({ type: "want", offset: bytes })));
  expect(rig.disk.list()).toContain(snapshotName(meta(5, 1)));
});

test.each(["stops", "receives another snapshot"])(
  "a state is not completed if the node %s",
  (event) => {
    slicesLeft = 3;
    sendSlowSnapshot("s", []);
    if (event === "stops") snapshots.stop();
    else sendSlowSnapshot("other", []);
    const before = slicesLeft;
    deferred.shift()();
    expect(slicesLeft).toBe(before);
  },
);

test("a damaged snapshot is discarded, and leaves no file", () => {
  const file = peerSnapshotFile();
  for (const at of [0, 20, file.length >> 1, file.length - 1]) {
    const damaged = file.slice();
    damaged[at] = (damaged[at] ?? 0) ^ 1;
    let offset = 0;
    for (; offset < file.length; offset += PART_BYTES) {
      const getResponse = send(damaged, offset);
      rig.scheduler.settle();
      const response = getResponse();
      if (response?.type !== "want" || response.offset !== offset + PART_BYTES) {
        expect(response).toEqual({ type: "want", offset: 0 });
        break;
      }
    }
    expect(offset).toBeLessThan(file.length);
    rig.scheduler.settle();
    expect(rig.disk.list().filter((name) => /^(incoming|snapshot)/.test(name))).toEqual([]);
  }
  expect(inputs).toEqual([]);
});

test("an oversized log is compacted even if no new snapshot fits on the disk", () => {
  const large = new Uint8Array(LIMITS.logBytes / 4);
  const saved = {
    ...emptySavedState,
    hardState: hardState(1),
    snapshot: meta(3, 1),
    entries: [1, 2, 3, 4, 5].map((index) => entry(index, 1, large)),
  };
  raft = new Raft(raftOptions, saved, 0 as Millis);
  headroom.canSave = false;
  snapshots.afterTurn(raft);
  expect(inputs).toEqual([
    { type: "snapshotSaved", meta: meta(3, 1), compactTo: 3, isUrgent: true },
  ]);
});

test("entries that a follower needs outlive a snapshot, up to half the log size limit", () => {
  const grownBy = (count: number) => {
    const large = new Uint8Array(LIMITS.logBytes / 4);
    const indexes = Array.from({ length: count }, (_, at) => at + 1);
    const saved = {
      ...emptySavedState,
      hardState: hardState(1),
      snapshot: meta(3, 1),
      entries: indexes.map((index) => entry(index, 1, large)),
    };
    const options = { ...raftOptions, logBytesMax: 4 * LIMITS.logBytes };
    raft = new Raft(options, saved, 0 as Millis);
    becomeLeader(raft.core);
    const { role } = raft.core;
    if (role.kind !== "leader") throw new Error("the node is not the leader");
    const follower = must(role.progress.get(n2), "the follower has no progress record");
    follower.startSnapshot(1, asIndex(2));
    snapshots.afterTurn(raft);
    return inputs.splice(0);
  };
  expect(grownBy(5)).toEqual([]);
  expect(grownBy(8)).toMatchObject([{ type: "snapshotSaved", compactTo: 3, isUrgent: true }]);
});

test("a repair snapshot does not reset the log if a newer snapshot was installed first", () => {
  const at = meta(3, 1);
  const saved = { ...emptySavedState, snapshot: at, base: { index: at.index, term: at.term } };
  raft = new Raft(raftOptions, saved, 0 as Millis);
  writeNow(rig, { hardState: hardState(1), reset: at });
  let isHealed = false;
  snapshots.healFromMemory({ of: "log", name: "wal", what: "damaged" }, () => {
    isHealed = true;
  });
  snapshots.afterTurn(raft);
  // Hold the repair snapshot just before its rename completes.
  const { waiting } = rig.scheduler;
  while (!waiting.some(({ what }) => what.startsWith("rename"))) rig.scheduler.step();
  const [rename] = waiting.splice(0);

  const file = peerSnapshotFile();
  send(file, sendAllButLast(file));
  rig.scheduler.settle();
  const [input] = inputs;
  const message = input?.type === "message" ? input.message : null;
  const theirs = must(
    message?.type === "snapshot" ? message.meta : null,
    "no snapshot was received",
  );
  snapshots.install(theirs);
  writeNow(rig, { reset: theirs });

  must(rename, "the repair snapshot was not renamed").complete();
  rig.scheduler.settle();
  expect(isHealed).toBe(false);
  const found = openRig(rig.disk).storage.saved;
  expect(found.snapshot).toEqual(theirs);
  expect(found.base).toEqual({ index: theirs.index, term: theirs.term });
});

test.each([
  ["continues after its pause", false],
  ["writes nothing more once the node has stopped", true],
])("a snapshot that yields to clients %s", (_, isStopped) => {
  const entries = Array.from({ length: LIMITS.entries }, (_, at) => entry(at + 1, 1));
  raft = new Raft(
    raftOptions,
    { ...emptySavedState, hardState: hardState(1), entries },
    0 as Millis,
  );
  raft.core.log.committed = raft.core.log.applied = asIndex(entries.length);
  ownChunks = Array.from({ length: 6 }, () => text("own"));
  snapshots.afterTurn(raft);
  rig.scheduler.settle();
  expect(timers).toHaveLength(1);

  if (isStopped) snapshots.stop();
  timers[0]();
  expect(rig.scheduler.waiting.length > 0).toBe(!isStopped);
  rig.scheduler.settle();
  expect(inputs.map(({ type }) => type)).toEqual(isStopped ? [] : ["snapshotSaved"]);
});

/** Starts a node whose 100 tiny entries exceed the limit of the log. */
function startWithFullLog(snapshot: SnapshotMeta | null = null): void {
  const saved = {
    ...emptySavedState,
    hardState: hardState(2),
    snapshot,
    entries: entriesOf(1, 100, 1),
  };
  const limits = { logBytesMax: 2_000, unappliedEntriesMax: 1e6 };
  raft = new Raft({ ...raftOptions, ...limits }, saved, 0 as Millis);
  raft.core.log.committed = raft.core.log.applied = asIndex(100);
}

test("the snapshot of a full log does not pause, and Raft knows while it is written", () => {
  startWithFullLog();
  ownChunks = Array.from({ length: 6 }, () => text("own"));
  snapshots.afterTurn(raft);
  expect(raft.core.isSavingSnapshot).toBe(true);
  rig.scheduler.settle();
  expect(timers).toEqual([]);
  raft.step(inputs[0], 0 as Millis);
  snapshots.afterTurn(raft);
  expect([raft.core.isSavingSnapshot, raft.core.log.bytes]).toEqual([false, 0]);
});

test("a log that is full of tiny entries is not retained for a follower", () => {
  startWithFullLog(meta(90, 1));
  saveNow(rig, meta(90, 1), ["x".repeat(20_000)]);
  becomeLeader(raft.core);
  raft.core.role.progress.get(n2).startSnapshot(1, asIndex(2));
  snapshots.afterTurn(raft);
  expect(inputs).toMatchObject([{ type: "snapshotSaved", compactTo: 90, isUrgent: true }]);
});

test("a new leader whose log is full of tiny entries accepts a bounded number more", () => {
  startWithFullLog();
  becomeLeader(raft.core);
  let accepted = 0;
  while (raft.propose([text("x")], 0 as Millis) !== "busy") accepted++;
  // A quarter of the limit, at 34 bytes for each entry.
  expect(accepted).toBe(14);
});

test("the operations that a snapshot includes cause no further one", () => {
  const limits = { ...LIMITS, logBytes: 3_000, isAdaptive: true };
  snapshots = new Snapshots({ ...deps, limits });
  snapshots.attach((input) => inputs.push(input));
  const saved = { ...emptySavedState, hardState: hardState(1), entries: entriesOf(1, 2, 1) };
  raft = new Raft(raftOptions, saved, 0 as Millis);
  const savedAfter = (index: number, now: number) => {
    raft.core.log.committed = raft.core.log.applied = asIndex(index);
    raft.core.now = now as Millis;
    snapshots.afterTurn(raft);
    rig.scheduler.settle();
    const taken = inputs.splice(0);
    for (const input of taken) raft.step(input, now as Millis);
    return taken.length;
  };
  puts = 100;
  expect([savedAfter(1, 0), savedAfter(1, 60_000), savedAfter(2, 120_000)]).toEqual([0, 1, 0]);
});
