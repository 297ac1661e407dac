/** The interfaces that a node uses. Production and the simulator implement them differently. */
import type { Guard } from "../lib/guard.ts";
import type { Message } from "../raft/message.ts";
import type { ClusterTime, NodeId, SnapshotMeta } from "../raft/types.ts";

/** Best-effort delivery. Never throws, never blocks, may drop: Raft resends. */
export interface Transport {
  send(to: NodeId, messages: readonly Message[]): void;
  /**
   * Streams the snapshot file to a peer, on a separate connection, and calls `done` once. The file
   * stays readable until then.
   */
  sendSnapshot(to: NodeId, snapshot: OutgoingSnapshot, done: (ok: boolean) => void): void;
}

export interface OutgoingSnapshot {
  /** The name of the file. */
  readonly name: string;
  readonly bytes: number;
  /** The term in which the sender leads. */
  readonly term: number;
}

/** Deterministic: the same commands in the same order give the same results and bytes. */
export interface StateMachine<Result> {
  /** The exception policy, shared with the node, for errors in the core and in callbacks. */
  readonly guard: Guard;
  /** Called with each committed command, in order. May keep the bytes, which never change. */
  apply(command: Uint8Array, time: ClusterTime): Result;
  /**
   * Does some of the work that the last command has postponed, for about a millisecond. Returns
   * true when all is done. `apply` and `freeze` first do all that is left.
   */
  settle(): boolean;
  /** The type of a command, for the log. Never throws. */
  typeOf(command: Uint8Array): string;
  /** About how many bytes of memory the result keeps in use. */
  resultBytes(result: Result): number;
  /** About how many bytes of memory the state uses; a snapshot is no larger. */
  readonly heldBytes: number;
  /** The part of `heldBytes` that was deleted by the last change, and is freed by the next one. */
  readonly lastDeletedBytes: number;
  /** An immutable view of the present state. */
  freeze(): FrozenState;
  /** Called at startup, and when the log in memory has dropped its old entries. */
  onLogCompacted?(): void;
  /** Begins to read a snapshot. The present state stays in use until `commit`. */
  restorer(): Restorer;
  /** Frees the present state. Nothing may use the state machine before the next `commit`. */
  clear(): void;
}

/** An immutable view of the state, which is encoded in small steps. */
export interface FrozenState {
  /** The last log entry, if the chunks are those of a whole snapshot file. */
  readonly meta?: SnapshotMeta;
  /**
   * The encoded state, in chunks of at most about 256 KiB. Empty chunks are yield points, and must
   * be skipped.
   */
  chunks(): Iterator<Uint8Array>;
  /** Must be called once when the view is no longer needed. */
  release(): void;
}

/** Builds a state from the chunks of a snapshot. */
export interface Restorer {
  /** Consumes the next chunk from `chunks()`, and may retain it. Throws MalformedError. */
  feed(chunk: Uint8Array): void;
  /** Replaces the state of the state machine by the one that was read. */
  commit(): void;
}
