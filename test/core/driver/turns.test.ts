/** Limits on the work in one turn of a node, request batching, and error handling. */
import { expect, test } from "vitest";
import { must } from "../../../src/lib/assert.ts";
import { Guard } from "../../../src/lib/guard.ts";
import { Prng } from "../../support/prng.ts";
import { encodeCommand } from "../../../src/core/kv/commands/command.ts";
import { type KvResult, KvStore } from "../../../src/core/kv/store.ts";
import type { RaftNode } from "../../../src/core/driver/node.ts";
import { openNode, type OpenNode } from "../../../src/core/driver/open-node.ts";
import { configurationOf } from "../../../src/core/raft/membership.ts";
import type { Millis } from "../../../src/lib/clock.ts";
import { asTerm, type NodeId } from "../../../src/core/raft/types.ts";
import { snapshotName } from "../../../src/core/storage/snapshot-files.ts";
import { StorageError } from "../../../src/core/storage/storage-error.ts";
import { put } from "../kv/fixtures.ts";
import { LIMITS } from "../raft/defaults.ts";
import { SimDisk } from "../../verify/sim/disk.ts";
import { meta, openRig, DiskScheduler, saveNow } from "../storage/fixtures.ts";

const COMMANDS = 20;
/** The simulated duration of each command. */
const COMMAND_MS = 4;

/** A single-node cluster whose clock advances only by simulated work. */
class SingleNode {
  now = 0;
  /** How many commands were applied in each turn. */
  readonly applied: number[] = [0];
  /** The activity labels that the node passed to `runtime.labelWork`. */
  readonly labels: string[] = [];
  readonly machine = new KvStore();
  readonly #scheduler = new DiskScheduler();
  #deferred: (() => void)[] = [];

