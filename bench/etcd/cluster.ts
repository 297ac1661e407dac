/** Three nodes of one kind of server, as processes on loopback. */
import { type ChildProcess, spawn } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import type { Server } from "node:net";
import { join } from "node:path";
import { Agent, request } from "undici";
import { PeerProxy } from "../../test/support/peer-proxy.ts";
import { until } from "../../test/support/until.ts";
import { cpuSeconds } from "../child.ts";
import { end, residentMiB } from "../cluster.ts";
import { delayingProxy } from "./distance.ts";
import { programOf, QUORATE_PROGRAM } from "./programs.ts";
import type { Certificates } from "./tls.ts";

const ROOT = join(import.meta.dirname, "../..");
const NODES = [0, 1, 2] as const;
/** Failover and restart times are measured by polling, so the interval is short and fixed. */
export const POLLING = { intervalMs: 10 } as const;
/** A short timeout, because a write that is forwarded to a dead leader waits much longer. */
const REQUEST_MS = 200;

/** The key that `write` sets. In Quorate and etcd, its value has 256 bytes. */
export const KEY = "bench";

/** With this variable, Node.js parses a bundle of certificates at each start. etcd does not. */
export const PROGRAM_ENV: NodeJS.ProcessEnv = { ...process.env, NODE_EXTRA_CA_CERTS: undefined };

interface NodeOptions {
  readonly at: number;
  /** The node serves clients at `port + at`. */
  readonly port: number;
  readonly peerUrls: readonly string[];
  /** Where the node listens for peers, which differs from their URL if there is a proxy. */
  readonly peerPort: number;
  readonly folder: string;
  readonly electionMs: number | null;
}

/** What differs between the servers. */
export interface ServerKind {
  readonly name: "quorate" | "etcd" | "consul" | "node";
  readonly probes: Probes;
  command(node: NodeOptions): string[];
}

/** The requests that show the state of a node. */
interface Probes {
  /** Responds with 200 when the node can serve requests. */
  readonly readyPath: string;
  /** The response matches the pattern only on the leader. */
  readonly leader: { readonly path: string; readonly pattern: RegExp };
  readonly write: RequestOptions & { readonly path: string };
}

interface RequestOptions {
  readonly body?: object;
  /** The method of a request with a body. */
  readonly method?: "POST" | "PUT";
  readonly timeoutMs?: number;
}

export interface ClusterOptions {
  readonly tls?: Certificates | null;
  /** The delay between nodes. */
  readonly roundTripMs?: number;
  /** The delay between one node and the others, once `moveAway` has named that node. */
  readonly farRoundTripMs?: number;
  /** The election timeout of Quorate or etcd. Without it, each has its own default. */
  readonly electionMs?: number | null;
  /** Routes peer traffic through proxies that can drop it. Excludes both delays. */
  readonly isPartitionable?: boolean;
  /** If set, peers have names in this domain, which must resolve to 127.0.0.1. */
  readonly domain?: string;
  /** The nodes' data directories. The default is a temporary folder. */
  readonly dataDirs?: readonly string[];
}

const peersOf = (urls: readonly string[]) => urls.map((url, at) => `n${at}=${url}`).join(",");

const flagsOf = (flags: Readonly<Record<string, string | number | null>>) =>
  Object.entries(flags).flatMap(([name, value]) =>
    value === null ? [] : [`--${name}`, `${value}`],
  );

const ETCD_PROBES: Probes = {
  readyPath: "/readyz?verbose",
  // Metrics need no authentication.
  leader: { path: "/metrics", pattern: /^etcd_server_is_leader 1$/m },
  write: { path: "/v3/kv/put", body: { key: btoa(KEY), value: btoa("x".repeat(256)) } },
};

export const QUORATE: ServerKind = {
  name: "quorate",
  probes: ETCD_PROBES,
  command: ({ at, port, peerUrls, peerPort, folder, electionMs }) => {
    const flags = {
      name: `n${at}`,
      "data-dir": folder,
      "client-listen": `127.0.0.1:${port + at}`,
      "peer-listen": `127.0.0.1:${peerPort}`,
      "initial-cluster": peersOf(peerUrls),
      "log-level": "error",
      "election-ms": electionMs,
    };
    return [process.execPath, QUORATE_PROGRAM, "serve", ...flagsOf(flags)];
  },
};

