/** The application workload: uses the published client, with each endpoint alone and with all. */
import { resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { crc32 } from "node:zlib";
import type { Entry, Followed, QuorateClient } from "../../../src/client/index.ts";
import type { Change } from "../../core/watch/validate.ts";
import { until } from "../../support/until.ts";
import {
  type Digest,
  hashOf,
  holderProblem,
  keysModel,
  leaderModel,
  type Sample,
  type SeenEvent,
  type Series,
  seriesProblems,
  STALE_AFTER_MS,
  valueModel,
  watchProblem,
} from "./application-checks.ts";
import { EXPIRING, PAIR, PREFIX, putPair, type Write, writesOf } from "./application-writer.ts";
import { EtcdClient } from "./etcd-client.ts";
import type { ClientContext } from "./http-client.ts";
import { ClientPool, type OperationCount, type Workload } from "./workload.ts";

/** TEST_CLIENT names the `dist/client.js` of another release. */
const other = process.env["TEST_CLIENT"];
const library = await import(other === undefined ? "../../../src/client/index.ts" : resolve(other));

const LOCK = "application-lock";
const ELECTION = "application-election";
const LOCK_TTL_MS = 2_000;
const SAMPLE_MS = 50;
const RECOVERY_MS = 60_000;

const MODELS = {
  follow: () => valueModel(PAIR[0]),
  followPrefix: () => keysModel((key) => key.startsWith(PREFIX)),
  observe: () => leaderModel(`locks/${ELECTION}/`),
  listAll: () => keysModel((key) => key.startsWith(PREFIX)),
  getMany: () => keysModel((key) => PAIR.includes(key)),
};
type Method = keyof typeof MODELS;

const FOLLOWERS = [
  {
    method: "follow",
    open: (client) => client.follow(PAIR[0]),
    digestOf: (value) => crc32(value ?? ""),
  },
  {
    method: "followPrefix",
    open: (client) => client.followPrefix(PREFIX),
    digestOf: (entries) => digestOfEntries(entries.values()),
  },
  {
    method: "observe",
    open: (client) => client.election(ELECTION).observe(),
    digestOf: (leader) => leader?.token ?? 0,
  },
] as const;
type Follower = (typeof FOLLOWERS)[number];

/** Errors that a fault can cause, although they are not retryable. */
const EXPECTED = new Set(["LEASE_NOT_FOUND", "LOCK_LOST", "REVISION_COMPACTED"]);

export class ApplicationWorkload implements Workload {
  readonly name = "application";
  readonly #context: ClientContext;
  readonly #writer: QuorateClient;
  readonly #etcd: EtcdClient;
  readonly #clients: readonly QuorateClient[];
  readonly #active: readonly ClientPool<QuorateClient>[];
  readonly #stopping = new AbortController();
  /** Followers and watches that last until the end, and must then catch up. */
  readonly #lasting: readonly ClientPool<QuorateClient>[];
  #finalRevision: number | null = null;
  /** The highest acknowledged revision over time. */
  readonly #acknowledged = [{ at: Number.NEGATIVE_INFINITY, revision: 0 }];
  readonly #series: (Series & { readonly method: Method })[] = [];
  readonly #watches = new Map<string, SeenEvent[]>();
  readonly #passed = { lock: [] as number[], leadership: [] as number[] };
  readonly #counts = new Map<string, number>();
  #values = 0;

  constructor(context: ClientContext) {
    const { urls, random } = context;
    const clientOf = (endpoints) => new library.QuorateClient({ endpoints });
    this.#context = context;
    this.#writer = clientOf(urls);
    this.#etcd = new EtcdClient(context);
    this.#clients = [urls, ...urls.map((url) => [url])].map(clientOf);
    const writes = Object.entries(writesOf(this.#writer, this.#etcd));
    const repeat = (pauseMs: number, step, clients = this.#clients) =>
      new ClientPool(clients, async (client) => {
        await step(client).catch((error: unknown) => this.#tolerate(error));
        await sleep(random.between(0, 2 * pauseMs));
      });
    this.#active = [
      repeat(100, (client) => this.#write((value) => putPair(client, value)), [this.#writer]),
      repeat(1_000, () => this.#writeNext(writes), [this.#writer]),
      repeat(1_000, (client) => this.#read(client)),
      repeat(1_000, (client) => this.#follow(client, random.pick(FOLLOWERS), () => sleep(500))),
      repeat(200, (client) => this.#holdLock(client)),
      repeat(200, (client) => this.#lead(client)),
    ];
    const untilCurrent = (followed) => this.#untilRecovered("isStale", () => !followed.isStale);
    this.#lasting = [
      ...FOLLOWERS.map((each) => repeat(100, (client) => this.#follow(client, each, untilCurrent))),
      repeat(100, (client) => this.#watch(client)),
    ];
  }

  get operationCounts(): readonly OperationCount[] {
    const required = [...Object.keys(MODELS), ...Object.keys(this.#passed), "watch"];
    return [...new Set([...required, ...this.#counts.keys()])].map((name) => ({
      name: `application: ${name}`,
      count: this.#counts.get(name) ?? 0,
      isRequired: required.includes(name),
    }));
  }

  async finish(): Promise<void> {
    this.#stopping.abort();
    await Promise.all(this.#active.map((pool) => pool.stop()));
    for (const prefix of [EXPIRING, `locks/${LOCK}/`, `locks/${ELECTION}/`]) {
      const isEmpty = async () => (await this.#writer.count({ prefix }).catch(() => null)) === 0;
      await until(`${prefix} is empty`, isEmpty, RECOVERY_MS);
    }
    const last = await this.#writer.put(PAIR[0], "last", { timeoutMs: RECOVERY_MS });
    this.#finalRevision = last.revision;
    await Promise.all(this.#lasting.map((pool) => pool.stop()));
    await Promise.all([this.#writer, ...this.#clients].map((client) => client.close()));
    this.#etcd.close();
  }

  problems(history: readonly Change[]): readonly string[] {
    const own = history.filter(({ key }) => key.startsWith(PREFIX));
    const named = (name: string, problem: string | null) =>
      problem === null ? [] : [`${name}: ${problem}`];
    return [
      ...[...this.#active, ...this.#lasting].flatMap(({ problems }) => problems),
      ...Object.entries(MODELS).flatMap(([name, model]) => {
        const series = this.#series.filter(({ method }) => method === name);
        return seriesProblems(series, model(), history);
      }),
      ...[...this.#watches].flatMap(([name, events]) => named(name, watchProblem(events, own))),
      ...Object.entries(this.#passed).flatMap(([name, all]) => named(name, holderProblem(all))),
    ];
  }

  #tolerate(error): void {
    if (error === this.#stopping.signal.reason) return;
    if (!(error instanceof library.QuorateError)) throw error;
    if (!error.retryable && error.status < 500 && !EXPECTED.has(error.code)) throw error;
  }

  #count(name: string): void {
    this.#counts.set(name, (this.#counts.get(name) ?? 0) + 1);
  }

  #acknowledgedBefore(time: number): number {
    return this.#acknowledged.findLast(({ at }) => at <= time)?.revision ?? 0;
  }

  async #write(write: Write): Promise<boolean> {
    const result = await write(String(++this.#values));
    if (result === null) return false;
    const at = performance.now();
    const revision = Math.max(result.revision, this.#acknowledgedBefore(at));
    this.#acknowledged.push({ at, revision });
    return true;
  }

  /** Tries the first write, and moves it to the end if it succeeds. */
  async #writeNext(writes: [string, Write][]): Promise<void> {
    const [[name, write]] = writes;
    if (!(await this.#write(write))) return;
    this.#count(name);
    writes.push(writes.shift());
  }

  /** Starts a series, and returns the function that adds to it. */
  #recorder(method: Method, client: QuorateClient, how: string): (sample: Sample) => void {
    const samples: Sample[] = [];
    this.#series.push({ method, name: `${method} (${how}) at ${placeOf(client)}`, samples });
    return (sample) => {
      const last = samples.at(-1);
      if (last?.digest === sample.digest && last.minRevision >= sample.minRevision) return;
      samples.push(sample);
      this.#count(method);
    };
  }

  async #read(client: QuorateClient): Promise<void> {
    const consistency = this.#context.random.pick(["linearizable", "stale"] as const);
    const minRevision = consistency === "stale" ? 0 : this.#acknowledgedBefore(performance.now());
    const record = (method: Method, found) =>
      this.#recorder(method, client, consistency)({ digest: digestOfEntries(found), minRevision });
    record("getMany", await client.getMany(PAIR, { consistency }));
    record("listAll", await Array.fromAsync(client.listAll({ prefix: PREFIX, consistency })));
  }

  /** Records the iterator's values, and `value` as other code reads it, until `wait` resolves. */
  async #follow(
    client: QuorateClient,
    { method, open, digestOf }: Follower,
    wait: (followed: Followed<unknown>) => Promise<void>,
  ): Promise<void> {
    const first = this.#acknowledgedBefore(performance.now());
    const followed = await open(client);
    const recordYielded = this.#recorder(method, client, "iterator");
    const recordValue = this.#recorder(method, client, "value");
    const sample = () => {
      const due = this.#acknowledgedBefore(performance.now() - STALE_AFTER_MS);
      const { isStale, value } = followed;
      this.#count(isStale ? "stale samples" : "current samples");
      recordValue({ digest: digestOf(value), minRevision: Math.max(first, isStale ? 0 : due) });
    };
    const iterate = async () => {
      for await (const value of followed) {
        recordYielded({ digest: digestOf(value), minRevision: first });
        queueMicrotask(sample);
      }
    };
    const timer = setInterval(sample, SAMPLE_MS);
    try {
      await Promise.race([mustNotEnd(method, iterate()), wait(followed)]);
    } finally {
      clearInterval(timer);
      followed.close();
    }
  }

  async #watch(client: QuorateClient): Promise<void> {
    const seen: SeenEvent[] = [];
    const record = ({ type, revision, key, value }) => {
      seen.push({ type, revision, digest: key === undefined ? 0 : hashOf(key, revision, value) });
      this.#count(type === "reset" ? "resets" : "watch");
    };
    const events = client.watch({ prefix: PREFIX, initial: true });
    record((await events.next()).value);
    this.#watches.set(`watch at ${placeOf(client)}`, seen);
    const iterate = async () => {
      for await (const event of events) record(event);
    };
    const isSynced = () =>
      seen.findLast(({ type }) => type === "synced" || type === "reset")?.type === "synced";
    const hasAll = () => isSynced() && seen.at(-1).revision >= this.#finalRevision;
    try {
      await Promise.race([mustNotEnd("watch", iterate()), this.#untilRecovered("watch", hasAll)]);
    } finally {
      await events.return();
    }
  }

  /** Waits for the end of the run, and then for the condition. */
  async #untilRecovered(name: string, condition: () => boolean): Promise<void> {
    while (this.#finalRevision === null) await sleep(200);
    await until(`${name} has recovered`, condition, RECOVERY_MS);
  }

  async #holdLock(client: QuorateClient): Promise<void> {
    const options = { ttlMs: LOCK_TTL_MS, waitMs: 10_000, signal: this.#stopping.signal };
    await client.withLock(LOCK, options, (lock) => this.#work("lock", lock));
  }

  async #lead(client: QuorateClient): Promise<void> {
    const options = { ttlMs: LOCK_TTL_MS, signal: this.#stopping.signal };
    const leadership = await client.election(ELECTION).campaign("candidate", options);
    try {
      await this.#work("leadership", leadership);
    } finally {
      await leadership[Symbol.asyncDispose]();
    }
  }

  /** Some holders work for longer than the TTL, so that a fault can take their lock away. */
  async #work(kind: "lock" | "leadership", holder): Promise<void> {
    const { random } = this.#context;
    const endsAt = performance.now() + (random.chance(10) ? 3 * LOCK_TTL_MS : SAMPLE_MS);
    this.#count(kind);
    holder.signal.addEventListener("abort", () => this.#count(`${kind} lost`));
    while (performance.now() < endsAt && !this.#stopping.signal.aborted) {
      holder.throwIfLost();
      this.#passed[kind].push(holder.token);
      await sleep(SAMPLE_MS / 2);
    }
  }
}

/** No fault may end an iterator that has started. */
async function mustNotEnd(name: string, iteration: Promise<void>): Promise<never> {
  const reason = await iteration.then(() => "no error", String);
  throw new Error(`${name} ended with ${reason}`);
}

function placeOf({ endpoints }: QuorateClient): string {
  return endpoints.length === 1 ? endpoints[0] : "all endpoints";
}

/** A follower's entries are sampled many times. */
const hashes = new WeakMap<Entry, Digest>();

function digestOfEntries(entries: Iterable<Entry | null>): Digest {
  let sum = 0;
  for (const entry of entries) {
    if (entry === null) continue;
    if (!hashes.has(entry)) hashes.set(entry, hashOf(entry.key, entry.modRevision, entry.value));
    sum += hashes.get(entry);
  }
  return sum;
}
