/** The counter workload: idempotent increments that are retried until they succeed. */
import { setTimeout as sleep } from "node:timers/promises";
import {
  type ApiResponse,
  HttpClient,
  type ClientContext,
  type ApiRequest,
} from "./http-client.ts";
import { type Increment, counterProblems } from "./counter-checks.ts";
import { createClients, ClientPool, type OperationCount, type Workload } from "./workload.ts";

const COUNTERS = ["work/count/a", "work/count/b"];
const CLIENTS = 4;
/** The pause between attempts, and the mean pause between increments. */
const PAUSE_MS = 60;
/** Enough attempts to outlast any fault. */
const ATTEMPTS_MAX = 200;
/** The chances of giving up after an unknown outcome, and of repeating a successful request. */
const GIVE_UP_PERCENT = 3;
const REPEAT_PERCENT = 20;

export class CounterWorkload implements Workload {
  readonly name = "exactly once";
  readonly #random: ClientContext["random"];
  readonly #reader: HttpClient;
  readonly #pool: ClientPool;
  readonly #counts: Increment[] = [];
  readonly #finals = new Map<string, number>();
  readonly #unread: string[] = [];
  #names = 0;
  #givenUp = 0;
  #replayed = 0;

  constructor(context: ClientContext) {
    this.#random = context.random;
    this.#reader = new HttpClient(context);
    this.#pool = new ClientPool(createClients(context, CLIENTS), async (client) => {
      await this.#count(client);
      await sleep(this.#random.between(1, 2 * PAUSE_MS));
    });
  }

  get operationCounts(): readonly OperationCount[] {
    const finished = this.#counts.filter(({ value }) => value !== null).length;
    const again = this.#counts.filter((count) => count.again !== null).length;
    return [
      { name: "increments counted once", count: finished, isRequired: true },
      { name: "increments asked again", count: again, isRequired: true },
      // Optional, because a lost response to an applied attempt happens only by chance.
      { name: "increments answered from memory", count: this.#replayed, isRequired: false },
      { name: "increments given up", count: this.#givenUp, isRequired: false },
    ];
  }

  async finish(): Promise<void> {
    await this.#pool.stop();
    for (const counter of COUNTERS) {
      const result = await this.#reader.send({ method: "GET", path: `/v1/kv/${counter}` });
      if (result.outcome === "ok") this.#finals.set(counter, Number(result.body["value"]));
      else this.#unread.push(`${counter} cannot be read: ${JSON.stringify(result)}`);
    }
  }

  problems(): readonly string[] {
    const wrong = counterProblems(this.#counts, this.#finals);
    return [...this.#pool.problems, ...this.#unread, ...wrong];
  }

  async #count(client: HttpClient): Promise<void> {
    const counter = this.#random.pick(COUNTERS);
    const name = `increment-${++this.#names}`;
    const path = `/v1/kv/${counter}/increment`;
    const apiRequest: ApiRequest = { method: "POST", path, body: {}, idempotencyKey: name };
    const call = performance.now();
    const result = await this.#sendWithRetries(client, apiRequest);
    const value = result === null ? null : valueIn(result);
    let again: Increment["again"] = null;
    if (value !== null && this.#random.chance(REPEAT_PERCENT)) {
      client.switchNode();
      const second = await client.send(apiRequest);
      if (second.outcome === "ok") {
        again = { value: valueIn(second), isReplayed: second.isReplayed };
      }
    }
    const end = result?.end ?? performance.now();
    this.#counts.push({ name, counter, value, again, call, end });
  }

  /** Retries until the request succeeds. Returns null if the client gives up. */
  async #sendWithRetries(
    client: HttpClient,
    apiRequest: ApiRequest,
  ): Promise<(ApiResponse & { outcome: "ok" }) | null> {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const result = await client.send(apiRequest);
      if (result.outcome === "ok") {
        if (result.isReplayed) this.#replayed += 1;
        return result;
      }
      if (result.outcome === "refused") throw new Error(`an increment failed: ${result.code}`);
      if (result.outcome === "unknown" && this.#random.chance(GIVE_UP_PERCENT)) break;
      await sleep(PAUSE_MS);
    }
    this.#givenUp += 1;
    return null;
  }
}

function valueIn({ body }: ApiResponse & { outcome: "ok" }): number {
  return Number(body["value"]);
}
