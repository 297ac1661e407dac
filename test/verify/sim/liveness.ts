/** Invariant I14 under lasting faults: a healthy majority serves, whatever else is broken. */
import { isVoter, memberOf } from "../../../src/core/raft/membership.ts";
import { assert } from "../../../src/lib/assert.ts";
import type { Prng } from "../../support/prng.ts";
import type { Clients } from "./clients.ts";
import { type Configurations, hasIntactQuorum } from "./configurations.ts";
import { LastingFaults, type LastingFaultsDeps, ONSET_MS } from "./lasting-faults.ts";
import type { Operators } from "./operators.ts";
import { ELECTION_MS, type SwarmOptions } from "./options.ts";
import type { RareStateCounter } from "./rare-state-counter.ts";
import { linksWhere } from "./schedule.ts";
import type { Sessions } from "./sessions.ts";
import { leaderOf, type SimNode } from "./sim-node.ts";
import type { SimServices } from "./sim-service.ts";

/** Steady service must begin within this many election timeouts after the onset of the faults. */
const BOUND_ELECTIONS = 40;
/** Service is steady if no request fails for this long. */
const STEADY_MS = 10 * ELECTION_MS;
/** A node that does not serve must notice that within this time: two of its own read probes. */
const UNREADY_MS = 14_000;
const MAJORITY_TIMEOUT_MS = 60_000;

/** Shortens the random faults, and removes the limits under which a healthy node is slow. */
export function livenessOptions(random: Prng, drawn: SwarmOptions): SwarmOptions {
  return {
    ...drawn,
    nodes: random.pick([3, 5]),
    spares: Math.min(drawn.spares, 3),
    clients: Math.min(drawn.clients, 3),
    clientPauseMaxMs: Math.max(drawn.clientPauseMaxMs, 60),
    delayMaxMs: Math.min(drawn.delayMaxMs, 20),
    // Late duplicates of its heartbeats would keep a dead leader alive.
    repeatDelayMaxMs: Math.min(drawn.repeatDelayMaxMs, 1_000),
    diskMaxMs: Math.min(drawn.diskMaxMs, 10),
    slowDiskPercent: 0,
    roomMs: 0,
    appendEntriesMax: 100,
    appendBytesMax: 10_000,
    windowBytes: 1_000_000,
    segmentBytesMax: 100_000,
    snapshotChunkBytes: 10_000,
    trouble: { ...drawn.trouble, lastsMs: random.between(1_000, 6_000) },
  };
}

export interface LivenessDeps extends LastingFaultsDeps {
  readonly nodes: readonly SimNode[];
  readonly configurations: Configurations;
  readonly operators: Operators;
  readonly services: SimServices;
  readonly clients: Clients;
  readonly sessions: Sessions;
  readonly sometimes: RareStateCounter;
  readonly runWhile: (shouldContinue: () => boolean) => Promise<void>;
  /** Whether the cluster could recover from the loss of this node's data. */
  readonly mayLose: (node: SimNode) => boolean;
}

type Operation = "put" | "get";

export class Liveness {
  private readonly deps: LivenessDeps;
  private readonly faults: LastingFaults;
  private majority: readonly SimNode[] = [];

  constructor(deps: LivenessDeps) {
    this.deps = deps;
    this.faults = new LastingFaults(deps);
  }

  /** The random faults must have ended. The cluster need not have recovered from them. */
  async run(): Promise<void> {
    const { nodes, random, clients, sessions, trace } = this.deps;
    // A write reveals a hung disk, so some clusters get none at first.
    const isIdle = random.chance(20);
    // Most runs need a leader, so that the faults can hit it.
    if (random.chance(60)) await this.wait(6 * ELECTION_MS);
    if (isIdle) {
      clients.stop();
      sessions.stop();
      await this.wait(20 * ELECTION_MS);
    } else if (random.chance(30)) await this.beginChange();
    else if (random.chance(40)) {
      await this.leaveBehind([random.pick(nodes.filter((node) => !node.leads))]);
    }
    const majority = await this.pickMajority();
    this.majority = majority;
    trace(`lasting: ${majority.map(({ id }) => id).join(" ")} are healthy`);
    this.noteRareStates();
    for (const node of majority) if (!node.isRunning) node.start();
    const faulty = nodes.filter((node) => node.isPresent && !majority.includes(node));
    this.faults.begin(majority, faulty);
    await this.wait(ONSET_MS);
    if (isIdle) await this.expectSteadyService(["get"]);
    await this.expectSteadyService(["put", "get"]);
    await this.expectTrueReadiness();
    this.faults.end();
    if (isIdle) clients.start();
  }

