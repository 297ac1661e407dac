/** The model's history variables, and the invariants across nodes that are checked with them. */
import { majority } from "../../../src/core/raft/quorum.ts";
import type { View } from "./node-model.ts";

/** The facts about the past that constrain future states. */
export interface Witness {
  /** The index of each term's leader; -1 if it has had none. */
  readonly leaders: readonly number[];
  /** All entries ever committed, in order. */
  readonly committed: readonly string[];
  /** For each committed entry, the term of the first node that saw it committed. */
  readonly seenIn: readonly number[];
}

export const emptyWitness: Witness = { leaders: [], committed: [], seenIn: [] };

/** Returns the updated witness after an event at node `at`, or a violation message. */
export function observe(witness: Witness, nodes: readonly View[], at: number): Witness | string {
  const node = nodes[at] as View;
  return (
    logsMatch(nodes, node) ??
    asFailure(observeLeader(witness, node, at), (seen) => observeCommits(seen, nodes, node))
  );
}

function asFailure<T>(result: T | string, next: (value: T) => T | string): T | string {
  return typeof result === "string" ? result : next(result);
}

/**
 * Invariant I1: a term has at most one leader. Invariant I4: a leader has all committed entries.
 */
function observeLeader(witness: Witness, node: View, at: number): Witness | string {
  if (node.role !== "leader") return witness;
  const { leaders, committed, seenIn } = witness;
  const known = leaders[node.term] ?? -1;
  if (known === at) return witness;
  if (known !== -1) return `I1: term ${node.term} has two leaders`;
  for (const [i, entry] of committed.entries()) {
    if ((seenIn[i] as number) < node.term && node.log[i] !== entry) {
      return `I4: the leader of term ${node.term} lacks committed entry ${i + 1}`;
    }
  }
  const length = Math.max(leaders.length, node.term + 1);
  const next = Array.from({ length }, (_, term) => leaders[term] ?? -1);
  next[node.term] = at;
  return { ...witness, leaders: next };
}

/**
 * Invariant I5: an index has one committed entry. Invariant I6: a committed entry is durable on a
 * quorum.
 */
function observeCommits(witness: Witness, nodes: readonly View[], node: View): Witness | string {
  const { committed } = witness;
  for (let i = 0; i < Math.min(node.committed, committed.length); i++) {
    if (node.log[i] !== committed[i]) return `I5: two entries are committed at ${i + 1}`;
  }
  if (node.committed <= committed.length) return witness;
  const newlyCommitted = node.log.slice(committed.length, node.committed);
  for (const [i, entry] of newlyCommitted.entries()) {
    const holders = nodes.filter(({ diskLog }) => diskLog[committed.length + i] === entry).length;
    if (holders < majority(nodes.length)) {
      return `I6: entry ${committed.length + i + 1} is committed, but only on ${holders} disks`;
    }
  }
  return {
    ...witness,
    committed: [...committed, ...newlyCommitted],
    seenIn: [...witness.seenIn, ...newlyCommitted.map(() => node.term)],
  };
}

/** Invariant I3: if two logs have the same term at an index, they are equal up to that index. */
function logsMatch(nodes: readonly View[], node: View): string | null {
  for (const other of nodes) {
    if (other === node) continue;
    let matches = false;
    for (let i = Math.min(node.log.length, other.log.length) - 1; i >= 0; i--) {
      const [mine, theirs] = [node.log[i] as string, other.log[i] as string];
      if (matches && mine !== theirs) return `I3: logs differ at ${i + 1}, and agree after it`;
      matches ||= Number.parseInt(mine, 10) === Number.parseInt(theirs, 10);
      if (matches && mine !== theirs) return `I3: entries at ${i + 1} differ in one term`;
    }
  }
  return null;
}
