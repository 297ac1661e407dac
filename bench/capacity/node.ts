/** A node as an operator starts it: the built program, without options for Node.js. */
import { type ChildProcess, spawn } from "node:child_process";
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { end } from "../cluster.ts";

const POLL_MS = 50;
const TIMEOUT_MS = 600_000;

interface NodeOptions {
  readonly program: string;
  readonly folder: string;
  readonly name: string;
  /** The client port. The peer port is 5 higher. */
  readonly port: number;
  readonly flags: readonly string[];
}

export class Node {
  readonly name: string;
  readonly url: string;
  readonly dataDir: string;
  readonly #options: NodeOptions;
  #child: ChildProcess | null = null;

  constructor(options: NodeOptions) {
    this.#options = options;
    this.name = options.name;
    this.dataDir = join(options.folder, options.name);
    this.url = `http://127.0.0.1:${options.port}`;
  }

  /** Resolves when the node is ready. */
  async start(): Promise<void> {
    const { program, port, flags } = this.#options;
    const args = [program, "serve", "--name", this.name, "--data-dir", this.dataDir, ...flags];
    args.push("--client-listen", `127.0.0.1:${port}`, "--peer-listen", `127.0.0.1:${port + 5}`);
    args.push("--log-level", process.env["LOG_LEVEL"] || "error");
    const child = spawn(process.execPath, args, { stdio: "inherit" });
    this.#child = child;
    await until(async () => {
      if (child.exitCode !== null || child.signalCode !== null)
        throw new Error(`${this.name} exited`);
      const response = await fetch(`${this.url}/readyz`).catch(() => null);
      await response?.text();
      return response?.ok === true;
    });
  }

  async kill(): Promise<void> {
    if (this.#child !== null) await end(this.#child, "SIGKILL");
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
    await until(async () => (await this.status()).log.snapshot >= applied);
  }

  /** The peak resident memory of the process. */
  peakBytes(): number {
    const status = readFileSync(`/proc/${this.#child?.pid}/status`, "utf8");
    return Number(/VmHWM:\s+(\d+) kB/.exec(status)?.[1]) * 1024;
  }
}

export async function until(holds: () => Promise<boolean>): Promise<void> {
  const deadline = performance.now() + TIMEOUT_MS;
  while (!(await holds())) {
    if (performance.now() > deadline) throw new Error("a node has not caught up in time");
    await sleep(POLL_MS);
  }
}
