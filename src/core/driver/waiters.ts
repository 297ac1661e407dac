/** Calls back when entries are applied, with their results. */
import { type Guard, UNGUARDED } from "../../lib/guard.ts";
import { TransientMap } from "../../lib/transient-map.ts";
import type { Index, Position, Term } from "../raft/types.ts";

/**
 * The outcome of a proposal.
 *
 * - `applied`: this node has applied the command, with this result.
 * - `lost`: another entry is committed at its index, so the command will never be applied.
 * - `unknown`: this node has installed a snapshot that covers its index.
 */
export type Outcome<Result> =
  | { readonly kind: "applied"; readonly result: Result; readonly index: Index }
  | { readonly kind: "lost" }
  | { readonly kind: "unknown" };

/** Called once, unless it is cancelled before. */
export type Waiter<Result> = (outcome: Outcome<Result>) => void;

interface WaitingProposal<Result> {
  readonly term: Term;
  readonly done: Waiter<Result>;
}

/**
 * This node may apply a forwarded proposal before the leader's reply with its position arrives. So
 * the last results are kept for a while.
 */
const RECENT_MAX = 8192;

interface Applied<Result> {
  readonly position: Position;
  readonly result: Result | null;
  readonly bytes: number;
}

/** Tracks waiting proposals by log position, and waiting reads by read index. */
export class Waiters<Result> {
  /** A ring buffer of recent results, indexed by log index modulo RECENT_MAX. */
  private readonly recent: (Applied<Result> | undefined)[] = [];
  private recentBytes = 0;
  /** The term of the last applied entry. No later entry can have a lower one. */
  private term = 0;
  private readonly bytesOf: (result: Result) => number;
  private readonly proposals = new TransientMap<Index, WaitingProposal<Result>[]>();
  /** Reads that were confirmed together share an index, so there are few indexes. */
  private readonly indexes = new TransientMap<Index, Set<{ readonly done: () => void }>>();
  private readonly guard: Guard;
  private readonly recentBytesMax: number;

  /** `bytesOf` estimates how many bytes of memory a result retains. */
  constructor(bytesOf: (result: Result) => number, guard = UNGUARDED, recentBytesMax = Infinity) {
    this.bytesOf = bytesOf;
    this.guard = guard;
    this.recentBytesMax = recentBytesMax;
  }

  /**
   * Resolves a waiter whose index is already applied. The outcome is `unknown` if the result was
   * evicted.
   */
  resolveApplied(position: Position, done: Waiter<Result>): void {
    const recent = this.recent[position.index % RECENT_MAX];
    if (recent?.position.index !== position.index) done({ kind: "unknown" });
    else resolveOutcome(position.term, done, recent);
  }

  /** Calls `done` when the entry at this position is applied. Returns a cancel function. */
  addProposal(position: Position, done: Waiter<Result>): () => void {
    const { index, term } = position;
    const guarded: Waiter<Result> = (outcome) =>
      this.guard.contained("a write", () => done(outcome));
    if (term < this.term) {
      guarded({ kind: "lost" });
      return () => {};
    }
    const waiting = { term, done: guarded };
    const list = this.proposals.get(index);
    if (list === undefined) this.proposals.set(index, [waiting]);
    else list.push(waiting);
    return () => this.removeProposal(index, waiting);
  }

  /** Calls `done` when everything up to `index` is applied. Returns a cancel function. */
  addIndex(index: Index, done: () => void): () => void {
    const waiting = { done };
    const all = this.indexes.get(index) ?? new Set();
    this.indexes.set(index, all.add(waiting));
    return () => {
      if (all.delete(waiting) && all.size === 0) this.indexes.delete(index);
    };
  }

  /** Must be called for each applied entry. `result` is null if the entry is not a command. */
  applied({ index, term }: Position, result: Result | null): void {
    const bytes = result === null ? 0 : this.bytesOf(result);
    const applied = { position: { index, term }, result, bytes };
    this.remember(applied);
    const list = this.proposals.get(index);
    if (list !== undefined) {
      this.proposals.delete(index);
      for (const waiting of list) resolveOutcome(waiting.term, waiting.done, applied);
    }
    if (term > this.term) this.beginTerm(term);
  }

  /** The remaining proposals of earlier terms are lost, even if the log never gets that long. */
  private beginTerm(term: Term): void {
    this.term = term;
    for (const [index, list] of this.proposals) {
      for (const waiting of list) {
        if (waiting.term >= term) continue;
        this.removeProposal(index, waiting);
        waiting.done({ kind: "lost" });
      }
    }
  }

  /** Must be called when a snapshot up to `index` was installed. */
  skipped(index: Index): void {
    for (const [at, list] of this.proposals) {
      if (at > index) continue;
      this.proposals.delete(at);
      for (const { done } of list) done({ kind: "unknown" });
    }
  }

  /** Must be called when everything up to `index` is applied. */
  reached(index: Index): void {
    for (const [at, all] of this.indexes) {
      if (at > index) continue;
      this.indexes.delete(at);
      for (const { done } of all) this.guard.contained("a read", done);
    }
  }

  private remember(applied: Applied<Result>): void {
    const at = applied.position.index % RECENT_MAX;
    this.forget(at);
    this.recent[at] = applied;
    this.recentBytes += applied.bytes;
    // Evict the oldest results first. In the ring buffer they follow the newest, which stays.
    for (let next = at + 1; this.recentBytes > this.recentBytesMax + applied.bytes; next++) {
      this.forget(next % RECENT_MAX);
    }
  }

  private forget(at: number): void {
    this.recentBytes -= this.recent[at]?.bytes ?? 0;
    this.recent[at] = undefined;
  }

  private removeProposal(index: Index, waiting: WaitingProposal<Result>): void {
    const list = this.proposals.get(index);
    if (list === undefined) return;
    const rest = list.filter((other) => other !== waiting);
    if (rest.length === 0) this.proposals.delete(index);
    else this.proposals.set(index, rest);
  }
}

function resolveOutcome<Result>(
  term: Term,
  done: Waiter<Result>,
  applied: { readonly position: Position; readonly result: Result | null },
): void {
  const { position, result } = applied;
  if (term !== position.term || result === null) done({ kind: "lost" });
  else done({ kind: "applied", result, index: position.index });
}
