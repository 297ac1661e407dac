/**
 * Drives both ends of a follower's request for a read index (raft/follower-reads.ts). It starts a
 * turn only if the follower lacks entries or their commit.
 */
import type { Runtime } from "../../lib/clock.ts";
import {
  confirmedReadIndex,
  type ReadConfirmation,
  readConfirmation,
} from "../raft/follower-reads.ts";
import type { Input } from "../raft/message.ts";
import type { Raft } from "../raft/raft.ts";
import type { Index, NodeId, Term } from "../raft/types.ts";

export interface ReadIndexRequest {
  /** Whether all reads of the request accept the leader's lease as proof. */
  readonly mayLease: boolean;
  /** Absent if the sender counts toward no quorum. */
  readonly confirmation: ReadConfirmation | undefined;
}

export interface ForwardedReadsDeps {
  readonly raft: Raft;
  readonly runtime: Pick<Runtime, "now">;
  readonly enqueue: (input: Input) => void;
  readonly wake: () => void;
  readonly isRetired: () => boolean;
}

export class ForwardedReads {
  readonly #deps: ForwardedReadsDeps;

  constructor(deps: ForwardedReadsDeps) {
    this.#deps = deps;
  }

  /** On the leader: the term for a response. */
  get term(): Term {
    return this.#deps.raft.core.term;
  }

  /** On a follower: builds a request, which is valid only for the reads that have arrived. */
  request(mayLease: boolean): ReadIndexRequest {
    const { raft, isRetired } = this.#deps;
    const confirmation = isRetired() ? null : readConfirmation(raft.core);
    return { mayLease, confirmation: confirmation ?? undefined };
  }

  /** On the leader: returns the read index if the request itself confirms it, or else null. */
  confirm(from: NodeId, { mayLease, confirmation }: ReadIndexRequest): Index | null {
    // A lease needs no round either, and its readers expect to see it in the response.
    if (confirmation === undefined || (mayLease && this.#hasLease)) return null;
    return confirmedReadIndex(this.#deps.raft.core, from, confirmation);
  }

  /** On the leader: must be called with each read index that a peer gets. */
  onGranted(peer: NodeId, index: Index): void {
    const { raft, wake } = this.#deps;
    const { role } = raft.core;
    const progress = role.kind === "leader" ? role.progress.get(peer) : undefined;
    // For entries that were already sent, the response itself reports the commit.
    if (progress === undefined || index < progress.nextIndex) return;
    raft.awaitCommit(peer, index);
    wake();
  }

  /** On a follower: must be called with each read index that the leader of `term` returns. */
  onResponse(term: Term, index: Index): void {
    const { raft, enqueue } = this.#deps;
    if (index > raft.core.log.committed) enqueue({ type: "readIndex", term, index });
  }

  get #hasLease(): boolean {
    const { raft, runtime } = this.#deps;
    const { role } = raft.core;
    return role.kind === "leader" && runtime.now() < role.leaseUntil;
  }
}
