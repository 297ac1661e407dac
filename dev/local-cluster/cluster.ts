/** The cluster of `make run`. Each node has a data directory in the cluster's folder. */
import { mkdirSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fetch, type Response } from "undici";
import type { DevCerts } from "./certs.ts";
import { DevNode } from "./node.ts";

/** The initial members of a new cluster. */
const FOUNDERS = ["n1", "n2", "n3"];
/** The number of node names, each with its own ports. */
const NODES_MAX = 9;
/** The timeout for a membership change or an election. */
const CHANGE_TIMEOUT_MS = 10_000;
const POLL_MS = 100;
/** The TTL of a join token. */
const JOIN_SECONDS = 60;

/** Authentication is enabled, and `make run` has no valid certificate or password. */
export class SignInError extends Error {
  constructor() {
    super(
      "authentication is enabled, so kill-leader, add-node and remove-node need " +
        "QUORATE_USER=root:<password> make run, or make run CERTS=certs",
    );
  }
}

/** The body of an error response. */
interface ErrorBody {
  readonly code: string;
  readonly error: string;
  readonly retryable: boolean;
  readonly outcome: string;
}

export interface DevClusterOptions {
  readonly folder: string;
  readonly clientPort: number;
  readonly peerPort: number;
  /** Null: no TLS. */
  readonly certs: DevCerts | null;
  /** `name:password`, for a cluster with authentication and without certificates. */
  readonly user?: string | undefined;
  /** Prints one line of a node. */
  readonly print: (name: string, line: string) => void;
  /** Called when a node exits unexpectedly. */
  readonly onLost: (name: string, how: string) => void;
}

/**
 * A local cluster whose nodes can be added and removed. The methods behind user commands return a
 * short message, or reject with one.
 */
export class DevCluster {
  readonly #options: DevClusterOptions;
  readonly #nodes = new Map<string, DevNode>();

  constructor(options: DevClusterOptions) {
    this.#options = options;
    const { folder } = options;
    mkdirSync(folder, { recursive: true });
    const known = readdirSync(folder).filter((name) => numberOf(name) !== null);
    for (const name of known.length > 0 ? known.sort() : FOUNDERS) {
      mkdirSync(join(folder, name), { recursive: true });
      this.#nodes.set(name, this.#nodeOf(name));
    }
  }

  get nodes(): readonly DevNode[] {
    return [...this.#nodes.values()];
  }

  /** Throws a one-line error if a node cannot start. */
  async start(): Promise<void> {
    for (const node of this.nodes) await node.start(this.#membershipOf(node.name));
  }

  async stop(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.stop()));
  }

  async areAllReady(): Promise<boolean> {
    const responses = await Promise.all(
      this.nodes.map(({ url }) => this.#request(`${url}/readyz`)),
    );
    return responses.every((response) => response?.ok === true);
  }

  /** The running leader, or null. Rejects with SignInError. */
  async leader(): Promise<DevNode | null> {
    for (const node of this.nodes) {
      if (!node.isRunning) continue;
      const response = await this.#request(`${node.url}/v1/status`);
      if (response?.status === 401) throw new SignInError();
      const status = (await response?.json()) as { role?: string } | undefined;
      if (status?.role === "leader") return node;
    }
    return null;
  }

  /** Waits for an election, or for a leader that is slow to respond. */
  async #awaitLeader(): Promise<DevNode | null> {
    const giveUpAt = performance.now() + CHANGE_TIMEOUT_MS;
    for (;;) {
      const leader = await this.leader();
      const hasQuorum = 2 * this.nodes.filter((node) => node.isRunning).length > this.#nodes.size;
      if (leader !== null || !hasQuorum || performance.now() > giveUpAt) return leader;
      await sleep(POLL_MS);
    }
  }

  async killLeader(): Promise<string> {
    const leader = await this.#awaitLeader();
    if (leader === null) return "error: there is no leader; make start restarts stopped nodes";
    await leader.kill();
    const { name } = leader;
    return `${name} was the leader, and was killed with kill -9. To restart it: make start`;
  }

  /** Restarts the named node, or all stopped nodes if the name is empty. */
  async restart(name: string): Promise<string> {
    const named = this.#nodes.get(name);
    if (name !== "" && named === undefined) return this.#noSuchNode();
    const ended = (named === undefined ? this.nodes : [named]).filter((node) => !node.isRunning);
    if (ended.length === 0) return `error: ${name === "" ? "every node" : name} is running`;
    for (const node of ended) await node.start(this.#membershipOf(node.name));
    return ended.map((node) => `${node.name} is restarting with its data`).join("\n");
  }

  #noSuchNode(): string {
    return `error: NODE must be one of ${[...this.#nodes.keys()].join(", ")}`;
  }

