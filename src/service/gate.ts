/** Admits client requests on both APIs only while this node can serve them. */
import { ServiceError } from "../request/errors.ts";
import type { Check, KvService } from "./kv-service.ts";
import { ProbeCounts } from "./probe-counts.ts";

/**
 * The API servers get the service from the gate. They listen before the service starts and after it
 * stops, and during those times respond with the error that `open` throws.
 */
export class Gate {
  /** If set, each request awaits this before `open`. Null unless a short catch-up is running. */
  catchingUp: (() => Promise<void>) | null = null;
  /** What startup is waiting for, as a noun phrase. While set, only status requests are served. */
  waitsFor: string | null = null;
  /** If the state is known to be corrupt, the reason for rejecting all requests. */
  quarantined: string | null = null;
  /** If this node was removed from the cluster, the reason for rejecting all requests. */
  removed: string | null = null;
  /** If set, a learner fails the readiness check, as in etcd. */
  isLearner: (() => boolean) | null = null;
  readonly probeCounts = new ProbeCounts();
  #service: KvService | null = null;
  readonly #startCallbacks: (() => void)[] = [];
  #isStopping = false;

  /**
   * Starts serving requests. The `whenStarted` callbacks run through `defer`, because resuming
   * hundreds of connections at once would block the event loop.
   */
  serve(service: KvService, defer = (run: () => void) => run()): void {
    this.#service = service;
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
    if (this.#service !== null && this.waitsFor === null) return this.#service;
    throw this.notStarted();
  }

  /** The node is ready if all of these are ok. */
  checks(): readonly Check[] {
    return [
      { name: "started", ok: this.#isStarted, why: this.#waitingMessage },
      ...(this.#service?.checks() ?? []),
      { name: "not-stopping", ok: !this.#isStopping },
      { name: "same-state", ok: this.quarantined === null, why: this.quarantined },
      { name: "member", ok: this.removed === null, why: this.removed },
    ];
  }

  /** The checks of `/readyz`. A learner is healthy, but in etcd it is not ready. */
  readinessChecks(): readonly Check[] {
    if (this.isLearner === null || this.#service === null) return this.checks();
    return [...this.checks(), { name: "non_learner", ok: !this.isLearner() }];
  }

  /** Whether `open` would return the service. */
  get isOpen(): boolean {
    const isRefusing = this.#isStopping || this.quarantined !== null || this.removed !== null;
    return this.#isStarted && !isRefusing;
  }

  get isReady(): boolean {
    return this.checks().every(({ ok }) => ok);
  }

  notStarted(): ServiceError {
    return new ServiceError("NOT_READY", this.#waitingMessage ?? "this node is starting");
  }

  get #isStarted(): boolean {
    return this.#service !== null && this.waitsFor === null;
  }

  get #waitingMessage(): string | null {
    return this.waitsFor === null ? null : `waiting for ${this.waitsFor}`;
  }
}
