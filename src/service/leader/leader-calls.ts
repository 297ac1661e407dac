/** Forwards reads and renewals to the leader, in batches. */
import { assert } from "../../lib/assert.ts";
import type { Clock } from "../../lib/clock.ts";
import type { Guard } from "../../lib/guard.ts";
import { TransientSet } from "../../lib/transient-map.ts";
import type { ForwardedReads } from "../../core/driver/forwarded-reads.ts";
import type { ReadProof } from "../../core/driver/read-batches.ts";
import type { Index, NodeId } from "../../core/raft/types.ts";
import type { PeerCalls } from "../../net/peer/wire/peer-calls.ts";
import { asCallError, PeerCallError } from "../../net/peer/sending/peer-link.ts";
import { FORWARD_COUNT_MAX } from "../../net/peer/wire/protocol.ts";
import { type CallLimits, CallSlots } from "./call-slots.ts";
import type { LeaderWatch } from "./leader-watch.ts";

export interface LeaderCallsDeps {
  readonly calls: Pick<PeerCalls, "readIndex">;
  readonly leaders: LeaderWatch;
  readonly clock: Clock;
  readonly guard: Guard;
  /** A healthy leader responds well within this timeout. */
  readonly callTimeoutMs: number;
}

/** How requests of one kind are batched into calls. */
interface BatchPolicy<Request, Reply> extends CallLimits {
  /** A call that has reached this size takes no more requests. */
  readonly sizeMax: number;
  sizeOf(request: Request): number;
  /** Resolves to one reply per request, in order. */
  call(leader: NodeId, requests: readonly Request[]): Promise<readonly Reply[]>;
  /** The reply to use when there is no remote leader. */
  readonly notLeader: Reply;
}

interface QueuedRequest<Request, Reply> {
  readonly request: Request;
  readonly done: (reply: Reply) => void;
}

/** A request is forwarded at most one hop: the receiver replies even if it is not the leader. */
export class LeaderCalls<Request, Reply> {
  readonly #deps: Omit<LeaderCallsDeps, "calls">;
  readonly #policy: BatchPolicy<Request, Reply>;
  readonly #waiting = new TransientSet<QueuedRequest<Request, Reply>>();
  readonly #slots: CallSlots;
  #isDeferred = false;

  constructor(deps: Omit<LeaderCallsDeps, "calls">, kind: BatchPolicy<Request, Reply>) {
    this.#deps = deps;
    this.#policy = kind;
    this.#slots = new CallSlots(deps, kind, () => this.#send());
    deps.leaders.listen(() => this.#send());
  }

  /**
   * Queues a request for the leader, and calls `done` once. Returns a function that withdraws the
   * request. That function returns true if the request was not sent yet; `done` is then never
   * called.
   */
  submit(request: Request, done: (reply: Reply) => void): () => boolean {
    const waiting = { request, done };
    this.#waiting.add(waiting);
    this.#defer();
    return () => this.#waiting.delete(waiting);
  }

  /** Requests from the same event loop iteration share a call. */
  #defer(): void {
    if (this.#isDeferred) return;
    this.#isDeferred = true;
    this.#deps.clock.defer(() => {
      this.#isDeferred = false;
      this.#send();
    });
  }

  #send(): void {
    const { leader, self } = this.#deps.leaders;
    if (leader === null || leader === self) {
      const all = [...this.#waiting];
      this.#waiting.clear();
      for (const { done } of all) done(this.#policy.notLeader);
      return;
    }
    while (this.#waiting.size > 0 && this.#slots.isFree(leader))
      this.#slots.occupy(leader, this.#call(leader, this.#takeBatch()));
  }

  #takeBatch(): readonly QueuedRequest<Request, Reply>[] {
    const taken: QueuedRequest<Request, Reply>[] = [];
    let size = 0;
    for (const waiting of this.#waiting) {
      if (taken.length === FORWARD_COUNT_MAX || size >= this.#policy.sizeMax) break;
      taken.push(waiting);
      size += this.#policy.sizeOf(waiting.request);
      this.#waiting.delete(waiting);
    }
    return taken;
  }

  async #call(leader: NodeId, taken: readonly QueuedRequest<Request, Reply>[]): Promise<void> {
    const requests = taken.map(({ request }) => request);
    const replies = await this.#policy.call(leader, requests);
    assert(replies.length === taken.length, "a request has no reply");
    replies.forEach((reply, at) => taken[at]?.done(reply));
  }
}

export interface ReadIndex {
  /** The read index, or null if the leader could not confirm its leadership. */
  readonly index: Index | null;
  readonly proof: ReadProof;
}

/** Fetches read indexes. Each request names the weakest proof of leadership that it accepts. */
export function readIndexCalls(
  deps: LeaderCallsDeps,
  reads: Pick<ForwardedReads, "request" | "onResponse">,
): LeaderCalls<ReadProof, ReadIndex> {
  return new LeaderCalls<ReadProof, ReadIndex>(deps, {
    callsMax: 16,
    immediateCalls: 1,
    sizeMax: Number.POSITIVE_INFINITY,
    sizeOf: () => 0,
    notLeader: { index: null, proof: "quorum" },
    async call(leader, wanted) {
      // If any read in the batch needs a quorum, the whole batch uses one.
      const mayLease = wanted.every((proof) => proof === "lease");
      const call = deps.calls.readIndex(leader, reads.request(mayLease), deps.callTimeoutMs);
      const reply = await call.catch(asCallError);
      const isConfirmed = !(reply instanceof PeerCallError) && reply.type === "confirmed";
      if (isConfirmed) reads.onResponse(reply.term, reply.index);
      const index = isConfirmed ? reply.index : null;
      const proof = isConfirmed && reply.byLease ? "lease" : "quorum";
      return wanted.map(() => ({ index, proof }));
    },
  });
}