  /** Starts a new node that joins the cluster. */
  async add(): Promise<string> {
    const free = Array.from({ length: NODES_MAX }, (_, at) => `n${at + 1}`);
    const name = free.find((candidate) => !this.#nodes.has(candidate));
    if (name === undefined) return `error: make run supports at most ${NODES_MAX} nodes`;
    const node = this.#nodeOf(name);
    await this.#options.certs?.make(name);
    await node.start({ join: this.#urls(), token: await this.#joinToken() });
    this.#nodes.set(name, node);
    if (await this.#hasJoined(node)) {
      return `${name} is joining at ${node.url}: it becomes a voter when it has caught up`;
    }
    this.#nodes.delete(name);
    rmSync(join(this.#options.folder, name), { recursive: true, force: true });
    return `error: ${name} could not join: see its last log line in the terminal of make run`;
  }

  /** Returns undefined if no token is issued, as when authentication is disabled. */
  async #joinToken(): Promise<string | undefined> {
    const leader = await this.#awaitLeader();
    const body = { purpose: "join", ttl: JOIN_SECONDS };
    const response = leader && (await this.#request(`${leader.url}/v1/tokens`, "POST", body));
    return response?.ok === true ? ((await response.json()) as { token: string }).token : undefined;
  }

  /** Waits until the node is ready. Returns false if it exits first. */
  async #hasJoined(node: DevNode): Promise<boolean> {
    const giveUpAt = performance.now() + CHANGE_TIMEOUT_MS;
    while (node.isRunning && performance.now() < giveUpAt) {
      if ((await this.#request(`${node.url}/readyz`))?.ok === true) return true;
      await sleep(POLL_MS);
    }
    return node.isRunning;
  }

  /** Removes a node from the cluster, stops it, and deletes its data. */
  async remove(name: string): Promise<string> {
    const node = this.#nodes.get(name);
    if (node === undefined) return this.#noSuchNode();
    const errorMessage = await this.#removeMember(node);
    if (errorMessage !== null) return `error: ${errorMessage}`;
    await node.stop();
    this.#nodes.delete(name);
    rmSync(join(this.#options.folder, name), { recursive: true, force: true });
    return `${name} was removed, and its data was deleted`;
  }

  /** Tries each other node, since some may be joining or down. Returns an error text or null. */
  async #removeMember(node: DevNode): Promise<string | null> {
    const others = this.nodes.filter((other) => other !== node && other.isRunning);
    let errorMessage = "no other node is running";
    for (const { name, url } of others) {
      const refusal = await this.#delete(`${url}/v1/cluster/members/${node.name}`);
      if (refusal === null) return null;
      errorMessage = refusal?.error ?? `${name} does not respond`;
      if (refusal?.retryable === false && refusal.outcome !== "unknown") break;
    }
    return errorMessage;
  }

  /**
   * Retries while another change is in progress, such as the promotion of a new node. Returns null
   * once the member is removed, and undefined if there was no response.
   */
  async #delete(memberUrl: string): Promise<ErrorBody | null | undefined> {
    const giveUpAt = performance.now() + CHANGE_TIMEOUT_MS;
    for (;;) {
      const response = await this.#request(memberUrl, "DELETE");
      // A 404 means that an earlier attempt may have succeeded without a response.
      if (response?.ok === true || response?.status === 404) return null;
      if (response?.status === 401) throw new SignInError();
      const refusal = (await response?.json()) as ErrorBody | undefined;
      const isBusy = refusal?.code === "CONFIG_CHANGE_IN_PROGRESS";
      if (!isBusy || performance.now() > giveUpAt) return refusal;
      await sleep(POLL_MS);
    }
  }

  #nodeOf(name: string): DevNode {
    const { folder, clientPort, peerPort, certs, print, onLost } = this.#options;
    const at = (numberOf(name) ?? 1) - 1;
    return new DevNode({
      name,
      clientPort: clientPort + at,
      peerPort: peerPort + at,
      certs,
      dataDir: `${folder}/${name}`,
      print: (line) => print(name, line),
      onLost: (how) => onLost(name, how),
    });
  }

  /**
   * Chooses a node's bootstrap flags. A node with data needs none, but initial members still get
   * the initial cluster, so that they report data from a different cluster.
   */
  #membershipOf(name: string): { join: string } | { founders: string } | null {
    const { folder, peerPort, certs } = this.#options;
    const files = readdirSync(join(folder, name));
    const isNew = !files.includes("identity.json");
    if (isNew && files.includes("joining.txt")) return { join: this.#urls() };
    if (!FOUNDERS.includes(name)) return isNew ? { join: this.#urls() } : null;
    const scheme = certs === null ? "http" : "https";
    const url = (at: number) => `${scheme}://127.0.0.1:${peerPort + at}`;
    return { founders: FOUNDERS.map((founder, at) => `${founder}=${url(at)}`).join(",") };
  }

  #urls(): string {
    return this.nodes.map(({ url }) => url).join(",");
  }

  /** Returns null if there is no response. */
  #request(
    url: string,
    method: "GET" | "POST" | "DELETE" = "GET",
    sent: object = {},
  ): Promise<Response | null> {
    const signal = AbortSignal.timeout(method === "GET" ? 1_000 : CHANGE_TIMEOUT_MS);
    const { certs, user } = this.#options;
    const dispatcher = certs?.agent;
    const body = method === "POST" && { body: JSON.stringify(sent) };
    const signsIn = certs === null && user?.includes(":") === true;
    const headers = {
      ...(body && { "content-type": "application/json" }),
      ...(signsIn && { authorization: `Basic ${Buffer.from(user).toString("base64")}` }),
    };
    const options = { method, signal, headers, ...(dispatcher && { dispatcher }), ...body };
    return fetch(url, options).catch(() => null);
  }
}

/** Returns 3 for "n3", or null for an invalid node name. */
function numberOf(name: string): number | null {
  const found = /^n([1-9])$/.exec(name)?.[1];
  return found === undefined ? null : Number(found);
}
