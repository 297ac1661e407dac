/** Majorities: `quorumReached` for commits, reads and contact, `tally` for votes. */
import type { VoterSets, NodeId } from "./types.ts";

export type VoteResult = "won" | "lost" | "pending";

/** How many of `count` members make a majority. */
export function majority(count: number): number {
  return Math.floor(count / 2) + 1;
}

/**
 * The largest value (an index, round or time) that a quorum has reached, given each member's
 * `value`. A joint configuration needs a majority of both the old and the new voters (§6). Returns
 * Infinity if there are no voters.
 */
export function quorumReached(config: VoterSets, value: (id: NodeId) => number): number {
  return Math.min(majorityValue(config.voters, value), majorityValue(config.outgoing, value));
}

/** Whether the voters for which `counts` is true form a quorum. */
export function isQuorum(config: VoterSets, counts: (id: NodeId) => boolean): boolean {
  return quorumReached(config, (id) => (counts(id) ? 1 : 0)) > 0;
}

function majorityValue(ids: readonly NodeId[], value: (id: NodeId) => number): number {
  if (ids.length === 0) return Number.POSITIVE_INFINITY;
  // Insertion sort, descending. This runs every turn, and `sort` has a high fixed cost.
  const values: number[] = [];
  for (const id of ids) {
    const reached = value(id);
    let at = values.length;
    for (; at > 0 && (values[at - 1] as number) < reached; at--)
      values[at] = values[at - 1] as number;
    values[at] = reached;
  }
  return values[majority(ids.length) - 1] as number;
}

/**
 * Returns the election result so far. `votes` maps a node to true if it granted its vote and false
 * if it denied it. Nodes that have not responded are absent.
 */
export function tally(config: VoterSets, votes: ReadonlyMap<NodeId, boolean>): VoteResult {
  const halves = [tallyOf(config.voters, votes), tallyOf(config.outgoing, votes)];
  if (halves.includes("lost")) return "lost";
  return halves.includes("pending") ? "pending" : "won";
}

function tallyOf(ids: readonly NodeId[], votes: ReadonlyMap<NodeId, boolean>): VoteResult {
  if (ids.length === 0) return "won";
  let granted = 0;
  let refused = 0;
  for (const id of ids) {
    const vote = votes.get(id);
    if (vote === true) granted += 1;
    else if (vote === false) refused += 1;
  }
  if (granted >= majority(ids.length)) return "won";
  return refused > ids.length - majority(ids.length) ? "lost" : "pending";
}
