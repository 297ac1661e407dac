/** Injects the faults of a schedule. */
import { type Configurations, hasIntactQuorum } from "./configurations.ts";
import type { EventQueue } from "./events.ts";
import type { SimNetwork } from "./network.ts";
import type { Operators } from "./operators.ts";
import type { Restarts } from "./restarts.ts";
import {
  type FollowUpFault,
  type Crash,
  type CutOff,
  type LeaderFault,
  linksWhere,
  type ScheduledFault,
  type Fault,
} from "./schedule.ts";
import type { NodeId } from "../../../src/core/raft/types.ts";
import { coreOf, leaderOf, type SimNode } from "./sim-node.ts";
import type { RareStateCounter } from "./rare-state-counter.ts";

export interface FaultInjectorDeps {
  readonly schedule: readonly ScheduledFault[];
  readonly events: EventQueue;
  readonly network: SimNetwork;
  readonly nodes: readonly SimNode[];
  readonly configurations: Configurations;
  readonly operators: Operators;
  readonly restarts: Restarts;
  readonly sometimes: RareStateCounter;
  /** Sends a linearizable read to the node. */
  readonly readAt: (node: SimNode) => void;
  readonly trace: (line: string) => void;
}

const SLEEP_MS_MIN = 100;

export class FaultInjector {
  private readonly deps: FaultInjectorDeps;
  private readonly leaderFaults = new Map<number, { afterMs: number; trouble: LeaderFault }[]>();
  /** The term of the latest observed leader. `leaders` counts the leaders so far. */
  private newestTerm = 0;
  private leaders = 0;
  /** Numbers the partitions, so that a timer does not heal a newer partition. */
  private cuts = 0;

  constructor(deps: FaultInjectorDeps) {
    this.deps = deps;
    for (const { when, trouble } of deps.schedule) {
      if ("leader" in when) {
        const planned = this.leaderFaults.get(when.leader) ?? [];
        this.leaderFaults.set(when.leader, planned);
        planned.push({ ...when, trouble: trouble as LeaderFault });
      } else {
        deps.events.after(when.at, () => this.unlessHealed(() => this.begin(trouble as Fault)));
      }
    }
  }

  /** Restores all links and disks. Stopped nodes restart at their scheduled times. */
  end(): void {
    const { network, nodes, trace } = this.deps;
    trace("peace");
    network.heal();
    for (const node of nodes) {
      node.diskFaults.failing = null;
      node.disk.limit(null);
      node.diskFaults.release();
    }
  }

  /** Schedules the leader faults when a new leader is elected. */
  afterEvent(node: SimNode): void {
    const { role, term } = coreOf(node);
    if (role.kind !== "leader" || this.newestTerm >= term) return;
    this.newestTerm = term;
    this.leaders += 1;
    for (const { afterMs, trouble } of this.leaderFaults.get(this.leaders) ?? []) {
      this.later(afterMs, () => this.injectLeaderFault(node, trouble));
    }
  }

  private later(afterMs: number, run: () => void): void {
    this.deps.events.after(afterMs, () => this.unlessHealed(run));
  }

  /** Restarts a process that exited on a disk failure, as a supervisor would. */
  died(node: SimNode): void {
    this.startLater(node, RESTART_MS);
  }

  /** Restarts the node after a delay, unless its machine has left by then. */
  private startLater(node: SimNode, afterMs: number): void {
    const { machine } = node;
    this.deps.events.after(afterMs, () => {
      if (node.isPresent && node.machine === machine && !node.isRunning) node.start();
    });
  }

  private unlessHealed(run: () => void): void {
    if (!this.deps.network.healed) run();
  }

  private begin(trouble: Fault): void {
    const { nodes, network, events, operators, sometimes, trace } = this.deps;
    const node = nodes["node" in trouble ? trouble.node : 0] as SimNode;
    switch (trouble.kind) {
      case "death":
        return this.crash(node, trouble);
      case "shutdown":
        return this.shutDown(node, trouble.downMs);
      case "blackout":
        trouble.downMs.forEach((downMs, at) => {
          this.crash(nodes[at] as SimNode, { how: "power", downMs, loss: null });
        });
        return sometimes.saw("all nodes were without power at once");
      case "pause":
        // Only longer pauses are simulated as a machine suspend.
        return node.pause(trouble.ms, trouble.ms > SLEEP_MS_MIN && trouble.ms % 3 === 0);
      case "hang":
        return this.hang(node, trouble.ms);
      case "fail":
        if (!node.isRunning || isFromCopy(node)) return;
        trace(`${node.id} the next ${trouble.of} fails`);
        node.diskFaults.failing = trouble.of;
        return;
      case "fill":
        return this.fill(node, trouble);
      case "partition":
        this.cuts += 1;
        trace(`partition ${trouble.links.join(" ")}`);
        return network.partition(trouble.links);
      case "clog":
        trace(`clog ${trouble.link} ${trouble.ms}`);
        return network.clog(trouble.link, events.now + trouble.ms);
      case "reset":
        return this.reset(trouble.at, trouble.cutMs);
      case "lease reads":
        node.leaseMs = trouble.leaseMs;
        return;
      case "change":
        return operators.change(trouble, (leader) => this.follow(leader, trouble.after));
      case "transfer":
        return operators.transfer(trouble, (leader) => this.follow(leader, trouble.after));
    }
  }

