/** The single-key workload: concurrent clients on all nodes, which record their history. */
import { setTimeout as sleep } from "node:timers/promises";
import { Agent } from "undici";
import type { Prng } from "../../support/prng.ts";
import { type KeyOutcome, sendKeyRequest, type KeyRequest } from "./key-request.ts";
import { Keys, type LoadedKey } from "./keys.ts";
import { Recorder } from "./recorder.ts";

export interface LoadOptions {
  /** The nodes' client URLs. */
  readonly urls: readonly string[];
  readonly clients: number;
  /** The maximum operations per second, for all clients together. */
  readonly rate: number;
  readonly random: Prng;
}

/** Few enough that clients contend for each key. */
const KEYS = 10;
/** The chance of switching nodes after a successful request. */
const SWITCH_NODE_PERCENT = 5;

/** Each client has at most one request in flight, and switches nodes after a failure. */
export class Load {
  readonly recorder = new Recorder();
  readonly #options: LoadOptions;
  readonly #agent: Agent;
  readonly #keys: Keys;
  readonly #running: Promise<void>[];
  #values = 0;
  #isStopping = false;

  constructor(options: LoadOptions) {
    this.#options = options;
    this.#agent = new Agent({ connections: options.clients, pipelining: 1 });
    this.#keys = new Keys(KEYS, options.random);
    this.#running = Array.from({ length: options.clients }, (_, at) => this.#client(at));
  }

  get keys(): readonly string[] {
    return this.#keys.names;
  }

  /** Resolves once all clients have stopped. Rejects if a response violated the API. */
  async stop(): Promise<void> {
    this.#isStopping = true;
    await Promise.all(this.#running);
  }

  /**
   * Reads every key once more, rotating through the nodes. Returns the keys that could not be read.
   * Call it after `stop`.
   */
  async readAll(): Promise<readonly string[]> {
    const { urls, clients } = this.#options;
    const left = [...this.#keys.names];
    const unread: string[] = [];
    const reader = async (at: number): Promise<void> => {
      for (let key = left.pop(), i = at; key !== undefined; key = left.pop(), i++) {
        const url = urls[i % urls.length] ?? "";
        const result = await this.#send(this.recorder.newClient(), {
          url,
          keyRequest: { op: "get", key },
        });
        if (result.outcome !== "ok") unread.push(`${key} at ${url}: ${result.outcome}`);
      }
    };
    await Promise.all(Array.from({ length: clients }, (_, at) => reader(at)));
    return unread;
  }

  async close(): Promise<void> {
    await this.#agent.destroy();
  }

  async #client(at: number): Promise<void> {
    const { urls, clients, rate, random } = this.#options;
    const paceMs = (clients * 1_000) / rate;
    let client = this.recorder.newClient();
    let url = urls[at % urls.length] ?? "";
    while (!this.#isStopping) {
      const nextAt = performance.now() + paceMs * (0.5 + random.below(1_000) / 1_000);
      const key = this.#keys.next();
      const keyRequest = this.#randomRequest(key);
      const result = await this.#send(client, { url, keyRequest });
      learn(key, keyRequest, result);
      const isServed = result.outcome === "ok" || result.outcome === "refused";
      if (!isServed || random.chance(SWITCH_NODE_PERCENT)) url = random.pick(urls);
      // A request of unknown outcome may still be in flight, so the client needs a new name.
      if (result.outcome === "unknown") client = this.recorder.newClient();
      await sleep(Math.max(0, nextAt - performance.now()));
    }
  }

  #randomRequest({ name, version }: LoadedKey): KeyRequest {
    const { random } = this.#options;
    const dice = random.below(100);
    if (dice < 40) return { op: "get", key: name };
    const condition = random.chance(40) ? { ifVersion: version } : {};
    if (dice < 92) return { op: "put", key: name, value: `v${++this.#values}`, ...condition };
    return { op: "delete", key: name, ...(random.chance(30) ? condition : {}) };
  }

  /** Sends and records a request. Its interval includes any wait for a connection. */
  async #send(
    client: number,
    { url, keyRequest }: { url: string; keyRequest: KeyRequest },
  ): Promise<KeyOutcome> {
    const call = process.hrtime.bigint();
    const result = await sendKeyRequest(this.#agent, url, keyRequest);
    this.recorder.record({ client, keyRequest, result, call, end: process.hrtime.bigint() });
    return result;
  }
}

function learn(key: LoadedKey, keyRequest: KeyRequest, result: KeyOutcome): void {
  if (result.outcome === "unknown" && keyRequest.op !== "get") key.unknown += 1;
  if ("version" in result) key.version = result.version;
}
