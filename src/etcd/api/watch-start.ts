/**
 * Chooses the revision after which the new watches of a stream begin.
 *
 * A follower learns of a commit later than etcd's followers do. A watch that began at its current
 * revision would often get a write that was acknowledged before the watch was requested. So the
 * watch begins after the entries that were in the follower's log when its request arrived. It never
 * begins later, because a client may send a write without waiting for the watch.
 */
import type { KvService } from "../../service/kv-service.ts";
import type { WatchRequest } from "../proto/etcd_pb.ts";

/** Handles a request. `revision` is where a watch without a start revision begins. */
type Handle = (request: WatchRequest, revision: number) => void;

/** The longest wait for a commit, as a share of the timeout of a call to a peer. */
const WAIT_SHARE = 0.1;

export class WatchStart {
  readonly #service: KvService;
  readonly #handle: Handle;
  readonly #hasWatches: () => boolean;
  /** Resolves to the revision for the requests that wait, or is null if none does. */
  #pending: Promise<number> | null = null;
  #lastCreatedAt = Number.NEGATIVE_INFINITY;

  constructor(service: KvService, handle: Handle, hasWatches: () => boolean) {
    this.#service = service;
    this.#handle = handle;
    this.#hasWatches = hasWatches;
  }

  /** Handles the requests in order. Returns a promise if this one has to wait. */
  onRequest(request: WatchRequest): Promise<void> | void {
    if (this.#pending === null && this.#needsWait(request)) {
      this.#pending = this.#service.revisionAtEndOfLog(this.#waitMs);
    }
    if (this.#pending === null) return this.#pass(request, this.#service.revision);
    return this.#pending.then((revision) => {
      this.#pending = null;
      this.#pass(request, revision);
    });
  }

  get #waitMs(): number {
    return WAIT_SHARE * this.#service.timeouts.peerMs;
  }

  #needsWait({ requestUnion }: WatchRequest): boolean {
    if (requestUnion.case !== "createRequest" || requestUnion.value.startRevision !== 0n) {
      return false;
    }
    // etcd's clients create watches one by one, so the waits for thousands of them would add up.
    // The leader notifies a follower that has watches of each commit promptly.
    const sinceLastMs = this.#service.scheduler.clock.now() - this.#lastCreatedAt;
    return !this.#hasWatches() || sinceLastMs >= this.#waitMs;
  }

  #pass(request: WatchRequest, revision: number): void {
    if (request.requestUnion.case === "createRequest") {
      this.#lastCreatedAt = this.#service.scheduler.clock.now();
    }
    this.#handle(request, revision);
  }
}
