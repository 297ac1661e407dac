/** Sends requests of this node's clients to the leader, many in one call. */
import { assert, must } from "../lib/assert.ts";
import type { Clock } from "../lib/clock.ts";
import type { Guard } from "../lib/guard.ts";
import { TransientSet } from "../lib/transient.ts";
import type { ReadProof } from "../node/node.ts";
import type { ProposalRefusal } from "../raft/message.ts";
import type { Index, NodeId, Position } from "../raft/types.ts";
import type { PeerCalls } from "../transport/peer-calls.ts";
import { PeerCallError } from "../transport/peer-link.ts";
import { FORWARD_COUNT_MAX } from "../transport/protocol.ts";
import type { LeaderWatch } from "./leader-watch.ts";

export interface LeaderCallsDeps {
  readonly calls: Pick<PeerCalls, "forward" | "readIndex">;
  readonly leaders: LeaderWatch;
  readonly clock: Clock;
  readonly guard: Guard;
  /** A leader that works answers much sooner. */
  readonly callTimeoutMs: number;
}

/** How requests of one kind are put into calls. */
interface Kind<Request, Reply> {
  /** At most so many calls to one leader run at once. New requests wait for the next call. */
  readonly callsMax: number;
  /** A call that has reached this size takes no more requests. */
  readonly sizeMax: number;
  sizeOf(request: Request): number;
  /** Resolves to a reply for each request, in their order. */
  call(leader: NodeId, requests: readonly Request[]): Promise<readonly Reply[]>;
  /** The reply if no other node leads. */
  readonly notLeader: Reply;
}

interface Waiting<Request, Reply> {
  readonly request: Request;
  readonly done: (reply: Reply) => void;
}

/** A request is forwarded once: the node that gets it replies, even if it does not lead. */
export class LeaderCalls<Request, Reply> {
  readonly #deps: LeaderCallsDeps;
  readonly #kind: Kind<Request, Reply>;
  readonly #waiting = new TransientSet<Waiting<Request, Reply>>();
  readonly #calls = new Map<NodeId, number>();
  #isDeferred = false;

  constructor(deps: LeaderCallsDeps, kind: Kind<Request, Reply>) {
    this.#deps = deps;
    this.#kind = kind;
    deps.leaders.listen(() => this.#send());
  }

  /**
   * Asks the leader, and calls `done` once. Returns how to withdraw the request. That returns true
   * if the request was not sent yet: then no other node has it, and `done` will not be called.
   */
  ask(request: Request, done: (reply: Reply) => void): () => boolean {
    const waiting = { request, done };
    this.#waiting.add(waiting);
    this.#defer();
    return () => this.#waiting.delete(waiting);
  }

  /** Requests of the same iteration of the event loop share a call. */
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
      for (const { done } of all) done(this.#kind.notLeader);
      return;
    }
    while (this.#waiting.size > 0 && this.#callsTo(leader) < this.#kind.callsMax) {
      this.#call(leader, this.#take()).catch(this.#deps.guard.reporter("a call to the leader"));
    }
  }

  #take(): readonly Waiting<Request, Reply>[] {
    const taken: Waiting<Request, Reply>[] = [];
    let size = 0;
    for (const waiting of this.#waiting) {
      if (taken.length === FORWARD_COUNT_MAX || size >= this.#kind.sizeMax) break;
      taken.push(waiting);
      size += this.#kind.sizeOf(waiting.request);
      this.#waiting.delete(waiting);
    }
    return taken;
  }

  async #call(leader: NodeId, taken: readonly Waiting<Request, Reply>[]): Promise<void> {
    this.#calls.set(leader, this.#callsTo(leader) + 1);
    const requests = taken.map(({ request }) => request);
    try {
      const replies = await this.#kind.call(leader, requests);
      taken.forEach(({ done }, at) => done(must(replies[at], "a reply for each request")));
    } finally {
      // After an exception, requests without a reply end at their deadlines.
      this.#calls.set(leader, this.#callsTo(leader) - 1);
      this.#send();
    }
  }

  #callsTo(leader: NodeId): number {
    return this.#calls.get(leader) ?? 0;
  }
}

/**
 * The position of a forwarded command in the log, or the reason why it was refused. After a
 * PeerCallError with `sent`, the leader may have appended the command or not.
 */
export type Forwarded = Position | ProposalRefusal | PeerCallError;

/** Forwards commands. Two calls run at once under load, so that the leader always has work. */
export function forwardCalls(deps: LeaderCallsDeps): LeaderCalls<Uint8Array, Forwarded> {
  return new LeaderCalls<Uint8Array, Forwarded>(deps, {
    callsMax: 2,
    sizeMax: 4 * 1024 * 1024,
    sizeOf: (command) => command.length,
    notLeader: "not_leader",
    async call(leader, commands) {
      const call = deps.calls.forward(leader, commands, deps.callTimeoutMs);
      const reply = await call.catch(asCallError);
      if (reply instanceof PeerCallError) return commands.map(() => reply);
      return reply.type === "refused" ? commands.map(() => reply.reason) : reply.positions;
    },
  });
}

export interface ReadIndex {
  /** Null: the leader was not confirmed. */
  readonly index: Index | null;
  readonly proof: ReadProof;
}

/** Gets read indexes. A request is the weakest proof that its read accepts. */
export function readIndexCalls(deps: LeaderCallsDeps): LeaderCalls<ReadProof, ReadIndex> {
  return new LeaderCalls<ReadProof, ReadIndex>(deps, {
    callsMax: 1,
    sizeMax: Number.POSITIVE_INFINITY,
    sizeOf: () => 0,
    notLeader: { index: null, proof: "quorum" },
    async call(leader, wanted) {
      // One read that needs a quorum is enough to ask for one.
      const mayLease = wanted.every((proof) => proof === "lease");
      const call = deps.calls.readIndex(leader, mayLease, deps.callTimeoutMs);
      const reply = await call.catch(asCallError);
      const isConfirmed = !(reply instanceof PeerCallError) && reply.type === "confirmed";
      const index = isConfirmed ? reply.index : null;
      const proof = isConfirmed && reply.byLease ? "lease" : "quorum";
      return wanted.map(() => ({ index, proof }));
    },
  });
}

/** Calls fail with a PeerCallError only. Any other error is a bug. */
export function asCallError(error: unknown): PeerCallError {
  assert(error instanceof PeerCallError, () => `a call failed unexpectedly: ${String(error)}`);
  return error;
}
