/** Reads the cluster's revision for all followed values of a client, with one request at a time. */
import type { Caller } from "./caller.ts";
import { now } from "./clock.ts";
import type { RangeOptions } from "./lists.ts";
import { buildQueryString } from "./values.ts";

/** The result of a linearizable read: no later revision was acknowledged before `sentAt`. */
export interface Confirmation {
  readonly revision: number;
  /** When the read was sent, by `now()`. */
  readonly sentAt: number;
}

export interface ProbeRequest {
  /** Keys that the user may read. */
  readonly range: RangeOptions;
  /** The result of another read is shared if that was sent at this time or later. */
  readonly notBefore: number;
  readonly signal: AbortSignal;
}

/** Leaves time to try another node before a value becomes stale. */
const TIMEOUT_MAX_MS = 8_000;

const probes = new WeakMap<Caller, RevisionProbe>();

export class RevisionProbe {
  readonly #caller: Caller;
  #latest: Confirmation | null = null;
  #pending: Promise<Confirmation | null> | null = null;

  static of(caller: Caller): RevisionProbe {
    const probe = probes.get(caller) ?? new RevisionProbe(caller);
    probes.set(caller, probe);
    return probe;
  }

  private constructor(caller: Caller) {
    this.#caller = caller;
  }

  /** Resolves to null if a read fails. The watch reports permanent errors. */
  async read(request: ProbeRequest): Promise<Confirmation | null> {
    while (this.#latest === null || this.#latest.sentAt < request.notBefore) {
      this.#pending ??= this.#send(request)
        .catch(() => null)
        .finally(() => (this.#pending = null));
      if ((await this.#pending) === null) return null;
    }
    return this.#latest;
  }

  async #send({ range, signal }: ProbeRequest): Promise<Confirmation> {
    const query = buildQueryString({ ...range, limit: 1, keys_only: true });
    // Retries during a long outage would use up the retry budget of the application.
    const call = { kind: "once", method: "GET", path: `/v1/kv${query}` } as const;
    const options = { timeoutMs: Math.min(this.#caller.timeoutMs, TIMEOUT_MAX_MS), signal };
    const sentAt = now();
    const { revision } = await this.#caller.call<{ readonly revision: number }>(call, options);
    this.#latest = { revision, sentAt };
    return this.#latest;
  }
}
