/** Runs in which all disks or all processes are slow for a long time, and leaders die meanwhile. */
import type { Core } from "../../../src/core/raft/core.ts";
import { assert, must } from "../../../src/lib/assert.ts";
import type { Prng } from "../../support/prng.ts";
import type { EventQueue } from "./events.ts";
import { ELECTION_MS, type SwarmOptions } from "./options.ts";
import type { RareStateCounter } from "./rare-state-counter.ts";
import { coreOf, leaderOf, type SimNode } from "./sim-node.ts";

export interface Slowdown {
  /** With `some disks`, every second node keeps a fast disk. */
  readonly of: "all disks" | "some disks" | "all processes";
  /** The longest sync, or the longest pause of a process. */
  readonly ms: number;
  /** The shortest sync or pause, as a percentage of `ms`. */
  readonly minPercent: number;
  /** Whether the cluster already starts on the slow hardware. */
  readonly isFromStart: boolean;
}

/** Invariant I14 in steps. A step is an election timeout, plus one slow sync or two pauses. */
const COMMIT_STEPS = 5;
const ELECTION_STEPS = 20;
const START_STEPS = 40;
const STEADY_STEPS = 12;
/** The response to a probe waits for the running sync, and then for its own. */
const PROBE_STEPS = 2;
/** How long a slow process runs between two pauses. */
const RUN_MS = 15;
/** All processes become slow within this time. One that stayed fast would rightly take over. */
const ONSET_MS = 100;

/** Draws a slowdown, and removes the faults that would excuse a cluster for stopping. */
export function drawSlowdown(random: Prng, drawn: SwarmOptions) {
  const of = random.pick(["all disks", "all disks", "some disks", "all processes"] as const);
  const slowdown: Slowdown = {
    of,
    ms: random.pick(of === "all processes" ? [100, 400, 1_000] : [400, 700, 2_000, 5_000]),
    minPercent: random.pick([100, 70]),
    isFromStart: random.chance(25),
  };
  const options: SwarmOptions = {
    ...drawn,
    nodes: random.pick([3, 3, 4, 5, 7]),
    spares: 0,
    lossPercent: 0,
    // Late duplicates of its heartbeats would keep a dead leader alive.
    repeatDelayMaxMs: 10,
    linkMessagesMax: 1_000,
    slowDiskPercent: 0,
    roomMs: 0,
    clientPauseMaxMs: 300,
    // With the tiny limits of other runs, one entry would take several syncs or round trips.
    appendEntriesMax: 100,
    appendBytesMax: 10_000,
    windowBytes: 1_000_000,
    snapshotEntries: 1_000,
    segmentBytesMax: 100_000,
  };
  return { slowdown, options };
}

export interface SlowHardwareDeps {
  readonly slowdown: Slowdown;
  readonly nodes: readonly SimNode[];
  readonly events: EventQueue;
  readonly random: Prng;
  readonly sometimes: RareStateCounter;
  readonly runWhile: (shouldContinue: () => boolean) => Promise<void>;
}

export class SlowHardware {
  private readonly deps: SlowHardwareDeps;
  private readonly stepMs: number;
  private isSlow = false;

  constructor(deps: SlowHardwareDeps) {
    this.deps = deps;
    // The timers of a slow process advance by about one heartbeat interval in each pause.
    const { of, ms } = deps.slowdown;
    this.stepMs = (of === "all processes" ? 2 : 1) * ms + ELECTION_MS;
  }

  async run(): Promise<void> {
    const { slowdown, nodes, sometimes } = this.deps;
    if (slowdown.isFromStart) this.begin();
    await this.expectCommit(START_STEPS, "after the start");
    // A first election may have been contested.
    await this.wait(COMMIT_STEPS);
    await this.expectCommit(ELECTION_STEPS, "after the start");
    if (!slowdown.isFromStart) this.begin();
    await this.expectSteadyService();
    for (let dead = 1; 2 * dead < nodes.length; dead++) {
      must(leaderOf(nodes), "there is no leader").stop("power");
      await this.expectCommit(ELECTION_STEPS, "after the leader died");
    }
    sometimes.saw(`a leader was replaced while ${slowdown.of} were slow`);
    this.isSlow = false;
    for (const node of nodes) if (!node.isRunning) node.start();
  }

