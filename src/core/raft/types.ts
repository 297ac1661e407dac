/** The basic types of Raft: nodes, positions in the log, terms, and members. */
import { assert } from "../../lib/assert.ts";
import type { Brand } from "../../lib/brand.ts";

/** The name of a node: see NODE_ID_RULE. */
export type NodeId = Brand<string, "NodeId">;
/** Position in the log. The first entry has index 1; 0 means "before the log". */
export type Index = Brand<number, "Index">;
/** An election term. At most one leader exists per term. */
export type Term = Brand<number, "Term">;
/**
 * The total milliseconds for which the cluster has had a leader. Each entry is stamped with the
 * cluster time, which never decreases along the log. The clock stops while there is no leader, so a
 * deadline in cluster time may fire late but never early.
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

/** Raft's persistent state. It must be durable before any response that depends on it is sent. */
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
  /** The incarnation of its data directory. If empty, peers accept the first one that they see. */
  readonly incarnation: string;
  /**
   * The index of the entry that added the member; 0 for a founding member. This distinguishes a
   * removed member from a later one with the same name.
   */
  readonly epoch: Index;
  /** The leader makes this learner a voter as soon as it has caught up. */
  readonly isJoining: boolean;
  /**
   * The member's name and URLs for clients, if it has published them. Without a profile, the etcd
   * member id is derived from the node id.
   */
  readonly profile?: Profile;
}

/** A member's metadata for clients. Raft only replicates it. */
export interface Profile {
  /** The etcd member id, as 16 hexadecimal digits. If empty, it is derived from the node id. */
  readonly memberId: string;
  /**
   * The member's name, which may be any text. It is empty if the member was added without a name
   * and has not started.
   */
  readonly name: string;
  /** All peer URLs. If empty, `Member.peerUrl` is the only one. */
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
}

/**
 * The members of a cluster. A decision needs a majority of `voters`. During a change the
 * configuration is joint: `outgoing` holds the old voters, and a decision needs a majority of them
 * too (§6). Learners receive the log but do not vote. A demoted voter is in both `outgoing` and
 * `learners` until the change is complete.
 */
export interface Configuration {
  readonly voters: readonly NodeId[];
  readonly outgoing: readonly NodeId[];
  readonly learners: readonly NodeId[];
  /** Each member once, ordered by name. */
  readonly members: readonly Member[];
}

/** The voter sets of a configuration, used to compute quorums. */
export type VoterSets = Pick<Configuration, "voters" | "outgoing">;

/** A snapshot has the state after the entry at `index` was applied. */
export interface SnapshotMeta extends Position {
  /** Cluster time of the entry at `index`. */
  readonly time: ClusterTime;
  /** The configuration at `index`. */
  readonly configuration: Configuration;
}

/** The position before the first entry. */
export const ZERO_POSITION: Position = { index: 0 as Index, term: 0 as Term };
