/**
 * Reads the cluster's revision for all followed values of a client.
 *
 * Only timers set the pace, so neither the number of values nor a jump of the clock adds reads.
 */
import { watchCall } from "../transport/call.ts";
import type { Call, Caller } from "../transport/caller.ts";
import { now } from "../clock.ts";
import { isTransient, QuorateError } from "../error.ts";
import { CONFIRM_INTERVAL_MS, READ_TIMEOUT_MAX_MS } from "./freshness-times.ts";
import { LinkedController } from "../linked-controller.ts";
import type { RangeOptions } from "../lists.ts";
import { backoffMs, pause } from "../transport/retries.ts";
import { buildQueryString } from "../values.ts";

/** The result of a linearizable read: no later revision was acknowledged before `sentAt`. */
export interface Confirmation {
  readonly revision: number;
  /** When the read was sent, by `now()`. */
  readonly sentAt: number;
  /** The ID of the cluster that the revision belongs to, or null if it is unknown. */
  readonly cluster: string | null;
}

/** An open stream. */
export interface Subscriber {
  /** Keys that the user may read. */
  readonly range: RangeOptions;
  /** Whether the stream's node sends confirmations. */
  readonly isSelfConfirming: boolean;
  needsRead(): boolean;
  onRead(confirmation: Confirmation): void;
}

interface RevisionJson {
  readonly cluster_id?: string | null;
  readonly revision?: number;
}

/** Asks for a linearizable revision. A proxy may drop this header. */
export const CONFIRM_HEADER = "quorate-confirm";
/**
 * One round in so many always reads, and closes its connection. Only a new connection shows that a
 * load balancer now leads to another cluster.
 */
const ROUNDS_PER_CHECK = 6;

const probes = new WeakMap<Caller, RevisionProbe>();

export class RevisionProbe {
  /** Whether a new connection costs a TLS handshake. */
  readonly usesTls: boolean;
  readonly #caller: Caller;
  readonly #subscribers = new Set<Subscriber>();
  /** Aborted when the last subscriber leaves. */
  #running = new AbortController();
  /** Aborting it ends the wait for the next round. */
  #round = new AbortController();
  #rounds = 0;
  /** Whether a subscriber needed the read of the latest round. */
  #isNeeded = false;

  static of(caller: Caller): RevisionProbe {
    const probe = probes.get(caller) ?? new RevisionProbe(caller);
    probes.set(caller, probe);
    return probe;
  }

  private constructor(caller: Caller) {
    this.#caller = caller;
    this.usesTls = caller.endpoints.some((url) => url.startsWith("https:"));
  }

  subscribe(subscriber: Subscriber): void {
    this.#subscribers.add(subscriber);
    if (this.#subscribers.size > 1) return;
    this.#running = new AbortController();
    const { signal } = this.#running;
    this.#keepReading(signal).catch((error: unknown) => {
      if (!signal.aborted) throw error;
    });
  }

  unsubscribe(subscriber: Subscriber): void {
    this.#subscribers.delete(subscriber);
    if (this.#subscribers.size === 0) this.#running.abort();
  }

  /** Starts the next round soon. */
  hurry(): void {
    this.#round.abort();
  }

  /** Only the first overdue stream hurries a round, so that further ones add no reads. */
  onOverdue(): void {
    if (!this.#isNeeded) this.hurry();
  }

  async #keepReading(signal: AbortSignal): Promise<never> {
    let nextRound = this.#startRound(signal);
    for (;;) {
      await nextRound;
      signal.throwIfAborted();
      nextRound = this.#startRound(signal);
      this.#rounds += 1;
      this.#isNeeded = [...this.#subscribers].some((each) => each.needsRead());
      if (this.#isCheck || this.#isNeeded) await this.#readWithRetries(signal);
    }
  }

  /** Resolves when the next round is due. After `hurry`, streams that reconnect share a round. */
  async #startRound(signal: AbortSignal): Promise<void> {
    const round = new LinkedController(signal);
    this.#round = round;
    await pause(CONFIRM_INTERVAL_MS, round.signal).catch(() => null);
    round.unlink();
    if (round.signal.aborted) await pause(backoffMs(1), signal).catch(() => null);
  }

  /** The watch reports permanent errors. */
  async #readWithRetries(signal: AbortSignal): Promise<void> {
    for (let failures = 1; ; failures++) {
      const confirmation = await this.#read(signal).catch(() => null);
      signal.throwIfAborted();
      if (confirmation !== null) {
        for (const subscriber of this.#subscribers) subscriber.onRead(confirmation);
        return;
      }
      // Further attempts would only cost handshakes: the streams report the end of the outage.
      if (failures >= this.#caller.endpoints.length && this.#areAllSelfConfirming) return;
      await pause(backoffMs(failures), signal);
    }
  }

  get #isCheck(): boolean {
    return this.#rounds % ROUNDS_PER_CHECK === 0;
  }

  get #areAllSelfConfirming(): boolean {
    return [...this.#subscribers].every(({ isSelfConfirming }) => isSelfConfirming);
  }

  async #read(signal: AbortSignal): Promise<Confirmation | null> {
    const sentAt = now();
    const found = await this.#get("/v1/cluster", signal).catch((error: unknown): RevisionJson => {
      // A proxy may reject this route.
      if (error instanceof QuorateError && !isTransient(error)) return {};
      throw error;
    });
    const { revision } = found.revision === undefined ? await this.#listOneKey(signal) : found;
    return revision === undefined ? null : { revision, sentAt, cluster: found.cluster_id ?? null };
  }

  #listOneKey(signal: AbortSignal): Promise<RevisionJson> {
    const [first] = this.#subscribers;
    const query = buildQueryString({ ...first?.range, limit: 1, keys_only: true });
    return this.#get(`/v1/kv${query}`, signal);
  }

  #get(path: string, signal: AbortSignal): Promise<RevisionJson> {
    const call: Call = {
      // Retries during a long outage would use up the retry budget of the application.
      kind: "once",
      method: "GET",
      path,
      headers: { [CONFIRM_HEADER]: "true" },
      // A second connection costs a node less than a handshake in every round.
      closesConnection: !this.usesTls || this.#isCheck || this.#areAllSelfConfirming,
    };
    const timeoutMs = Math.min(this.#caller.timeoutMs, READ_TIMEOUT_MAX_MS);
    return this.#caller.call<RevisionJson>(call, { ...watchCall(signal), timeoutMs });
  }
}
