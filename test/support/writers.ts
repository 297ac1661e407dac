/** Concurrent clients that write continuously, and record which writes were acknowledged. */
import { setTimeout as sleep } from "node:timers/promises";
import { Agent } from "undici";
import { sized } from "./sized.ts";
import { call, get, keyUrl } from "./client.ts";
import { until } from "./until.ts";

interface Node {
  readonly url: string;
}

/** An acknowledged write. */
interface Acknowledged {
  readonly at: number;
  readonly sentAt: number;
  readonly node: Node;
}

/** The delay after a failure, which avoids a busy loop on a dead node. */
const FAILURE_PAUSE_MS = sized(100, 5);
/** The rate while no test waits for writes. More would take the CPU from nodes that start. */
const IDLE_PER_SECOND = sized(100, Infinity);

/**
 * Each writer increments its own key, and moves to the next node after a failure. The final value
 * of a key must lie between the last acknowledged value and the last attempted value.
 */
export class Writers {
  readonly acknowledged: Acknowledged[] = [];
  /** The number of failed writes, by status and error code. */
  readonly failures = new Map<string, number>();
  readonly #nodes: readonly Node[];
  readonly #agent: Agent;
  readonly #last: number[];
  readonly #tried: number[];
  readonly #running: Promise<void>[];
  #isStopping = false;
  /** The writers run at full speed until this many writes are acknowledged. */
  #target = 0;

  constructor(nodes: readonly Node[], count: number) {
    this.#nodes = nodes;
    this.#agent = new Agent({ connections: count });
    this.#last = Array.from({ length: count }, () => 0);
    this.#tried = Array.from({ length: count }, () => 0);
    this.#running = this.#last.map((_, writer) => this.#run(writer));
  }

  get count(): number {
    return this.acknowledged.length;
  }

  /** Waits until this many more writes are acknowledged. */
  async more(count: number): Promise<void> {
    const target = this.count + count;
    // Overshoot, so that writes are still in flight during the test's next step.
    this.runAtFullSpeed(count + 2 * this.#running.length);
    await until(`${count} more writes are acknowledged`, () => this.count >= target);
  }

  /** Runs at full speed for this many more writes. */
  runAtFullSpeed(count: number): void {
    this.#target = this.count + count;
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    await Promise.all(this.#running);
    await this.#agent.destroy();
  }

  /** Describes the acknowledged writes that this node lacks. Empty if none was lost. */
  async missing(node: Node): Promise<string[]> {
    const found = await Promise.all(this.#last.map((_, writer) => get(node, keyOf(writer))));
    return found.flatMap((text, writer) => {
      const value = Number(text);
      const last = this.#last[writer] ?? 0;
      const tried = this.#tried[writer] ?? 0;
      const isRight = value >= last && value <= tried;
      return isRight ? [] : [`${keyOf(writer)} is ${text}, after ${last} was acknowledged`];
    });
  }

  async #run(writer: number): Promise<void> {
    let at = writer;
    while (!this.#isStopping) {
      const node = this.#nodes[at % this.#nodes.length];
      if (node === undefined) throw new Error("no nodes");
      const value = (this.#tried[writer] ?? 0) + 1;
      this.#tried[writer] = value;
      const sentAt = performance.now();
      if (await this.#write(node, writer, value)) {
        this.#last[writer] = value;
        this.acknowledged.push({ at: performance.now(), sentAt, node });
        const pauseMs = (1_000 * this.#last.length) / IDLE_PER_SECOND;
        if (pauseMs > 0 && this.count >= this.#target) await sleep(pauseMs);
      } else {
        at += 1;
        await sleep(FAILURE_PAUSE_MS);
      }
    }
  }

  async #write(node: Node, writer: number, value: number): Promise<boolean> {
    try {
      const body = { value: String(value) };
      const url = keyUrl(node, keyOf(writer));
      const reply = await call(url, { method: "POST", body, dispatcher: this.#agent });
      if (reply.status === 200) return true;
      this.#failed(`${reply.status} ${String(reply.body["code"])}`);
    } catch (error) {
      this.#failed((error as NodeJS.ErrnoException).code ?? String(error));
    }
    return false;
  }

  #failed(what: string): void {
    this.failures.set(what, (this.failures.get(what) ?? 0) + 1);
  }
}

function keyOf(writer: number): string {
  return `writer/${writer}`;
}
