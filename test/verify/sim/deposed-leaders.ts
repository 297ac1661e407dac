/**
 * Reads at a follower of a deposed leader. A leader without a quorum steps down before the others
 * time out, so a partition alone rarely leaves two leaders. A transfer elects the other at once.
 */
import type { Prng } from "../../support/prng.ts";
import { ELECTION_MS, NAMES_MAX, type SwarmOptions } from "./options.ts";
import type { RareStateCounter } from "./rare-state-counter.ts";
import { nameCount, type ScheduledFault } from "./schedule.ts";
import type { SimNode, SimProcess } from "./sim-node.ts";

/** The fewest voters that still have a quorum without the leader and one follower. */
const VOTERS_MIN = 5;
const CUT_MS = 2 * ELECTION_MS;
const FAULT_EVERY_MS = 3_000;

/** Few transfers succeed among frequent faults, so these runs have fewer. */
export function deposalOptions(options: SwarmOptions): SwarmOptions {
  const nodes = Math.max(options.nodes, VOTERS_MIN);
  const spares = Math.min(options.spares, NAMES_MAX - nodes);
  const trouble = { ...options.trouble, everyMs: FAULT_EVERY_MS, deposePercent: 0 };
  return { ...options, nodes, spares, lossPercent: 0, trouble };
}

/** Schedules transfers, just after which the old leader is cut off with one follower that reads. */
export function drawDeposedLeaders(random: Prng, options: SwarmOptions): ScheduledFault[] {
  const schedule: ScheduledFault[] = [];
  const pauseMs = (): number => random.between(CUT_MS, 2 * CUT_MS);
  for (let at = pauseMs(); at < options.trouble.lastsMs; at += pauseMs()) {
    const trouble = {
      kind: "leader is cut off",
      with: [random.between(1, nameCount(options) - 1)],
      ms: CUT_MS,
      readAfterMs: random.between(ELECTION_MS / 3, ELECTION_MS),
    } as const;
    // The target must get the request to campaign, but its vote requests must be lost.
    const after = { afterMs: random.between(1, options.delayMaxMs + 1), trouble };
    schedule.push({ when: { at }, trouble: { kind: "transfer", asked: null, to: null, after } });
  }
  return schedule;
}

/** Counts the requests for which only the lack of a quorum prevents a stale read index. */
export function observeDeposedLeader(
  { raft: { core }, node: { forwardedReads } }: SimProcess,
  nodes: readonly SimNode[],
  sometimes: RareStateCounter,
): void {
  const isAhead = ({ life }: SimNode): boolean =>
    life !== null && life.raft.core.log.committed > core.log.lastIndex;
  const confirm = forwardedReads.confirm.bind(forwardedReads);
  forwardedReads.confirm = (from, request) => {
    const isOwnFollower = core.role.kind === "leader" && request.confirmation?.term === core.term;
    if (isOwnFollower && nodes.some(isAhead)) {
      sometimes.saw("a follower asked a deposed leader for a read index");
    }
    return confirm(from, request);
  };
}
