/** A simulated cluster with fast disks and a reliable network, for checks of time bounds. */
import { setImmediate as othersHaveRun } from "node:timers/promises";
import { NO_QUOTA } from "../../../src/core/kv/state.ts";
import { assert } from "../../../src/lib/assert.ts";
import type { NodeId } from "../../../src/core/raft/types.ts";
import { type Call, callWithTimeout } from "../../../src/net/request/call.ts";
import { Prng } from "../../support/prng.ts";
import { EventQueue } from "./events.ts";
import { SimNetwork } from "./network.ts";
import { drawOptions, raftOptions } from "./options.ts";
import { SimNode } from "./sim-node.ts";
import { SimServices } from "./sim-service.ts";

export const TIMEOUT_MS = 5_000;
/** No time bound holds on a lossy network. */
const RELIABLE = {
  lossPercent: 0,
  // Late copies of a dead leader's heartbeats would delay the election.
  repeatDelayMaxMs: 10,
  linkMessagesMax: 1_000,
  delayMaxMs: 5,
  diskMaxMs: 3,
  slowDiskPercent: 0,
  appendEntriesMax: 100,
  appendBytesMax: 10_000,
  snapshotEntries: 1_000,
};

export class ReliableCluster {
  readonly events = new EventQueue();
  readonly random: Prng;
  readonly services: SimServices;
  readonly nodes: readonly SimNode[];
  readonly network: SimNetwork;
  readonly errors: unknown[] = [];
  /** The members that report a nearly full disk. */
  readonly lowDisks = new Set<NodeId>();
  trace: (line: string) => void = () => {};

  /** `given` replaces options of the simulator, and `limits` those of the service. */
  constructor(seed: string, given = {}, limits = {}) {
    const events = this.events;
    this.random = new Prng(`${seed}/locks`);
    const nodes = this.random.pick([3, 3, 5]);
    const options = { ...drawOptions(new Prng(`${seed}/options`)), ...RELIABLE, nodes, ...given };
    const network = new SimNetwork(events, new Prng(`${seed}/network`), { options });
    this.network = network;
    const capacity = ({ raft }) => ({ ...NO_QUOTA, isDiskLow: this.lowDisks.has(raft.core.id) });
    const { electionMs } = raftOptions(options);
    const services = new SimServices({ events, network, electionMs, capacity, limits });
    this.services = services;
    const ids = Array.from({ length: options.nodes }, (_, at) => `n${at + 1}` as NodeId);
    const shared = { ids, seed, options, events, network };
    this.nodes = ids.map(
      (id) =>
        new SimNode({
          ...shared,
          id,
          trace: (line) => this.trace(line),
          onEvent: (node) => this.onEvent(node),
          onStart: (node, life) => services.start(node, life),
          onChange: (node, now) => services.changed(node, now),
        }),
    );
  }

  /** Called after every event that may have changed the node. */
  protected onEvent(_node: SimNode): void {}

  /** All clocks run at the same rate. */
  call(timeoutMs = TIMEOUT_MS): Call {
    return callWithTimeout(timeoutMs, { now: () => this.events.time });
  }

  async settle<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false;
    const settle = () => (isSettled = true);
    promise.then(settle, settle);
    await this.runUntil("a request ends", 2 * TIMEOUT_MS, () => isSettled);
    return promise;
  }

  runFor(ms: number): Promise<void> {
    const end = this.events.now + ms;
    return this.runUntil("time passes", Number.POSITIVE_INFINITY, () => this.events.now >= end);
  }

  async runUntil(what: string, withinMs: number, isDone: () => boolean): Promise<void> {
    const deadline = this.events.now + withinMs;
    while (!isDone()) {
      if (this.services.hasSettled) {
        this.services.hasSettled = false;
        await othersHaveRun();
      }
      if (this.errors.length > 0) throw this.errors[0];
      assert(this.events.step() && this.events.now <= deadline, `timed out: ${what}`);
    }
  }
}