  /**
   * A follower loses its disk and recovers. A smallest majority that includes it then loses the
   * leader. The cluster must be free of faults at the start.
   */
  async runWithRecoveredVoter(): Promise<void> {
    const { nodes, configurations, random, sometimes, mayLose, trace } = this.deps;
    const followers = nodes.filter(
      (node) =>
        node.isUp &&
        !node.leads &&
        this.isMember(node) &&
        configurations.possible.every((config) => isVoter(config, node.id)),
    );
    const eligible = followers.filter(mayLose);
    if (eligible.length === 0) return;
    const recovered = random.pick(eligible);
    await this.wipeAndRecover(recovered);
    const others = nodes.filter((node) => node.isUp && !node.hasLost && !node.leads);
    if (!others.includes(recovered) || !this.isMajority(others)) return;
    const majority = this.smallestMajority(others, (node) => Number(node === recovered));
    this.majority = majority;
    trace(`lasting: ${recovered.id} has recovered, in ${majority.map(({ id }) => id).join(" ")}`);
    // With the shortest log, the node must vote. With the longest, it must be elected.
    const mustVote = random.chance(70);
    await this.leaveBehind(mustVote ? [recovered] : majority.filter((node) => node !== recovered));
    const faulty = nodes.filter((node) => !majority.includes(node));
    this.faults.separate(majority, faulty);
    if (faulty.some(({ leads }) => leads)) sometimes.saw("an election needed a recovered node");
    await this.expectSteadyService(["put", "get"]);
  }

  private async wipeAndRecover(node: SimNode): Promise<void> {
    const { events, random, runWhile } = this.deps;
    node.stop("power");
    node.lose("disk");
    node.start();
    const deadline = events.now + MAJORITY_TIMEOUT_MS;
    await runWhile(() => node.hasLost && events.now < deadline);
    assert(!node.hasLost, () => `${node.id} does not recover in a healthy cluster`);
    // A restart clears what the recovery left in memory, and reads what it left on disk.
    if (!node.isRunning || !random.chance(25)) return;
    node.stop("power");
    node.start();
    await this.wait(2 * ELECTION_MS);
  }

  private beginChange(): Promise<void> {
    const { operators, random } = this.deps;
    const type = random.pick(["join", "promote", "demote", "remove"] as const);
    const wishes = [{ type, pick: random.below(1_000) }];
    operators.change({ asked: null, wishes, after: null }, () => {});
    return this.wait(random.between(1, 30));
  }

  /** Isolates followers for a while, so that they lack entries and may need a snapshot. */
  private async leaveBehind(followers: readonly SimNode[]): Promise<void> {
    const { nodes, network } = this.deps;
    const isBehind = (at: number) => followers.includes(nodes[at]);
    network.partition(linksWhere(nodes.length, (from, to) => isBehind(from) || isBehind(to)));
    await this.wait(8 * ELECTION_MS);
    network.partition([]);
  }

  /** Picks a majority from which no node can be left out. Mostly it excludes the leader. */
  private async pickMajority(): Promise<readonly SimNode[]> {
    const { nodes, operators, events, random, runWhile } = this.deps;
    const intact = () => nodes.filter((node) => node.isPresent && !node.hasLost);
    const exists = () => !operators.hasPendingChange && this.isMajority(intact());
    const deadline = events.now + MAJORITY_TIMEOUT_MS;
    await runWhile(() => !exists() && events.now < deadline);
    assert(exists(), "no majority has its data");
    const leader = random.chance(80) ? leaderOf(nodes) : null;
    const ranks = new Map(nodes.map((node) => [node, node === leader ? -1 : random.below(1_000)]));
    return this.smallestMajority(intact(), (node) => ranks.get(node));
  }

