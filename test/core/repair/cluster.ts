/** A simulated three-node cluster without other faults, whose disks can be copied and damaged. */
import { assert, must } from "../../../src/lib/assert.ts";
import { byteStringToBytes, byteString } from "../../../src/lib/bytes.ts";
import { Prng } from "../../support/prng.ts";
import { encodeCommand } from "../../../src/core/kv/commands/command.ts";
import { keyFromBytes } from "../../../src/core/kv/mvcc/key.ts";
import type { NodeId } from "../../../src/core/raft/types.ts";
import { EventQueue } from "../../verify/sim/events.ts";
import { SimNetwork } from "../../verify/sim/network.ts";
import { drawOptions, type SimOptions } from "../../verify/sim/options.ts";
import { coreOf, SimNode } from "../../verify/sim/sim-node.ts";

/** The files on a disk, by name. */
export type Files = ReadonlyMap<string, Uint8Array>;

const IDS = ["n1", "n2", "n3"] as NodeId[];
/** Long enough for many elections. */
const TIMEOUT_MS = 30_000;

/** Small enough that a log of some dozens of entries has several segments and two snapshots. */
export const OPTIONS: SimOptions = {
  ...drawOptions(new Prng("peace")),
  nodes: IDS.length,
  lossPercent: 0,
  repeatPercent: 0,
  delayMaxMs: 1,
  diskMaxMs: 1,
  slowDiskPercent: 0,
  appendEntriesMax: 100,
  appendBytesMax: 10_000,
  windowMessages: 100,
  snapshotEntries: 8,
  trailingEntries: 3,
  segmentBytesMax: 1_500,
  snapshotChunkBytes: 10_000,
};

/** Checks after every event that nodes with the same applied index have the same state. */
export class RepairCluster {
  readonly events = new EventQueue();
  readonly nodes: readonly SimNode[];
  readonly network: SimNetwork;
  readonly lines: string[] = [];
  /** The state digest at each applied index, from whichever node reached it first. */
  private readonly digests = new Map<number, unknown>();

  /** Creates stopped nodes with these disks, or with empty ones. */
  constructor(seed: string, disks: readonly Files[] = []) {
    const { events } = this;
    this.network = new SimNetwork(events, new Prng(`${seed}/network`), { options: OPTIONS });
    const shared = { ids: IDS, seed, options: OPTIONS, events, network: this.network };
    this.nodes = IDS.map((id, at) => {
      const node = new SimNode({
        ...shared,
        id,
        onEvent: (changed) => this.checkState(changed),
        trace: (line) => this.lines.push(`${events.now} ${line}`),
      });
      for (const [name, bytes] of disks[at] ?? []) node.disk.corrupt(name, bytes.slice());
      node.hasFlipped = true;
      return node;
    });
  }

  node(id: string): SimNode {
    return must(this.nodes.find((node) => node.id === id) ?? null, "unknown node");
  }

  startAll(): void {
    for (const node of this.nodes) node.start();
  }

  /** Runs the simulation until `condition` holds. Returns false if it does not within `ms`. */
  runUntil(condition: () => boolean, ms = TIMEOUT_MS): boolean {
    const end = this.events.now + ms;
    while (!condition()) {
      if (this.events.now > end || !this.events.step()) return false;
    }
    return true;
  }

  /** Like `runUntil`, but throws with the recent trace on a timeout. */
  waitFor(what: string, condition: () => boolean): void {
    assert(
      this.runUntil(condition),
      () => `timed out: ${what}\n${this.lines.slice(-60).join("\n")}`,
    );
  }

  /** The leader with the highest term, if any. */
  get leader(): SimNode | null {
    const leading = this.nodes.filter((node) => node.life?.raft.core.role.kind === "leader");
    leading.sort((a, b) => coreOf(b).term - coreOf(a).term);
    return leading[0] ?? null;
  }

  /** Writes through the leader. Returns whether the write was acknowledged within `ms`. */
  write(key: string, value: string, ms = TIMEOUT_MS): boolean {
    const data = putCommand(key, value);
    let isDone = false;
    let isSubmitted = false;
    return this.runUntil(() => {
      const { leader } = this;
      if (isSubmitted || leader === null) return isDone;
      isSubmitted = true;
      const life = must(leader.life, "the leader is not running");
      life.node.submit([data], (taken) => {
        if (typeof taken === "string") isSubmitted = false;
        else {
          life.node.whenApplied(taken, (outcome) => {
            if (outcome.kind === "applied") isDone = true;
            else isSubmitted = false;
          });
        }
      });
      return false;
    }, ms);
  }

  /** Submits a write to the leader, if there is one, without waiting. */
  submit(key: string, value: string): void {
    this.leader?.life?.node.submit([putCommand(key, value)], () => {});
  }

  /** Reads a key from a node's local store. */
  read(node: SimNode, key: string): string | null {
    const found = must(node.life, "the node is not running").store.get(
      keyFromBytes(byteStringToBytes(key)),
    );
    return found === null ? null : byteString(found.value);
  }

  /** Whether all nodes are up, not recovering, and have applied the leader's whole log. */
  get isConverged(): boolean {
    const { leader } = this;
    if (leader === null) return false;
    const { log, term } = coreOf(leader);
    // A leader knows the commit index only after it commits an entry of its own term.
    if (log.termAt(log.committed) !== term) return false;
    return this.nodes.every((node) => {
      if (!node.isUp || node.hasLost) return false;
      const core = coreOf(node);
      return core.recovering === null && core.log.applied === log.lastIndex;
    });
  }

  private checkState(node: SimNode): void {
    const { applied } = coreOf(node).log;
    const { digest } = must(node.life, "the node is not running").store;
    const known = this.digests.get(applied) ?? digest;
    assert(known === digest, () => `${node.id}: the state differs at index ${applied}`);
    this.digests.set(applied, digest);
  }

  /** Stops all nodes, and returns the files on their disks. */
  shutDown(): Files[] {
    for (const node of this.nodes) if (node.isUp) node.stop("power");
    return this.nodes.map(({ disk }) => filesOf(disk));
  }
}

function putCommand(key: string, value: string): Uint8Array {
  const put = {
    type: "put",
    key: keyFromBytes(byteStringToBytes(key)),
    value: byteStringToBytes(value),
  } as const;
  return encodeCommand({ ...put, conditions: [], returnPrevious: false });
}

export function filesOf(disk: SimNode["disk"]): Files {
  return new Map(disk.list().map((name) => [name, disk.read(name)]));
}

/** The last acknowledged value of each key. */
export type Acknowledged = ReadonlyMap<string, string>;

/** A cluster that has written, taken snapshots and stopped. */
export function populatedCluster(): {
  readonly disks: Files[];
  readonly acknowledged: Acknowledged;
} {
  const cluster = new RepairCluster("usual");
  cluster.startAll();
  const acknowledged = new Map<string, string>();
  for (let i = 0; i < 20; i++) {
    const [key, value] = [`key${i % 4}`, `value ${i}${"x".repeat((i * 37) % 120)}`];
    assert(cluster.write(key, value), () => cluster.lines.join("\n"));
    acknowledged.set(key, value);
    // Lets a paused snapshot finish before the next write.
    cluster.runUntil(() => false, 100);
  }
  cluster.waitFor("all nodes have converged", () => cluster.isConverged);
  return { disks: cluster.shutDown(), acknowledged };
}
