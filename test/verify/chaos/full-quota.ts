/**
 * A chaos run with a cluster that is always at its quota. Writers fill it, other clients read and
 * delete, and nodes are killed.
 */
import { mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Agent } from "undici";
import { Prng } from "../../support/prng.ts";
import { Cluster, type Member } from "../../support/cluster.ts";
import {
  type ApiResponse,
  HttpClient,
  type ClientContext,
  type ApiRequest,
} from "./http-client.ts";
import { CpuShare } from "./cpu-share.ts";
import { createClients, ClientPool, type OperationCount } from "./workload.ts";
import { missingOperations } from "./workloads.ts";

export interface FillOptions {
  readonly seconds: number;
  readonly seed: string;
  /** Receives a progress message after each restart. */
  readonly log: (line: string) => void;
}

export interface FillReport {
  /** The violations found. The run passed if there are none. */
  readonly problems: readonly string[];
  /** The count of each kind of operation. */
  readonly feats: Readonly<Record<string, number>>;
  /** Warnings about a blocked event loop. They do not fail the run. */
  readonly longTurns: readonly string[];
}

const MIB = 1024 * 1024;
const MEMORY_BYTES = 16 * MIB;
const VALUE_BYTES = [1_000, 300_000] as const;
const WRITERS = 8;
const READERS = 4;
const PAUSE_MS = 50;
/** The number of keys deleted each time that the quota is reached. */
const DELETED = 20;
/** Enough attempts to outlast a node's restart. */
const ATTEMPTS_MAX = 600;

/** If a node does not come back, rejects with an error that gives the location of the logs. */
export async function runFill(options: FillOptions): Promise<FillReport> {
  const share = new CpuShare();
  const settings = { "quota-bytes": MEMORY_BYTES, "snapshot-bytes": 4 * MIB };
  const cluster = await Cluster.start({ settings });
  try {
    return await runOn(cluster, options);
  } catch (error) {
    const folder = await saveArtifacts(cluster.members);
    const had = `there was a processor for ${Math.round(100 * share.now)} % of the time`;
    const text = `${(error as Error).message}; ${had}; the logs are in ${folder}`;
    throw new Error(text, { cause: error });
  } finally {
    await cluster[Symbol.asyncDispose]();
  }
}

async function runOn(cluster: Cluster, { seconds, seed, log }: FillOptions): Promise<FillReport> {
  const random = new Prng(seed);
  const agent = new Agent({ connections: WRITERS + READERS + 2, pipelining: 1 });
  const urls = cluster.members.map(({ url }) => url);
  const fill = new Fill({ urls, agent, random });
  const startedAt = performance.now();
  const longTurns: string[] = [];
  let restarts = 0;
  while (performance.now() - startedAt < seconds * 1_000) {
    await sleep(random.between(1_000, 4_000));
    const member = random.pick(cluster.members);
    longTurns.push(...longTurnsOf(member));
    await restart(member);
    await cluster.ready();
    restarts += 1;
    const second = Math.round((performance.now() - startedAt) / 1_000);
    const done = fill.operationCounts.map(({ name, count }) => `${count} ${name}`).join(", ");
    log(`${second} of ${seconds} s: ${restarts} restarts, ${done}`);
  }
  await fill.finish();
  await agent.destroy();
  longTurns.push(...cluster.members.flatMap(longTurnsOf));
  const operationCounts = [
    ...fill.operationCounts,
    { name: "restarts", count: restarts, isRequired: true },
  ];
  const problems = [...fill.problems, ...missingOperations(operationCounts)];
  const counts = Object.fromEntries(operationCounts.map(({ name, count }) => [name, count]));
  return { problems, feats: counts, longTurns };
}

/** Saves each node's latest log and readiness report. Returns the folder. */
async function saveArtifacts(members: readonly Member[]): Promise<string> {
  const folder = mkdtempSync(join(tmpdir(), "quorate-fill-"));
  for (const { name, url, process } of members) {
    const signal = AbortSignal.timeout(5_000);
    const ready = fetch(`${url}/readyz?verbose`, { signal }).then((result) => result.text());
    const lines = process.lines.map((line) => JSON.stringify(line));
    const text = [...lines, process.stderr, await ready.catch(String)].join("\n");
    writeFileSync(join(folder, `${name}.log`), text);
  }
  return folder;
}

function longTurnsOf({ name, process }: Member): readonly string[] {
  return process.longTurns().map((line) => `${name}: ${line}`);
}

async function restart(member: Member): Promise<void> {
  if (!member.isRunning) throw new Error(`${member.name} exited unexpectedly`);
  await member.kill();
  member.start();
}

