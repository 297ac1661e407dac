/** Lets clients use the service only while this node can serve them, on every front end. */
import { ServiceError } from "../request/errors.ts";
import type { Check, KvService } from "./kv-service.ts";
import { ProbeCounts } from "./probe-counts.ts";

/**
 * The front ends get the service from here. They listen before the service runs and after it has
 * stopped, and then respond with the error that `open` throws.
 */
export class Gate {
  /** Requests wait for it before `open`, each by a call. Null: there is nothing that ends soon. */
  catchingUp: (() => Promise<void>) | null = null;
  /** What the start waits for, as a noun. Until it is null, the node reports only its status. */
  waitsFor: string | null = null;
  /** Why all requests are refused: the state is corrupt. Null: it is not known to be. */
  quarantined: string | null = null;
  /** Why all requests are refused: the cluster has removed this node. Null: it has not. */
  removed: string | null = null;
  /** Whether this node is a learner. Null: learners are ready too, which they are not in etcd. */
  isLearner: (() => boolean) | null = null;
  readonly probeCounts = new ProbeCounts();
  #service: KvService | null = null;
  readonly #untilStarted: (() => void)[] = [];
  #isStopping = false;

  /**
   * The node runs, so requests are served from now on. Each caller of `whenStarted` goes on after
   * `defer`: hundreds of connections at once would block the event loop.
   */
  serve(service: KvService, defer = (run: () => void) => run()): void {
    this.#service = service;
    for (let left = this.#untilStarted.length; left > 0; left--) {
      defer(() => this.#untilStarted.shift()?.());
    }
  }

  /** Calls `run` at once, or when the node has started. */
  whenStarted(run: () => void): void {
    if (this.#service === null && !this.#isStopping) this.#untilStarted.push(run);
    else run();
  }

  /** Refuses new requests, except those for the node's status. */
  stop(): void {
    this.#isStopping = true;
    for (const run of this.#untilStarted.splice(0)) run();
  }

  /** Null: the node is starting. */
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
      { name: "started", ok: this.#isStarted, why: this.#waiting },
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
    return new ServiceError("NOT_READY", this.#waiting ?? "this node is starting");
  }

  get #isStarted(): boolean {
    return this.#service !== null && this.waitsFor === null;
  }

  get #waiting(): string | null {
    return this.waitsFor === null ? null : `waiting for ${this.waitsFor}`;
  }
}
