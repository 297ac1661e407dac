/** The interfaces that a node uses. Production and the simulator implement them differently. */
import type { Guard } from "../../lib/guard.ts";
import type { Message } from "../raft/message.ts";
import type { ClusterTime, NodeId, SnapshotMeta } from "../raft/types.ts";

/**
 * Sends messages to peers. It never throws or blocks, and may drop messages, which Raft resends.
 */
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
  /** The sender's term as leader. */
  readonly term: number;
}

/**
 * The replicated state machine. It must be deterministic: the same commands in the same order give
 * the same results and the same snapshot bytes.
 */
export interface StateMachine<Result> {
  /**
   * Decides how exceptions in the core and in callbacks are handled. The node uses the same guard.
   */
  readonly guard: Guard;
  /**
   * Applies a committed command. Commands arrive in log order. The state machine may keep
   * `command`, whose bytes never change.
   */
  apply(command: Uint8Array, time: ClusterTime): Result;
  /**
   * Does about a millisecond of the work that the last command deferred, and returns true if none
   * remains. `apply` and `freeze` finish any remaining work before they start.
   */
  settle(): boolean;
  /** Returns the type of a command, for error messages. Never throws. */
  typeOf(command: Uint8Array): string;
  /** Estimates how many bytes of memory a result retains. */
  resultBytes(result: Result): number;
  /**
   * The estimated memory of the state, in bytes. It is also an upper bound on a snapshot's size.
   */
  readonly heldBytes: number;
  /** The part of `heldBytes` that the last change deleted. The next change frees that memory. */
  readonly lastDeletedBytes: number;
  /** The operations on keys that this process has applied. One command can have many. */
  readonly operations?: Readonly<Record<"put" | "increment" | "delete" | "get", number>>;
  /** An immutable view of the present state. */
  freeze(): FrozenState;
  /** Called at startup, and when the log in memory has dropped its old entries. */
  onLogCompacted?(): void;
  /**
   * Starts loading a snapshot. The current state stays in use until `Restorer.commit` is called.
   */
  restorer(): Restorer;
  /**
   * Frees the current state. Nothing may use the state machine until `Restorer.commit` is called.
   */
  clear(): void;
}

/** An immutable view of the state, which is encoded in small steps. */
export interface FrozenState {
  /** The snapshot's metadata. It is set only if `chunks` yields a complete snapshot file. */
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
  /**
   * Consumes the next chunk that `FrozenState.chunks` produced, and may keep a reference to it.
   * Throws MalformedError if the chunk is invalid.
   */
  feed(chunk: Uint8Array): void;
  /**
   * Does about a millisecond of the work that follows the last chunk, and returns true when none is
   * left. Throws MalformedError if the chunks are incomplete, or do not fit together.
   */
  finishSlice(): boolean;
  /** Does any remaining work, and replaces the state machine's state. */
  commit(): void;
}
