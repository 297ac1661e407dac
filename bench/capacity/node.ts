/** A node as an operator starts it: the built program, without options for Node.js. */
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { type Settings, serve } from "../../test/support/cluster.ts";
import type { NodeProcess } from "../../test/support/node-process.ts";
import { until } from "../../test/support/until.ts";

/** Long enough to load or transfer gigabytes. */
export const TIMEOUT_MS = 600_000;

interface NodeOptions {
  readonly program: string;
  readonly folder: string;
  readonly name: string;
  /** The client port. The peer port is 5 higher. */
  readonly port: number;
  readonly settings: Settings;
}

export class Node {
  readonly name: string;
  readonly url: string;
  readonly dataDir: string;
  readonly #options: NodeOptions;
  #process: NodeProcess | null = null;

  constructor(options: NodeOptions) {
    this.#options = options;
    this.name = options.name;
    this.dataDir = join(options.folder, options.name);
    this.url = `http://127.0.0.1:${options.port}`;
  }

  /** Resolves when the node is ready. */
  async start(): Promise<void> {
    const { program, port, settings } = this.#options;
    const own = {
      name: this.name,
      "data-dir": this.dataDir,
      "client-listen": `127.0.0.1:${port}`,
      "peer-listen": `127.0.0.1:${port + 5}`,
      "log-level": process.env["LOG_LEVEL"] || "error",
    };
    const started = serve({ ...own, ...settings }, { program, standalone: true });
    this.#process = started;
    const isReady = async () => {
      if (started.exit !== null) throw new Error(`${this.name} exited`);
      const response = await fetch(`${this.url}/readyz`).catch(() => null);
      await response?.text();
      return response?.ok === true;
    };
    await until(`${this.name} is ready`, isReady, TIMEOUT_MS);
  }

  async kill(): Promise<void> {
    await this.#process?.kill();
  }

  wipe(): void {
    rmSync(this.dataDir, { recursive: true, force: true });
  }

  async status() {
    const response = await fetch(`${this.url}/v1/status`);
    if (!response.ok) throw new Error(`the status of ${this.name}: ${await response.text()}`);
    return response.json();
  }

  /** Polls for the snapshot, because the request times out after a minute on a slow disk. */
  async saveSnapshot(): Promise<void> {
    const { applied } = (await this.status()).log;
    await (await fetch(`${this.url}/v1/admin/snapshot`, { method: "POST" })).text();
    const isSaved = async () => (await this.status()).log.snapshot >= applied;
    await until("the snapshot is saved", isSaved, TIMEOUT_MS);
  }

  /** The peak resident memory of the process. */
  peakBytes(): number {
    const status = readFileSync(`/proc/${this.#process?.pid}/status`, "utf8");
    return Number(/VmHWM:\s+(\d+) kB/.exec(status)?.[1]) * 1024;
  }
}