  open(): OpenNode<KvResult> {
    const { machine } = this;
    const apply = machine.apply.bind(machine);
    machine.apply = (command, time) => {
      this.now += COMMAND_MS;
      this.applied.push((this.applied.pop() ?? 0) + 1);
      return apply(command, time);
    };
    const id = "n1" as NodeId;
    const bootstrap = configurationOf({ voters: [id] });
    let found: OpenNode<KvResult> | StorageError | null = null;
    openNode(
      {
        raft: { ...LIMITS, id, bootstrap, heartbeatMs: 50, electionMs: 500 },
        random: new Prng("turns"),
        snapshots: { entries: 100, logBytes: 1e6, trailingEntries: 0 },
        segmentBytesMax: 1e6,
        recoveringAs: null,
        disk: new SimDisk(this.#scheduler.schedule),
        runtime: {
          now: () => this.now as Millis,
          nowWithSuspend: () => this.now,
          defer: (run) => void this.#deferred.push(run),
          after: () => () => {},
          labelWork: (what) => void this.labels.push(what),
        },
        transport: { send: () => {}, sendSnapshot: () => {} },
        machine,
        onChange: () => {},
        onConfiguration: () => {},
        onSnapshot: () => {},
      },
      (opened) => {
        found = opened;
      },
    );
    this.#scheduler.settle();
    const opened = must(found as OpenNode<KvResult> | StorageError | null, "the node did not open");
    if (opened instanceof StorageError) throw opened;
    return opened;
  }

  /** Opens the node, and runs it until it is the leader. */
  lead(): RaftNode<KvResult> {
    const { node, raft } = this.open();
    for (let i = 0; i < 200 && node.status().role !== "leader"; i++) {
      this.now += 10;
      raft.step({ type: "tick" }, this.now as Millis);
      node.readIndex(() => {});
      this.turn();
    }
    return node;
  }

  /** `isWritten`: whether the disk completes its pending write first. */
  turn(isWritten = true): void {
    if (isWritten) this.#scheduler.settle();
    this.applied.push(0);
    const runs = this.#deferred;
    this.#deferred = [];
    for (const run of runs) run();
  }
}

test("applying entries stops at the turn's time limit, and continues in the next turn", () => {
  const single = new SingleNode();
  const node = single.lead();
  const commands = Array.from({ length: COMMANDS }, (_, i) => encodeCommand(put(`k${i}`, "v")));
  const keyCounts: number[] = [];
  node.submit(commands, (taken) => {
    if (typeof taken === "string") throw new Error(taken);
    for (let at = 0; at < COMMANDS; at++) {
      const position = { ...taken, index: (taken.index + at) as typeof taken.index };
      node.whenApplied(position, () => keyCounts.push(single.machine.liveKeys));
    }
  });
  for (let turns = 0; turns < 100 && keyCounts.length < COMMANDS; turns++) single.turn();
  expect(keyCounts).toEqual(Array.from({ length: COMMANDS }, (_, i) => i + 1));
  expect(Math.max(...single.applied)).toBe(3);
});

test("deferred work is spread over turns, and finishes before a snapshot starts", () => {
  const single = new SingleNode();
  const node = single.lead();
  let left = 0;
  let inTurn = 0;
  const frozenWith: number[] = [];
  const { machine } = single;
  const [apply, freeze] = [machine.apply.bind(machine), machine.freeze.bind(machine)];
  machine.apply = (command, time) => {
    left = 100;
    return apply(command, time);
  };
  machine.settle = () => {
    if (left === 0) return true;
    single.now += 1;
    inTurn += 1;
    left -= 1;
    return left === 0;
  };
  machine.freeze = () => {
    frozenWith.push(left);
    return freeze();
  };
  node.submit([encodeCommand(put("k", "v"))], () => {});
  for (let turns = 0; turns < 100 && left === 0; turns++) single.turn();
  expect(left).toBeGreaterThan(0);
  node.saveSnapshot(() => {});
  for (let turns = 0; turns < 100 && frozenWith.length === 0; turns++) {
    inTurn = 0;
    single.turn();
    expect(inTurn).toBeLessThan(15);
  }
  expect(frozenWith).toEqual([0]);
});

/** Submits `count` writes. The result counts how many have been appended so far. */
function submitted(node: RaftNode<KvResult>, count: number): { taken: number } {
  const seen = { taken: 0 };
  for (let i = 0; i < count; i++) {
    node.submit([encodeCommand(put(`k${i}`, "v"))], () => {
      seen.taken += 1;
    });
  }
  return seen;
}

test("requests are batched while a log write is in flight", () => {
  const single = new SingleNode();
  const node = single.lead();
  const first = submitted(node, 2);
  single.turn();
  expect(first.taken).toBe(2);
  const others = submitted(node, 5);
  single.turn(false);
  expect(others.taken).toBe(0);
  single.turn();
  single.turn();
  expect(others.taken).toBe(5);
});

test("a single request does not trigger a batching delay for the next request", () => {
  const single = new SingleNode();
  const node = single.lead();
  submitted(node, 1);
  single.turn();
  const next = submitted(node, 1);
  single.turn(false);
  expect(next.taken).toBe(1);
});

test("batching does not wait for a slow disk", () => {
  const single = new SingleNode();
  const node = single.lead();
  submitted(node, 20);
  single.turn();
  single.now += 6;
  const others = submitted(node, 5);
  single.turn(false);
  expect(others.taken).toBe(5);
});

test("later turns do not extend the batching delay", () => {
  const single = new SingleNode();
  const node = single.lead();
  submitted(node, 20);
  single.turn();
  single.now += 6;
  node.enqueue({ type: "tick" });
  single.turn(false);
  const late = submitted(node, 1);
  single.turn(false);
  expect(late.taken).toBe(1);
});

test("the event loop monitor measures each slice of a received snapshot separately", () => {
  const sender = openRig();
  saveNow(sender, meta(5, 1), ["x".repeat(300_000)]);
  const file = sender.disk.read(snapshotName(meta(5, 1)));
  const single = new SingleNode();
  const { node } = single.open();
  const chunk = { from: "n2" as NodeId, term: asTerm(1), name: "s", bytes: file.length, offset: 0 };
  node.receiveSnapshot({ ...chunk, data: file.subarray(0, 200_000) }, () => {});
  for (let part = 0; part < 3; part++) {
    single.turn();
    expect(single.labels.splice(0)).toContain("a received snapshot");
  }
});

/** A leader whose guard records fatal and contained errors. */
function guarded() {
  const single = new SingleNode();
  const [stops, reports]: [unknown[], string[]] = [[], []];
  single.machine.guard = new Guard({
    failStop: (error) => void stops.push(error) as never,
    report: (_, what) => void reports.push(what),
  });
  const node = single.lead();
  const turns = () => {
    for (let at = 0; at < 10 && stops.length === 0; at++) single.turn();
  };
  turns();
  return { single, node, stops, reports, turns };
}

function fail(): never {
  throw new Error("planted");
}

test("a throwing callback affects neither other callbacks nor the node", () => {
  const { node, stops, reports, turns } = guarded();
  const done: string[] = [];
  node.submit([encodeCommand(put("a", "v"))], fail);
  node.submit([encodeCommand(put("b", "v"))], (position) => {
    node.whenApplied(position, fail);
    node.whenApplied(position, ({ kind }) => done.push(kind));
    node.whenReached(position.index, fail);
    node.whenReached(position.index, () => done.push("reached"));
  });
  node.readIndex(fail);
  node.readIndex(() => done.push("read"));
  turns();
  expect(stops).toEqual([]);
  expect(reports.toSorted()).toEqual(["a read", "a read", "a request to the node", "a write"]);
  expect(done.toSorted()).toEqual(["applied", "reached", "read"]);
});

test.each(["apply", "settle"] as const)(
  "an exception in %s() stops the node with an error that names the log entry",
  (step) => {
    const { single, node, stops, turns } = guarded();
    const { machine } = single;
    machine[step] = step === "apply" ? fail : () => machine.liveKeys === 0 || fail();
    let position = {};
    node.submit([encodeCommand(put("a", "v"))], (taken) => {
      position = taken;
    });
    turns();
    expect(stops).toMatchObject([
      { entry: { ...position, type: "put" }, cause: { message: "planted" } },
    ]);
  },
);