export const ETCD: ServerKind = {
  name: "etcd",
  probes: ETCD_PROBES,
  command: ({ at, port, peerUrls, peerPort, folder, electionMs }) => {
    const client = `http://127.0.0.1:${port + at}`;
    const flags = {
      name: `n${at}`,
      "data-dir": folder,
      "listen-client-urls": client,
      "advertise-client-urls": client,
      "listen-peer-urls": `http://127.0.0.1:${peerPort}`,
      "initial-advertise-peer-urls": peerUrls[at] as string,
      "initial-cluster": peersOf(peerUrls),
      "quota-backend-bytes": String(8 * 2 ** 30),
      // Each readiness check during an election would log an error.
      "log-level": "fatal",
      "election-timeout": electionMs,
    };
    return [programOf("etcd"), ...flagsOf(flags)];
  },
};

/** The nodes' output goes to standard error, so that the reason for a crash is visible. */
const STDERR = 2;

/** Uses the ports from `port` to `port + 12`. */
export class ServerCluster {
  readonly kind: ServerKind;
  readonly urls: readonly string[];
  readonly roundTripMs: number;
  readonly farRoundTripMs: number;
  /** The `Authorization` header for HTTP loads, or empty for none. */
  authorization = "";
  readonly #port: number;
  readonly #electionMs: number | null;
  readonly #tls: Certificates | null;
  readonly #agent: Agent;
  readonly #folder = mkdtempSync(join(ROOT, ".bench-"));
  readonly #dataDirs: readonly string[];
  readonly #children: ChildProcess[] = [];
  readonly #proxies: readonly Server[];
  readonly #links: readonly PeerProxy[];
  readonly #peerUrls: readonly string[];
  #farNode: number | null = null;

  constructor(kind: ServerKind, port: number, options: ClusterOptions = {}) {
    const { tls = null, roundTripMs = 0, isPartitionable = false, domain } = options;
    const scheme = tls === null ? "http" : "https";
    this.#tls = tls;
    this.#agent = new Agent({ connect: tls?.clientOptions ?? {}, allowH2: false });
    this.kind = kind;
    this.roundTripMs = roundTripMs;
    this.farRoundTripMs = options.farRoundTripMs ?? 0;
    this.#port = port;
    this.#electionMs = options.electionMs ?? null;
    this.#dataDirs = options.dataDirs ?? NODES.map((at) => join(this.#folder, `n${at}`));
    this.urls = NODES.map((at) => `${scheme}://127.0.0.1:${port + at}`);
    const delayed = roundTripMs > 0 || this.farRoundTripMs > 0 ? NODES : [];
    this.#proxies = delayed.map((at) =>
      delayingProxy(port + 5 + at, port + 10 + at, (sender) => this.#roundTripTo(at, sender)),
    );
    this.#links = isPartitionable ? NODES.map((at) => new PeerProxy(port + 10 + at)) : [];
    for (const [at, link] of this.#links.entries()) void link.listen(port + 5 + at);
    const hostOf = (at: number) => (domain === undefined ? "127.0.0.1" : `n${at}.${domain}`);
    this.#peerUrls = NODES.map((at) => `http://${hostOf(at)}:${port + 5 + at}`);
    for (const at of NODES) this.start(at);
  }

  start(at: number): void {
    const folder = this.#dataDirs[at] as string;
    const port = this.#port;
    const peerPort = port + at + (this.#proxies.length + this.#links.length > 0 ? 10 : 5);
    const peerUrls = this.#peerUrls;
    const node = { at, port, peerUrls, peerPort, folder, electionMs: this.#electionMs };
    const [program = "", ...plain] = this.kind.command(node);
    const secure = () => plain.map((word) => word.replaceAll("http:", "https:"));
    const args = this.#tls === null ? plain : [...secure(), ...this.#tls.serverFlags(`n${at}`)];
    this.#children[at] = spawn(program, args, {
      env: PROGRAM_ENV,
      stdio: ["ignore", STDERR, STDERR],
    });
  }

  /** The flags with which a load program connects. */
  get clientFlags(): readonly string[] {
    return this.#tls?.clientFlags ?? [];
  }

  async ready(nodes: readonly number[] = NODES): Promise<void> {
    for (const at of nodes) {
      const isReady = async () => {
        this.#checkExits();
        return (await this.request(at, this.kind.probes.readyPath)) !== null;
      };
      await until(`${this.urls[at]} is ready`, isReady, POLLING).catch(async (cause: unknown) => {
        throw new Error(`${this.kind.name} is not ready: ${await this.#readiness()}`, { cause });
      });
    }
  }

  /** Throws if a node has exited with an error. */
  #checkExits(): void {
    for (const [at, { exitCode }] of this.#children.entries()) {
      if (exitCode === null || exitCode === 0) continue;
      throw new Error(`${this.kind.name} node n${at} exited with code ${exitCode}: see its output`);
    }
  }