  private follow(leader: SimNode, after: FollowUpFault | null): void {
    if (after !== null)
      this.later(after.afterMs, () => this.injectLeaderFault(leader, after.trouble));
  }

  private injectLeaderFault(node: SimNode, trouble: LeaderFault): void {
    if (trouble.kind === "leader dies") return this.crash(node, trouble);
    if (trouble.kind === "leader is cut off") return this.cutOff(node, trouble);
    this.deps.operators.changeAt(node, trouble.wishes, () => {});
  }

  private cutOff(node: SimNode, trouble: CutOff): void {
    const { network, nodes, trace } = this.deps;
    const own = nodes.indexOf(node);
    const side = new Set([own, ...trouble.with.map((place) => (own + place) % nodes.length)]);
    const links = linksWhere(nodes.length, (from, to) => side.has(from) !== side.has(to));
    trace(`${node.id} leads, and is cut off: ${links.join(" ")}`);
    network.partition(links);
    const cut = ++this.cuts;
    this.later(trouble.ms, () => {
      if (this.cuts === cut) network.partition([]);
    });
    if (trouble.readAfterMs === undefined) return;
    const readers = nodes.filter((other, at) => other !== node && side.has(at));
    this.later(trouble.readAfterMs, () => readers.forEach(this.deps.readAt));
  }

  /** For `cutMs`, the leader's messages do not reach those nodes either. */
  private reset(at: readonly number[], cutMs: number): void {
    const { network, nodes, events, trace } = this.deps;
    const leader = leaderOf(nodes);
    if (leader === null) return;
    const others = nodes.filter((node, place) => node !== leader && at.includes(place));
    trace(`${leader.id} leads, and is reset at ${others.map(({ id }) => id).join(" ")}`);
    for (const node of others) {
      network.clog(`${leader.id}>${node.id}`, events.now + cutMs);
      const input = { type: "disconnected", peer: leader.id } as const;
      node.run(node.generation, () => node.life?.node.enqueue(input));
    }
  }

  /** Shuts the node down cleanly, and cuts power as soon as the process may exit. */
  private shutDown(node: SimNode, downMs: number): void {
    if (!node.isUp || node.clock.isPaused) return;
    const { generation } = node;
    this.deps.trace(`${node.id} shuts down`);
    this.deps.restarts.shutDown(node, () =>
      this.later(0, () => {
        if (node.generation === generation) this.crash(node, { how: "power", downMs, loss: null });
      }),
    );
  }

  private crash(node: SimNode, { how, downMs, loss }: Crash): void {
    if (!node.isRunning || isFromCopy(node)) return;
    node.stop(how);
    if (loss !== null && this.mayLose(node)) {
      if (loss !== "copy" || this.isCopyOutdated(node)) node.lose(loss);
    }
    node.copies.make(node.disk);
    this.startLater(node, downMs);
  }

  /**
   * Allows data loss only if every possible configuration keeps an intact quorum to recover from. A
   * node that starts with a damaged disk considers only its bootstrap configuration.
   */
  mayLose(node: SimNode): boolean {
    const { nodes, configurations, operators } = this.deps;
    if (operators.hasPendingChange || !node.canRecover) return false;
    const hasLost = (id: NodeId) =>
      nodes.some((other) => other.id === id && (other === node || other.hasLost));
    return configurations.possible.every((config) => hasIntactQuorum(config, hasLost));
  }

  /**
   * Whether all other nodes have seen a later start of the node than its disk copy records. Any
   * other node would accept the copy as current (docs/DESIGN-NOTES.md#older-copies).
   */
  private isCopyOutdated(node: SimNode): boolean {
    const others = this.deps.nodes.filter((one) => one.isPresent && one !== node);
    const known = others.map(({ copies }) => copies);
    return node.copies.isOutdatedFor(known, node.id);
  }

  /** Fills the disk temporarily. A new machine may have the name when the space is freed. */
  private fill(node: SimNode, { free, ms }: { readonly free: number; readonly ms: number }): void {
    const { sometimes, trace } = this.deps;
    trace(`${node.id} has ${free} bytes left on its disk`);
    node.disk.limit(free);
    this.later(ms, () => {
      if (node.disk.isStuck) sometimes.saw("a write waited for disk space");
      node.disk.limit(null);
    });
  }

  private hang(node: SimNode, ms: number): void {
    if (!node.isRunning) return;
    node.hangDisk();
    const { generation } = node;
    this.later(ms, () => {
      if (node.generation === generation) node.diskFaults.release();
    });
  }
}

const RESTART_MS = 500;

/**
 * Whether the node runs on a rolled-back disk and has not detected that yet. Another restart would
 * make the rollback undetectable: see docs/DESIGN-NOTES.md#older-copies.
 */
function isFromCopy({ isRolledBack, identity }: SimNode): boolean {
  return isRolledBack && identity?.since !== null;
}
