/** Concurrent clients that write continuously, and record which writes were acknowledged. */
import { setTimeout as sleep } from "node:timers/promises";
import { Agent } from "undici";
import { QuorateClient } from "../../src/client/index.ts";
import { call, type Reply } from "./client.ts";
import { sized } from "./sized.ts";
import { until } from "./until.ts";

interface Node {
  readonly name: string;
  readonly url: string;
}

export interface Write {
  readonly writer: number;
  /** The number of writes that this writer has sent before. */
  readonly sequence: number;
  /** A new key, which is also the value. */
  readonly key: string;
}

/** Sends a write in another way. If it rejects, the writer ends and `stop` rethrows the error. */
type Send = (write: Write) => Promise<unknown>;

interface Options {
  /** The prefix of all keys. */
  readonly prefix?: string;
  /** The delay after each write, except while the writers run at full speed. */
  readonly pauseMs?: number;
  /** Sends each write to the next node, and skips nodes that respond with `MEMBER_REMOVED`. */
  readonly roundRobin?: boolean;
}

/** The delay after a failure, which avoids a busy loop on a dead node. */
const FAILURE_PAUSE_MS = sized(100, 5);
/** The rate while no test waits for writes. More would take the CPU from nodes that start. */
const IDLE_PER_SECOND = sized(100, Infinity);

/**
 * Every write creates a new key, so a later write cannot hide the loss of an earlier one. A writer
 * has one write in flight, and moves to the next node after a failure.
 */
export class Writers {
  /** Times are from `performance.now()`. */
  readonly acknowledged: (Write & { readonly sentAt: number; readonly at: number })[] = [];
  readonly failures: { readonly node: string; readonly at: number; readonly what: string }[] = [];
  /** The nodes that receive the writes. Tests replace the list when the members change. */
  nodes: readonly Node[];
  readonly #send: Send | null;
  readonly #options: Required<Options>;
  readonly #agent = new Agent();
  /** For each writer, the position of its current node. */
  readonly #positions: number[];
  readonly #running: Promise<unknown>;
  #isStopping = false;
  /** The writers run at full speed until this many writes are acknowledged. */
  #fullSpeedUntil = 0;

  /** Starts `count` writers, which write to these nodes or through this function. */
  constructor(target: readonly Node[] | Send, count: number, options: Options = {}) {
    this.nodes = typeof target === "function" ? [] : target;
    this.#send = typeof target === "function" ? target : null;
    const pauseMs = (1_000 * count) / IDLE_PER_SECOND;
    this.#options = { prefix: "w/", pauseMs, roundRobin: false, ...options };
    this.#positions = Array.from({ length: count }, (_, writer) => writer);
    this.#running = Promise.all(this.#positions.map((_, writer) => this.#run(writer)));
    this.#running.catch(() => {}); // `stop` rethrows the error.
  }

  /** Waits until this many more writes are acknowledged. */
  async more(count: number): Promise<void> {
    const target = this.acknowledged.length + count;
    // Overshoot, so that writes are still in flight during the test's next step.
    this.runAtFullSpeed(count + 2 * this.#positions.length);
    await until(`${count} more writes are acknowledged`, () => this.acknowledged.length >= target);
  }

  /** Runs at full speed for this many more writes. */
  runAtFullSpeed(count: number): void {
    this.#fullSpeedUntil = this.acknowledged.length + count;
  }

  /** Resolves once no write is in flight. */
  async stop(): Promise<void> {
    this.#isStopping = true;
    await this.#running;
    await this.#agent.destroy();
  }

  /** The acknowledged keys that this node lacks, or has with a wrong value. */
  async missing(node: Node): Promise<string[]> {
    const client = new QuorateClient({ endpoints: [node.url], timeoutMs: 60_000 });
    const found = new Map<string, unknown>();
    const { prefix } = this.#options;
    for await (const { key, value } of client.listAll({ prefix })) found.set(key, value);
    await client.close();
    return this.acknowledged.map(({ key }) => key).filter((key) => found.get(key) !== key);
  }

  async #run(writer: number): Promise<void> {
    const { prefix, pauseMs } = this.#options;
    for (let sequence = 0; !this.#isStopping; sequence++) {
      const write = { writer, sequence, key: `${prefix}${writer}/${sequence}` };
      const sentAt = performance.now();
      if (this.#send !== null) await this.#send(write);
      else if (!(await this.#put(write))) {
        await sleep(FAILURE_PAUSE_MS);
        continue;
      }
      this.acknowledged.push({ ...write, sentAt, at: performance.now() });
      if (pauseMs > 0 && this.acknowledged.length >= this.#fullSpeedUntil) await sleep(pauseMs);
    }
  }

  /** Returns whether the write was acknowledged. */
  async #put(write: Write): Promise<boolean> {
    const { writer, key } = write;
    const { roundRobin } = this.#options;
    const position = this.#positions[writer] ?? 0;
    const node = this.nodes[position % this.nodes.length];
    if (node === undefined) throw new Error("no nodes");
    const request = { method: "PUT", body: { value: key }, dispatcher: this.#agent } as const;
    const reply = await call(`${node.url}/v1/kv/${key}`, request).catch(String);
    const isAcknowledged = typeof reply !== "string" && reply.status === 201;
    if (roundRobin || !isAcknowledged) this.#positions[writer] = position + 1;
    if (isAcknowledged) return true;
    const what = typeof reply === "string" ? reply : describeRefusal(reply);
    if (roundRobin && what === "410 MEMBER_REMOVED not_applied") return this.#put(write);
    this.failures.push({ node: node.name, at: performance.now(), what });
    return false;
  }
}

function describeRefusal({ status, body }: Reply): string {
  return `${status} ${String(body["code"])} ${String(body["outcome"])}`;
}
