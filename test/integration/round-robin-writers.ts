/** Clients that write continuously through a changing set of nodes, and record every write. */
import { setTimeout as sleep } from "node:timers/promises";
import { Agent } from "undici";
import { QuorateClient } from "../../src/client/index.ts";
import { percentile } from "../../bench/median.ts";
import { call } from "../support/client.ts";

interface Node {
  readonly name: string;
  readonly url: string;
}

/** An acknowledged write. Times are from `performance.now()`. */
interface Written {
  readonly key: string;
  readonly from: number;
  readonly to: number;
}

/** A write that was not acknowledged. */
export interface Failure {
  readonly node: string;
  /** The time of the failure. */
  readonly at: number;
  readonly what: string;
}

/** The delay after a failure, which avoids a busy loop on a dead node. */
const PAUSE_MS = 5;

/**
 * Each writer creates new keys, and rotates through the nodes. `MEMBER_REMOVED` guarantees that a
 * write was not applied, so it is retried on the next node and counts as one write. Any other error
 * is a failure.
 */
export class RoundRobinWriters {
  readonly written: Written[] = [];
  readonly failures: Failure[] = [];
  /** The number of `MEMBER_REMOVED` responses. */
  removedResponses = 0;
  #known: readonly Node[];
  readonly #agent: Agent;
  readonly #running: readonly Promise<void>[];
  #isStopping = false;

  /** Starts `count` writers. */
  constructor(nodes: readonly Node[], count: number) {
    this.#known = nodes;
    this.#agent = new Agent({ connections: count });
    this.#running = Array.from({ length: count }, (_, writer) => this.#run(writer));
  }

  /** Replaces the list of nodes. */
  setNodes(nodes: readonly Node[]): void {
    this.#known = nodes;
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    await Promise.all(this.#running);
    await this.#agent.destroy();
  }

  /**
   * The p99 latency of the writes that ended in each full window between `from` and `to`. A window
   * without writes yields Infinity.
   */
  p99s({ from, to, windowMs }: { from: number; to: number; windowMs: number }): number[] {
    const count = Math.floor((to - from) / windowMs);
    const windows: number[][] = Array.from({ length: count }, () => []);
    for (const one of this.written) {
      windows[Math.floor((one.to - from) / windowMs)]?.push(one.to - one.from);
    }
    return windows.map((times) => (times.length === 0 ? Infinity : percentile(times, 99)));
  }

  /** The acknowledged keys that this node lacks. */
  async missing(node: Node): Promise<string[]> {
    const client = new QuorateClient({ endpoints: [node.url] });
    const found = new Set<string>();
    for await (const { key } of client.listAll({ prefix: "w/", keysOnly: true })) found.add(key);
    await client.close();
    return this.written.map(({ key }) => key).filter((key) => !found.has(key));
  }

  async #run(writer: number): Promise<void> {
    let at = writer;
    for (let count = 0; !this.#isStopping; count++) {
      const key = `w/${writer}/${count}`;
      const from = performance.now();
      let result: "written" | "failed" | "removed";
      do result = await this.#write(key, at++);
      while (result === "removed");
      if (result === "written") this.written.push({ key, from, to: performance.now() });
      else await sleep(PAUSE_MS);
    }
  }

  async #write(key: string, at: number): Promise<"written" | "failed" | "removed"> {
    const node = this.#known[at % this.#known.length];
    if (node === undefined) throw new Error("no nodes");
    try {
      const options = { method: "PUT", body: { value: key }, dispatcher: this.#agent } as const;
      const reply = await call(`${node.url}/v1/kv/${key}`, options);
      if (reply.status === 201) return "written";
      const { code, outcome } = reply.body;
      if (code === "MEMBER_REMOVED" && outcome === "not_applied") {
        this.removedResponses += 1;
        return "removed";
      }
      this.#failed(node, `${reply.status} ${String(code)}`);
    } catch (error) {
      this.#failed(node, (error as NodeJS.ErrnoException).code ?? String(error));
    }
    return "failed";
  }

  #failed({ name }: Node, what: string): void {
    this.failures.push({ node: name, at: performance.now(), what });
  }
}