class Fill {
  readonly problems: string[] = [];
  readonly #random: Prng;
  readonly #last: HttpClient;
  /** The value length of each key that was acknowledged and not yet deleted. */
  readonly #kept = new Map<string, number>();
  /** The keys whose write has an unknown outcome. */
  readonly #unknown: string[] = [];
  readonly #pools: readonly ClientPool[];
  #names = 0;
  #written = 0;
  #refused = 0;
  #read = 0;
  #deleted = 0;

  constructor(context: ClientContext) {
    this.#random = context.random;
    this.#last = new HttpClient(context);
    this.#pools = [
      new ClientPool(createClients(context, WRITERS), (client) => this.#write(client)),
      new ClientPool(createClients(context, READERS), (client) => this.#readOne(client)),
      new ClientPool(createClients(context, 1), (client) => this.#freeSpace(client)),
    ];
  }

  get operationCounts(): readonly OperationCount[] {
    return [
      { name: "writes", count: this.#written, isRequired: true },
      { name: "writes refused for want of room", count: this.#refused, isRequired: true },
      { name: "reads", count: this.#read, isRequired: true },
      { name: "deletes", count: this.#deleted, isRequired: true },
    ];
  }

  /**
   * Stops the clients, verifies all acknowledged keys, and checks that deleting frees the quota.
   */
  async finish(): Promise<void> {
    await Promise.all(this.#pools.map((pool) => pool.stop()));
    this.problems.push(...this.#pools.flatMap(({ problems }) => problems));
    for (const [key, length] of this.#kept) await this.#check(this.#last, key, length);
    await this.#sendWithRetries(this.#last, { method: "DELETE", path: "/v1/kv?prefix=fill/" });
    const body = { value: "x".repeat(MIB) };
    for (let at = 0; at < 10; at++) {
      await this.#sendWithRetries(this.#last, { method: "PUT", path: `/v1/kv/fill/${at}`, body });
    }
  }

  async #write(client: HttpClient): Promise<void> {
    const key = `fill/${++this.#names}`;
    const length = this.#random.between(...VALUE_BYTES);
    const body = { value: "x".repeat(length) };
    const result = await client.send({ method: "PUT", path: `/v1/kv/${key}`, body });
    if (result.outcome === "ok") {
      this.#written += 1;
      this.#kept.set(key, length);
      return;
    }
    if (isQuotaError(result)) this.#refused += 1;
    if (result.outcome === "unknown") this.#unknown.push(key);
    await sleep(PAUSE_MS);
  }

  async #readOne(client: HttpClient): Promise<void> {
    await sleep(PAUSE_MS);
    const keys = [...this.#kept];
    if (keys.length === 0) return;
    const [key, length] = this.#random.pick(keys);
    await this.#check(client, key, length);
    this.#read += 1;
  }

  /** Frees space with deletes alone, once a write has been refused. */
  async #freeSpace(client: HttpClient): Promise<void> {
    const refused = this.#refused;
    await sleep(10 * PAUSE_MS);
    if (this.#refused === refused) return;
    const keys = [...this.#unknown.splice(0, DELETED), ...this.#kept.keys()];
    for (const key of keys.slice(0, DELETED)) {
      this.#kept.delete(key);
      await this.#sendWithRetries(client, {
        method: "DELETE",
        path: `/v1/kv/${key}`,
        idempotencyKey: `delete-${key}`,
      });
      this.#deleted += 1;
    }
  }

  async #check(client: HttpClient, key: string, length: number): Promise<void> {
    const result = await this.#sendWithRetries(client, { method: "GET", path: `/v1/kv/${key}` });
    const isDeleted = !this.#kept.has(key);
    const found = result?.outcome === "ok" ? String(result.body["value"]).length : null;
    if (!isDeleted && found !== length) {
      this.problems.push(`${key} has ${found} bytes, not ${length}`);
    }
  }

  /** Retries until there is a response. Reads and deletes must work even at the quota. */
  async #sendWithRetries(client: HttpClient, apiRequest: ApiRequest): Promise<ApiResponse | null> {
    const { method, path } = apiRequest;
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const result = await client.send(apiRequest);
      if (result.outcome === "ok" || result.outcome === "refused") return result;
      if (isQuotaError(result)) {
        this.problems.push(`${method} ${path} was refused for want of room`);
        return null;
      }
      await sleep(PAUSE_MS);
    }
    this.problems.push(`${method} ${path} was never answered`);
    return null;
  }
}

function isQuotaError(result: ApiResponse): boolean {
  return result.outcome === "failed" && result.reason.includes("NO_SPACE");
}