  /** Each node's readiness report, or its connection error. */
  async #readiness(): Promise<string> {
    const texts = this.urls.map(async (url) => {
      const options = { dispatcher: this.#agent, signal: AbortSignal.timeout(10_000) };
      const text = await request(url + this.kind.probes.readyPath, options).then(
        ({ body }) => body.text(),
        String,
      );
      return `${url}: ${text}`;
    });
    return (await Promise.all(texts)).join("; ");
  }

  /** Returns whether the node acknowledged a write in time. */
  async write(at: number): Promise<boolean> {
    const { path, ...options } = this.kind.probes.write;
    return (await this.request(at, path, options)) !== null;
  }

  /** Sends a GET, unless there is a body. Returns null on an error or a timeout. */
  async request(
    at: number,
    path: string,
    { body, method = "POST", timeoutMs = REQUEST_MS }: RequestOptions = {},
  ): Promise<string | null> {
    const post = body === undefined ? {} : { method, body: JSON.stringify(body) };
    const options = { ...post, dispatcher: this.#agent, signal: AbortSignal.timeout(timeoutMs) };
    try {
      const response = await request(`${this.urls[at]}${path}`, options);
      const text = await response.body.text();
      return response.statusCode === 200 ? text : null;
    } catch {
      // The node does not listen yet, or was killed.
      return null;
    }
  }

  /** The index of the next node. */
  after(at: number): number {
    return (at + 1) % NODES.length;
  }

  async leaderUrl(): Promise<string> {
    return this.urls[await this.leader()] as string;
  }

  /** The index of the leader. */
  async leader(): Promise<number> {
    const { path, pattern } = this.kind.probes.leader;
    return until(`${this.kind.name} has a leader`, async () => {
      for (const at of NODES) {
        if (pattern.test((await this.request(at, path)) ?? "")) return at;
      }
      return null;
    });
  }

  /** The Raft term of the leader, in Quorate or etcd. */
  async term(): Promise<number> {
    const status = await until(`${this.kind.name} reports its term`, async () =>
      this.request(await this.leader(), "/v3/maintenance/status", { body: {} }),
    );
    return Number((JSON.parse(status) as { raftTerm: string }).raftTerm);
  }

  async kill(at: number, signal: NodeJS.Signals = "SIGKILL"): Promise<void> {
    await end(this.#children[at] as ChildProcess, signal);
  }

  /** Puts a node at the distance of `farRoundTripMs` from the others, until the cluster stops. */
  moveAway(at: number): void {
    this.#farNode = at;
  }

  #roundTripTo(at: number, sender: string | null): number {
    const far = this.#farNode;
    const isFar = far !== null && (at === far || sender === this.#senders[far]);
    return isFar ? this.farRoundTripMs : this.roundTripMs;
  }

  /** How the nodes name themselves in their requests to peers. */
  get #senders(): readonly string[] {
    return this.kind === ETCD ? this.#peerUrls : NODES.map((each) => `n${each}`);
  }

  /** Drops what peers send to a node, whichever side has connected. The node can still send. */
  dropTrafficTo(at: number): void {
    const senders = this.#senders;
    for (const sender of senders) this.#links[at]?.dropRequests(sender);
    for (const link of this.#links) link.dropResponses(senders[at] as string);
  }

  heal(): void {
    for (const link of this.#links) link.heal();
  }

  /** Pauses or resumes the nodes. Paused nodes take no CPU time from other clusters. */
  signal(signal: "SIGSTOP" | "SIGCONT", nodes: readonly number[] = NODES): void {
    for (const at of nodes) this.#children[at]?.kill(signal);
  }

  /** The CPU time of all nodes since their start. */
  get cpuSeconds(): number {
    return this.pids.reduce((sum, pid) => sum + cpuSeconds(pid), 0);
  }

  /** The memory of the largest node. */
  get residentMiB(): number {
    return Math.max(...this.pids.map(residentMiB));
  }

  async stop(): Promise<void> {
    this.signal("SIGCONT");
    for (const at of NODES) await this.kill(at);
    for (const proxy of [...this.#proxies, ...this.#links]) proxy.close();
    await this.#agent.destroy();
    rmSync(this.#folder, { recursive: true, force: true });
  }

  get pids(): readonly number[] {
    this.#checkExits();
    return this.#children.map(({ pid }) => pid ?? 0);
  }
}