  /** Leaves out as many nodes as possible, those of the lowest rank first. */
  private smallestMajority(
    nodes: readonly SimNode[],
    rankOf: (node: SimNode) => number,
  ): readonly SimNode[] {
    let majority = nodes;
    for (const node of nodes.toSorted((a, b) => rankOf(a) - rankOf(b))) {
      const rest = majority.filter((other) => other !== node);
      if (this.isMajority(rest)) majority = rest;
    }
    return majority;
  }

  /** Whether the nodes are a quorum, however the membership changes in progress end. */
  private isMajority(nodes: readonly SimNode[]): boolean {
    const present = this.deps.nodes.filter(({ isPresent }) => isPresent);
    return this.deps.configurations.possible.every((config) => {
      const members = nodes.filter(({ id, epoch }) => memberOf(config, id)?.epoch === epoch);
      // A joining member without a machine is never promoted.
      const existing = config.members.filter(({ id }) => present.some((node) => node.id === id));
      const isMissing = (id: string) => !members.some((node) => node.id === id);
      return hasIntactQuorum({ ...config, members: existing }, isMissing);
    });
  }

  private noteRareStates(): void {
    const { configurations, sometimes } = this.deps;
    const { possible } = configurations;
    if (possible.length > 1) sometimes.saw("lasting faults began during a membership change");
    if (possible[0].learners.length > 0) sometimes.saw("lasting faults began beside a learner");
  }

  private async expectSteadyService(operations: readonly Operation[]): Promise<void> {
    const { events, trace } = this.deps;
    const startedAt = events.now;
    let steadyFrom = startedAt;
    while (events.now - steadyFrom < STEADY_MS) {
      const due = this.nodesThatMustServe();
      const failed = await this.failingAmong(due, operations);
      if (due.length === 0 || failed.length > 0) steadyFrom = events.now;
      assert(steadyFrom - startedAt <= BOUND_ELECTIONS * ELECTION_MS, () => {
        const what = operations.join(" and ");
        return `a healthy majority does not serve ${what}: ${this.describeLeader()}`;
      });
    }
    trace(`lasting: steady after ${steadyFrom - startedAt} ms`);
  }

  /**
   * A leader outside the majority may stay while it commits. Nodes do not relay messages, so a
   * member without a link to it is only required to be unready.
   */
  private nodesThatMustServe(): readonly SimNode[] {
    const leader = leaderOf(this.deps.nodes);
    if (leader === null) return [];
    return this.majority.filter(
      (node) => this.isMember(node) && this.faults.areLinked(node, leader),
    );
  }

  /** Every member that runs without interruption must serve, or stop being ready. */
  private async expectTrueReadiness(): Promise<void> {
    const { nodes, events, services } = this.deps;
    const isReady = (node: SimNode) =>
      services
        .serviceOf(node)
        ?.checks()
        .every(({ ok }) => ok);
    const deadline = events.now + UNREADY_MS;
    let left = nodes.filter((node) => !this.faults.interrupted.has(node));
    while (left.length > 0) {
      assert(events.now < deadline, () => `${left[0].id} is ready, but does not serve`);
      const ready = left.filter((node) => this.isMember(node) && isReady(node));
      left = await this.failingAmong(ready, ["put", "get"]);
    }
  }

  /** Sends each operation to each node, and resolves to the nodes at which one has failed. */
  private async failingAmong(nodes: readonly SimNode[], operations: readonly Operation[]) {
    const failed = new Set<SimNode>();
    let pending = nodes.length * operations.length;
    for (const node of nodes) {
      for (const operation of operations) {
        this.deps.clients.probe(node, operation, (isOk) => {
          pending -= 1;
          if (!isOk) failed.add(node);
        });
      }
    }
    await this.wait(ELECTION_MS);
    await this.deps.runWhile(() => pending > 0);
    return [...failed];
  }

  private isMember(node: SimNode): boolean {
    return node.isPresent && !this.deps.configurations.hasLeft(node);
  }

  private describeLeader(): string {
    const leader = leaderOf(this.deps.nodes);
    if (leader === null) return "there is no leader";
    if (leader.life.store.quota.isDiskLow) return "the cluster counts as full";
    if (leader.diskFaults.hangs) return "the leader's disk hangs";
    return `the leader is ${this.majority.includes(leader) ? "in" : "outside"} the majority`;
  }

  private wait(ms: number): Promise<void> {
    const { events, runWhile } = this.deps;
    const until = events.now + ms;
    return runWhile(() => events.now < until);
  }
}
