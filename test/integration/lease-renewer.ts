/** A client that keeps a lease alive, and records the time of its last renewal. */
import { setTimeout as sleep } from "node:timers/promises";
import { callWithRetry } from "../support/retry.ts";

interface Node {
  readonly url: string;
}

export interface LeaseRenewerOptions {
  /** The nodes to try, in order. */
  readonly nodes: readonly Node[];
  /** The key to attach to the lease. */
  readonly key: string;
  readonly ttlMs: number;
}

/** The renewal interval, which is much shorter than any TTL in the tests. */
const PAUSE_MS = 150;

/** Renews through nodes that may die, until it is stopped or the lease is gone. */
export class LeaseRenewer {
  /** How many renewals were confirmed. */
  renewals = 0;
  /** The time at which a node reported that the lease does not exist, or null. */
  lostAt: number | null = null;
  /** The last confirmed renewal took effect between these two times. */
  sentAt = 0;
  confirmedAt = 0;
  readonly #options: LeaseRenewerOptions;
  readonly #path: string;
  readonly #running: Promise<void>;
  #isStopping = false;

  private constructor(options: LeaseRenewerOptions, path: string) {
    this.#options = options;
    this.#path = path;
    this.#running = this.#run();
  }

  /** Grants a lease, attaches the key, and starts renewing. */
  static async start(options: LeaseRenewerOptions): Promise<LeaseRenewer> {
    const { nodes, key, ttlMs } = options;
    const body = { ttl: ttlMs / 1_000 };
    const granted = await callWithRetry(nodes, "/v1/leases", { method: "POST", body });
    const id = String(granted.body["id"]);
    const put = await callWithRetry(nodes, `/v1/kv/${key}?lease=${id}`, {
      method: "PUT",
      body: { value: "kept" },
    });
    if (put.status !== 201) throw new Error(`put ${key}: ${JSON.stringify(put.body)}`);
    return new LeaseRenewer(options, `/v1/leases/${id}`);
  }

  /** Stops renewing. No renewal is in flight when this resolves. */
  async stop(): Promise<void> {
    this.#isStopping = true;
    await this.#running;
  }

  async #run(): Promise<void> {
    const { nodes, ttlMs } = this.#options;
    // A short timeout, so that another node is tried before the lease expires.
    const options = { method: "PUT", timeoutMs: ttlMs / 4 } as const;
    while (!this.#isStopping && this.lostAt === null) {
      const sentAt = performance.now();
      const reply = await callWithRetry(nodes, this.#path, options);
      if (reply.status === 200) {
        // The send time is known only if the request was not retried.
        this.sentAt = reply.attempts === 1 ? sentAt : this.sentAt;
        this.confirmedAt = performance.now();
        this.renewals += 1;
      } else {
        this.lostAt = performance.now();
      }
      await sleep(PAUSE_MS);
    }
  }
}
