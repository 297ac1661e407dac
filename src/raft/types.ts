/** The basic types of Raft: nodes, positions in the log, terms, and members. */
import { assert } from "../lib/assert.ts";
import type { Brand } from "../lib/brand.ts";

/** The name of a node: see NODE_ID_RULE. */
export type NodeId = Brand<string, "NodeId">;
/** Position in the log. The first entry has index 1; 0 means "before the log". */
export type Index = Brand<number, "Index">;
/** Election epoch. At most one leader exists per term. */
export type Term = Brand<number, "Term">;
/**
 * For how many milliseconds the cluster has had a leader so far. Each entry has the cluster time at
 * which its leader made it, and it never decreases along the log. It stops while there is no
 * leader, so a deadline in cluster time may be late but is never early.
 */
export type ClusterTime = Brand<number, "ClusterTime">;

export function asIndex(value: number): Index {
  assert(Number.isSafeInteger(value) && value >= 0, () => `not an index: ${value}`);
  return value as Index;
}

export function asTerm(value: number): Term {
  assert(Number.isSafeInteger(value) && value >= 0, () => `not a term: ${value}`);
  return value as Term;
}

export const NODE_ID = /^[A-Za-z0-9._-]{1,128}$/;
export const NODE_ID_RULE = "1-128 characters of A-Z a-z 0-9 . _ -";

export function isNodeId(text: string): text is NodeId {
  return NODE_ID.test(text);
}

/** What a node must remember after a crash. It is on disk before a response depends on it. */
export interface HardState {
  readonly term: Term;
  /** The node that got this node's vote in `term`. */
  readonly vote: NodeId | null;
}

/** The position of an entry. No two different entries of a cluster have the same position. */
export interface Position {
  readonly index: Index;
  readonly term: Term;
}

export interface Member {
  readonly id: NodeId;
  /** The URL for other nodes. */
  readonly peerUrl: string;
  /** The incarnation of its data directory; empty: the first one that the others hear. */
  readonly incarnation: string;
  /**
   * The index of the entry that made it a member; 0 for a founder. After a removal another machine
   * can get the same name, and this tells the two apart.
   */
  readonly epoch: Index;
  /** The leader makes this learner a voter as soon as it has caught up. */
  readonly isJoining: boolean;
  /** Left out: the member has not published one, and has the id that follows from its name. */
  readonly profile?: Profile;
}

/** What clients know of a member. Raft only replicates it. */
export interface Profile {
  /** Its id for clients of etcd, as 16 hexadecimal digits. Empty: it follows from the node's id. */
  readonly memberId: string;
  /** Any text. Empty: the member was added without a name, and has not started. */
  readonly name: string;
  /** All of its peer URLs. Empty: it has only that of the member. */
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
}

/**
 * The members of a cluster. A decision needs a majority of `voters`. While a change is under way
 * the configuration is joint: `outgoing` has the old voters, and a decision needs a majority of
 * them too (§6). Learners receive the log and have no vote. A voter that becomes a learner is in
 * `outgoing` and in `learners` until the change ends.
 */
export interface Configuration {
  readonly voters: readonly NodeId[];
  readonly outgoing: readonly NodeId[];
  readonly learners: readonly NodeId[];
  /** Each member once, ordered by name. */
  readonly members: readonly Member[];
}

/** The part of a configuration that majorities are counted in. */
export type VoterSets = Pick<Configuration, "voters" | "outgoing">;

/** A snapshot has the state after the entry at `index` was applied. */
export interface SnapshotMeta extends Position {
  /** Cluster time of the entry at `index`. */
  readonly time: ClusterTime;
  /** The configuration at `index`. */
  readonly configuration: Configuration;
}

/** The position before the first entry. */
export const NOWHERE: Position = { index: 0 as Index, term: 0 as Term };