  private begin(): void {
    const { slowdown, nodes, events, random } = this.deps;
    const drawMs = () => random.between((slowdown.ms * slowdown.minPercent) / 100, slowdown.ms);
    this.isSlow = true;
    for (const [at, node] of nodes.entries()) {
      const pause = () => {
        if (!this.isSlow) return;
        const ms = drawMs();
        node.pause(ms, false);
        events.after(ms + RUN_MS, pause);
      };
      if (slowdown.of === "all processes") events.after(random.below(ONSET_MS), pause);
      else if (slowdown.of === "all disks" || at % 2 === 0)
        node.diskFaults.extraSyncMs = () => (this.isSlow ? drawMs() : 0);
    }
  }

  /** Among equals, the leader stays, all nodes stay ready, and reads do not wait for a sync. */
  private async expectSteadyService(): Promise<void> {
    const { slowdown, nodes, events } = this.deps;
    const termOf = () => Math.max(...nodes.map((node) => (node.isUp ? coreOf(node).term : 0)));
    const term = termOf();
    const isEqual = slowdown.of !== "some disks";
    for (const until = events.now + STEADY_STEPS * this.stepMs; events.now < until; ) {
      await this.expectCommit(isEqual ? COMMIT_STEPS : ELECTION_STEPS, "on slow hardware");
      if (!isEqual) continue;
      assert(termOf() === term, "the leader changed, although no node is faster");
      const isHung = nodes.some(({ life }) => life?.node.status().diskHangs);
      assert(!isHung, "a disk counts as hung, although no disk is faster");
      if (slowdown.of === "all disks") await this.expectReadsWithoutDisks();
    }
  }

  private async expectReadsWithoutDisks(): Promise<void> {
    const { nodes, events, runWhile } = this.deps;
    const leader = coreOf(must(leaderOf(nodes), "there is no leader"));
    const { committed } = leader.log;
    const startedAt = events.now;
    const probed = new Set<SimNode>();
    await runWhile(() => {
      const behind = nodes.filter((node) => coreOf(node).log.applied < committed);
      for (const node of behind) {
        if (hasAppliedProbe(leader, node)) probed.add(node);
        const limitMs = 2 * ELECTION_MS + (probed.has(node) ? PROBE_STEPS * this.stepMs : 0);
        assert(events.now <= startedAt + limitMs, "a follower's reads wait for its disk");
      }
      return behind.length > 0;
    });
  }

  /** A leader must commit an entry that no log has yet. */
  private async expectCommit(steps: number, when: string): Promise<void> {
    const { nodes, events, runWhile } = this.deps;
    const last = Math.max(...nodes.map((node) => (node.isUp ? coreOf(node).log.lastIndex : 0)));
    const hasCommitted = () =>
      nodes.some((node) => node.leads && coreOf(node).log.committed > last);
    const deadline = events.now + steps * this.stepMs;
    await runWhile(() => !hasCommitted() && events.now < deadline);
    assert(hasCommitted(), `no commit within ${steps} slow steps ${when}`);
  }

  private wait(steps: number): Promise<void> {
    const { events, runWhile } = this.deps;
    const until = events.now + steps * this.stepMs;
    return runWhile(() => events.now < until);
  }
}

/** Such a follower gets further entries only when its disk has acknowledged the probe. */
function hasAppliedProbe({ role }: Core, node: SimNode): boolean {
  const progress = role.kind === "leader" ? role.progress.get(node.id) : undefined;
  return progress?.mode === "probe" && coreOf(node).log.applied >= progress.nextIndex - 1;
}
