/** Three nodes of Quorate or of etcd, as processes on loopback. */
import { type ChildProcess, spawn } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { cpuSeconds } from "../child.ts";
import { end, residentMiB } from "../cluster.ts";
import { programOf } from "./programs.ts";

const ROOT = join(import.meta.dirname, "../..");
const NODES = [0, 1, 2] as const;
const READY_MS = 120_000;
const POLL_MS = 10;

/** What differs between the two servers. */
export interface Kind {
  readonly name: "quorate" | "etcd";
  /** The program and its arguments for a node, which has the ports `port + at` and 5 more. */
  command(node: { readonly at: number; readonly port: number; readonly folder: string }): string[];
  isReady(url: string): Promise<boolean>;
  /** Writes a key. Returns whether that was acknowledged, within about 200 ms. */
  write(url: string): Promise<boolean>;
}

const peersOf = (port: number) =>
  NODES.map((at) => `n${at}=http://127.0.0.1:${port + 5 + at}`).join(",");

export const flagsOf = (flags: Readonly<Record<string, string>>) =>
  Object.entries(flags).flatMap(([name, value]) => [`--${name}`, value]);

export const QUORATE: Kind = {
  name: "quorate",
  command: ({ at, port, folder }) => {
    const flags = {
      name: `n${at}`,
      "data-dir": folder,
      "client-listen": `127.0.0.1:${port + at}`,
      "peer-listen": `127.0.0.1:${port + 5 + at}`,
      "initial-cluster": peersOf(port),
      "log-level": "error",
    };
    return [process.execPath, join(ROOT, "src/main.ts"), "serve", ...flagsOf(flags)];
  },
  isReady: async (url) => (await answer(`${url}/readyz`)) !== null,
  write: async (url) => {
    const body = JSON.stringify({ value: "x" });
    return (await answer(`${url}/keys/bench/`, body)) !== null;
  },
};

export const ETCD: Kind = {
  name: "etcd",
  command: ({ at, port, folder }) => {
    const client = `http://127.0.0.1:${port + at}`;
    const peer = `http://127.0.0.1:${port + 5 + at}`;
    const flags = {
      name: `n${at}`,
      "data-dir": folder,
      "listen-client-urls": client,
      "advertise-client-urls": client,
      "listen-peer-urls": peer,
      "initial-advertise-peer-urls": peer,
      "initial-cluster": peersOf(port),
      "quota-backend-bytes": String(8 * 2 ** 30),
      "log-level": "error",
    };
    return [programOf("etcd"), ...flagsOf(flags)];
  },
  isReady: async (url) => (await answer(`${url}/health`)) !== null,
  write: async (url) => {
    const body = JSON.stringify({ key: btoa("bench"), value: btoa("x") });
    return (await answer(`${url}/v3/kv/put`, body)) !== null;
  },
};

/** Metrics need no user, and both servers have this one. */
async function isLeader(url: string): Promise<boolean> {
  return /^etcd_server_is_leader 1$/m.test((await answer(`${url}/metrics`)) ?? "");
}

/** The answer to a request, by POST where it has a body. Null: an error, or none in time. */
async function answer(url: string, body?: string): Promise<string | null> {
  const headers = { "content-type": "application/json" };
  const post = body === undefined ? {} : { method: "POST", body, headers };
  try {
    const response = await fetch(url, { ...post, signal: AbortSignal.timeout(200) });
    const text = await response.text();
    return response.ok ? text : null;
  } catch {
    // It is not there yet, or no longer.
    return null;
  }
}

/** Where a node says why it ends. */
const STDERR = 2;

/** Uses the ports from `port` to `port + 7`. */
export class ServerCluster {
  readonly kind: Kind;
  readonly urls: readonly string[];
  /** The `Authorization` header of the loads by HTTP; empty: they send none. */
  authorization = "";
  readonly #port: number;
  readonly #folder = mkdtempSync(join(ROOT, ".bench-"));
  readonly #children: ChildProcess[] = [];

  constructor(kind: Kind, port: number, scheme: "http" | "https" = "http") {
    this.kind = kind;
    this.#port = port;
    this.urls = NODES.map((at) => `${scheme}://127.0.0.1:${port + at}`);
    for (const at of NODES) this.start(at);
  }

  start(at: number): void {
    const folder = join(this.#folder, `n${at}`);
    const [program = "", ...args] = this.kind.command({ at, port: this.#port, folder });
    this.#children[at] = spawn(program, args, { stdio: ["ignore", STDERR, STDERR] });
  }

  async ready(urls = this.urls): Promise<void> {
    for (const url of urls) await until(`${url} is ready`, () => this.kind.isReady(url));
  }

  /** The number of the node that leads. */
  async leader(): Promise<number> {
    for (const end = performance.now() + READY_MS; performance.now() < end; ) {
      for (const [at, url] of this.urls.entries()) if (await isLeader(url)) return at;
      await sleep(POLL_MS);
    }
    throw new Error(`${this.kind.name} has no leader`);
  }

  async kill(at: number): Promise<void> {
    await end(this.#children[at] as ChildProcess, "SIGKILL");
  }

  /** Lets the nodes stand still, so that they cost another cluster nothing, or go on. */
  signal(signal: "SIGSTOP" | "SIGCONT"): void {
    for (const child of this.#children) child.kill(signal);
  }

  /** The processor time of all nodes since their start. */
  get cpuSeconds(): number {
    return this.#pids.reduce((sum, pid) => sum + cpuSeconds(pid), 0);
  }

  /** The memory of the largest node. */
  get residentMiB(): number {
    return Math.max(...this.#pids.map(residentMiB));
  }

  async stop(): Promise<void> {
    this.signal("SIGCONT");
    for (const at of NODES) await this.kill(at);
    rmSync(this.#folder, { recursive: true, force: true });
  }

  get #pids(): readonly number[] {
    return this.#children.map(({ pid }) => pid ?? 0);
  }
}

/** Polls until the condition holds. Rejects after two minutes. */
export async function until(what: string, holds: () => Promise<boolean>): Promise<void> {
  const end = performance.now() + READY_MS;
  while (!(await holds())) {
    if (performance.now() > end) throw new Error(`not within two minutes: ${what}`);
    await sleep(POLL_MS);
  }
}
