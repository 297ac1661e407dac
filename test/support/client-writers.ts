/** Writers that use the client library, for tests in which no write may fail. */
import { setTimeout as sleep } from "node:timers/promises";
import { expect } from "vitest";
import { type ClientOptions, QuorateClient } from "../../src/client/index.ts";
import { until } from "./until.ts";

interface Workload {
  /** Each key has its own writer, which increments it. */
  readonly keys: readonly string[];
  /** The delay between a writer's requests, which leaves CPU time for starting nodes. */
  readonly pauseMs: number;
}

export class ClientWriters {
  /** The number of acknowledged writes. */
  written = 0;
  readonly #client: QuorateClient;
  /** The last acknowledged value of each key. */
  readonly #values: Map<string, number>;
  readonly #running: Promise<unknown>;
  #isStopping = false;

  constructor(options: ClientOptions, { keys, pauseMs }: Workload) {
    // The timeout is long, because a busy machine may be slow.
    this.#client = new QuorateClient({ timeoutMs: 60_000, ...options });
    this.#values = new Map(keys.map((key) => [key, 0]));
    this.#running = Promise.all(keys.map((key) => this.#run(key, pauseMs)));
    this.#running.catch(() => {}); // `stop` rethrows the error.
  }

  /** Waits until every writer has had another write acknowledged. */
  async progress(): Promise<void> {
    const before = [...this.#values];
    await until("all writers make progress", () =>
      before.every(([key, value]) => this.#values.get(key) !== value),
    );
  }

  /** Stops the writers, and asserts that no write failed or was lost. */
  async stop(): Promise<void> {
    this.#isStopping = true;
    await this.#running;
    for (const [key, value] of this.#values) {
      expect((await this.#client.get(key))?.value).toBe(String(value));
    }
    await this.#client.close();
  }

  async #run(key: string, pauseMs: number): Promise<void> {
    for (let value = 1; !this.#isStopping; value++) {
      await this.#client.put(key, String(value));
      this.#values.set(key, value);
      this.written += 1;
      await sleep(pauseMs);
    }
  }
}
