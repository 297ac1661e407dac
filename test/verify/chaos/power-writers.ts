/** Clients that write continuously until a power cut, and verify their writes afterwards. */
import { setTimeout as sleep } from "node:timers/promises";
import { Agent } from "undici";
import { Prng } from "../../support/prng.ts";
import { until } from "../../support/until.ts";
import { type KeyOutcome, sendKeyRequest, type KeyRequest } from "./key-request.ts";
import { PowerLedger } from "./power-ledger.ts";
import { Recorder } from "./recorder.ts";

const WRITERS = 8;
const KEYS_EACH = 2;
/** Mostly about a kilobyte and sometimes several pages, so that segments fill quickly. */
const VALUE_BYTES = [16, 300, 1_500, 2_000, 12_000] as const;
/** The backoff after a failure, which avoids a busy loop against a dead node. */
const PAUSE_MS = 5;
const WRITE_MS = 30_000;
const READ_MS = 20_000;

export class PowerWriters {
  /** Records every write and read. */
  readonly recorder = new Recorder();
  /** Responses that violate the API. */
  readonly problems: string[] = [];
  readonly #ledger = new PowerLedger();
  readonly #urls: readonly string[];
  readonly #randoms: readonly Prng[];
  readonly #agent = new Agent({ connections: WRITERS, pipelining: 1 });
  #running: readonly Promise<void>[] = [];
  #isStopping = false;
  #values = 0;

  constructor(urls: readonly string[], seed: string) {
    this.#urls = urls;
    this.#randoms = Array.from({ length: WRITERS }, (_, at) => new Prng(`${seed}/writer ${at}`));
  }

  /** All keys that any client tried to write. */
  get keys(): readonly string[] {
    return this.#ledger.keys;
  }

  /** Starts writing, and resolves once a write is acknowledged. */
  async start(cycle: number): Promise<void> {
    const { tally } = this.recorder;
    const before = tally.ok;
    this.#isStopping = false;
    this.#running = this.#randoms.map((random, at) =>
      this.#write(random, { at, cycle }).catch((error: unknown) => {
        this.problems.push(`a write of cycle ${cycle}: ${String(error)}`);
      }),
    );
    await until("a write is acknowledged", () => tally.ok > before, WRITE_MS);
  }

  /** Resolves once no write is in flight. */
  async stop(): Promise<void> {
    this.#isStopping = true;
    await Promise.all(this.#running);
  }

  /** Reads every key through one node. Returns the results that contradict the writes' outcomes. */
  async contradictions(url: string): Promise<readonly string[]> {
    const found = await Promise.all(
      this.keys.map(async (key) => {
        const client = this.recorder.newClient();
        const read = async () => {
          const result = await this.#send(client, url, { op: "get", key });
          return result.outcome === "ok" ? result : null;
        };
        const result = await until(`${key} can be read`, read, READ_MS);
        return this.#ledger.contradictions(key, result);
      }),
    );
    return [...new Set(found.flat())];
  }

  async close(): Promise<void> {
    await this.stop();
    await this.#agent.destroy();
  }

  /** Runs one client, which has one write in flight and switches nodes after a failure. */
  async #write(random: Prng, { at, cycle }: { at: number; cycle: number }): Promise<void> {
    let client = this.recorder.newClient();
    for (let node = at; !this.#isStopping; ) {
      const key = `power/${at}/${random.below(KEYS_EACH)}`;
      const length = random.below(random.pick(VALUE_BYTES));
      const value = `c${cycle}.${++this.#values}.${"x".repeat(length)}`;
      const url = this.#urls[node % this.#urls.length] ?? "";
      const result = await this.#send(client, url, { op: "put", key, value });
      this.#ledger.note(key, value, result);
      if (result.outcome === "ok") continue;
      if (result.outcome === "unknown") client = this.recorder.newClient();
      node += 1;
      await sleep(PAUSE_MS);
    }
  }

  async #send(client: number, url: string, keyRequest: KeyRequest): Promise<KeyOutcome> {
    const call = process.hrtime.bigint();
    const result = await sendKeyRequest(this.#agent, url, keyRequest);
    this.recorder.record({ client, keyRequest, result, call, end: process.hrtime.bigint() });
    return result;
  }
}
