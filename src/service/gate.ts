/** Admits client requests on both APIs only while this node can serve them. */
import { NeedsOperatorError, ServiceError } from "../net/request/errors.ts";
import { Health } from "./health.ts";
import type { KvService } from "./kv-service.ts";

/**
 * The API servers get the service from the gate. They listen before the service starts and after it
 * stops, and during those times respond with the error that `open` throws.
 */
export class Gate {
  /** If set, each request awaits this before `open`. Null unless a short catch-up is running. */
  catchingUp: (() => Promise<void>) | null = null;
  /** What startup is waiting for, as a noun phrase. While set, only status requests are served. */
  waitsFor: string | null = null;
  /** Whether only the operator can end the wait in `waitsFor`. */
  needsOperator = false;
  /** While a swap from etcd delays startup, what it waits for and the operator's next step. */
  swapStatus: string | null = null;
  /** If the state is known to be corrupt, the reason for rejecting all requests. */
  quarantined: string | null = null;
  /** If this node was removed from the cluster, the reason for rejecting all requests. */
  removed: string | null = null;
  /** If another cluster has called this lone founder, the reason for rejecting all requests. */
  disputed: string | null = null;
  /** While this node cannot reach a quorum, the reason why requests fail or time out. */
  lostQuorum: string | null = null;
  readonly health: Health = new Health(this);
  #service: KvService | null = null;
  readonly #startCallbacks: (() => void)[] = [];
  #isStopping = false;

  /**
   * Starts serving requests. The `whenStarted` callbacks run through `defer`, because resuming
   * hundreds of connections at once would block the event loop.
   */
  serve(service: KvService, defer = (run: () => void) => run()): void {
    this.#service = service;
    this.swapStatus = null;
    for (let left = this.#startCallbacks.length; left > 0; left--) {
      defer(() => this.#startCallbacks.shift()?.());
    }
  }

  /** Calls `run` at once, or when the node has started. */
  whenStarted(run: () => void): void {
    if (this.#service === null && !this.#isStopping) this.#startCallbacks.push(run);
    else run();
  }

  /** Refuses new requests, except those for the node's status. */
  stop(): void {
    this.#isStopping = true;
    for (const run of this.#startCallbacks.splice(0)) run();
  }

  /** Null while the node is starting. */
  get service(): KvService | null {
    return this.#service;
  }

  /** Returns the service for a request. Throws a ServiceError if this node cannot serve it now. */
  open(): KvService {
    if (this.#isStopping) throw new ServiceError("SHUTTING_DOWN", "this node is shutting down");
    if (this.quarantined !== null) throw new ServiceError("CORRUPT", this.quarantined);
    if (this.removed !== null) throw new ServiceError("MEMBER_REMOVED", this.removed);
    if (this.#service !== null && this.isStarted) return this.#service;
    throw this.notStarted();
  }

  /** Whether `open` would return the service. */
  get isOpen(): boolean {
    return this.isStarted && !this.#isStopping && !this.isRetired;
  }

  /** Whether this node has left Raft. It then has no leader, however healthy the cluster is. */
  get isRetired(): boolean {
    return this.quarantined !== null || this.removed !== null || this.disputed !== null;
  }

  get isStopping(): boolean {
    return this.#isStopping;
  }

  notStarted(): ServiceError {
    const message = this.waitingMessage ?? "this node is starting";
    if (this.needsOperator) return new NeedsOperatorError(message);
    return new ServiceError("NOT_READY", message);
  }

  get isStarted(): boolean {
    return this.#service !== null && this.waitsFor === null && this.disputed === null;
  }

  get waitingMessage(): string | null {
    if (this.disputed !== null) return this.disputed;
    return this.swapStatus ?? (this.waitsFor === null ? null : `waiting for ${this.waitsFor}`);
  }
}
