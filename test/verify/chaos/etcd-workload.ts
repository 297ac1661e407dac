/** The etcd workload: transactions, ranges, leases and watches over gRPC. */
import { setTimeout as sleep } from "node:timers/promises";
import type { MessageInitShape } from "@bufbuild/protobuf";
import {
  type CompareSchema,
  Compare_CompareTarget as Target,
  KV,
  Lease,
  type RangeResponse,
  Watch,
  type WatchResponse,
} from "../../../src/etcd/proto/etcd_pb.ts";
import { RpcClient } from "../../etcd/api/rpc-client.ts";
import { until } from "../../support/until.ts";
import type { Change, Message, EventKeyValue } from "../../core/watch/validate.ts";
import type { ClientContext } from "./http-client.ts";
import {
  type Compare,
  etcdProblems,
  type EtcdTxn,
  messagesOf,
  type Range,
  eventKeyValueOf,
} from "./etcd-checks.ts";
import { EtcdClient } from "./etcd-client.ts";
import { type LeaseRecord, leaseProblems } from "./lease-checks.ts";
import { type Connection, positionAfter } from "./watch-checks.ts";
import { ClientPool, type OperationCount, type Interval, type Workload } from "./workload.ts";

const TXNS = "work/etcd/txn/";
const LEASED = "work/etcd/lease/";
const PREFIXES = [TXNS, LEASED];
const KEYS = Array.from({ length: 6 }, (_, at) => `${TXNS}${at}`);
const WRITERS = 3;
const HOLDERS = 2;
const WATCHERS = 3;
/** The mean pause between a client's steps. */
const PAUSE_MS = 60;
/** Far from the lease ids of other workloads. */
const FIRST_LEASE = 2_000_000_000;
const TTL_S = 2n;
const RENEWED_FOR_MS = [0, 6_000] as const;
const RENEW_MS = [150, 500] as const;
/** The time for all leases to expire and all watches to catch up, once the faults have ended. */
const END_MS = 30_000;
/** The interval between progress requests, and how long a watcher stays on one node. */
const PROGRESS_MS = 200;
const STAY_MS = [2_000, 8_000] as const;
/** A watcher that switches nodes rewinds by up to this many revisions. */
const REWIND_MAX = 2_000;
/** The watch id of a progress response that applies to all watches of a stream. */
const ALL_WATCHES = -1n;
const REQUEST_PROGRESS = { requestUnion: { case: "progressRequest", value: {} } } as const;

/** A lease record that is still being written. */
interface LiveLease extends LeaseRecord {
  readonly renewals: Interval[];
  readonly observations: (Interval & { readonly exists: boolean })[];
}

/** One watch of a stream, and the messages that it received. */
interface OpenConnection extends Connection {
  readonly messages: Message[];
  isCreated: boolean;
  completeTo: number | null;
}

export class EtcdWorkload implements Workload {
  readonly name = "etcd";
  readonly #context: ClientContext;
  readonly #clients: readonly EtcdClient[];
  readonly #pool: ClientPool<EtcdClient>;
  /** Each watcher's resume revision for each prefix. */
  readonly #positions: number[][];
  readonly #firstRevision: number;
  readonly #watchers: ClientPool<number[]>;
  readonly #txns: EtcdTxn[] = [];
  readonly #ranges: Range[] = [];
  readonly #records: LiveLease[] = [];
  readonly #watches: OpenConnection[] = [];
  readonly #late: string[] = [];
  #names = 0;
  #leases = 0;
  /** The final revision that watches must reach, once it is known. */
  #last = Infinity;

  constructor(context: ClientContext, firstRevision: number) {
    this.#firstRevision = firstRevision;
    this.#positions = Array.from({ length: WATCHERS }, () => PREFIXES.map(() => firstRevision));
    this.#context = context;
    this.#clients = Array.from({ length: WRITERS + HOLDERS }, () => new EtcdClient(context));
    this.#pool = new ClientPool(this.#clients, async (client, at) => {
      if (at < WRITERS) await this.#transact(client);
      else await this.#hold(client);
      await sleep(context.random.between(1, 2 * PAUSE_MS));
    });
    this.#watchers = new ClientPool(this.#positions, (positions) => this.#watch(positions));
  }

  get operationCounts(): readonly OperationCount[] {
    const count = (wanted: string) => this.#txns.filter(({ outcome }) => outcome === wanted).length;
    const messages = this.#watches.flatMap((watch) => watch.messages);
    const progress = messages.filter(({ event }) => event === "progress").length;
    const renewals = this.#records.reduce((sum, record) => sum + record.renewals.length - 1, 0);
    return [
      { name: "etcd transactions", count: count("ok"), isRequired: true },
      { name: "etcd transactions refused", count: count("refused"), isRequired: true },
      { name: "etcd ranges", count: this.#ranges.length, isRequired: true },
      { name: "etcd lease renewals", count: renewals, isRequired: true },
      { name: "etcd events", count: messages.length - progress, isRequired: true },
      { name: "etcd progress events", count: progress, isRequired: true },
    ];
  }

  async finish(): Promise<void> {
    await this.#pool.stop();
    await this.#end().catch((error: unknown) => this.#late.push(String(error)));
    await this.#watchers.stop();
    for (const client of this.#clients) client.close();
  }

  problems(history: readonly Change[]): readonly string[] {
    const observed = { ranges: this.#ranges, txns: this.#txns, watches: this.#watches };
    return [
      ...this.#pool.problems,
      ...this.#watchers.problems,
      ...this.#late,
      ...etcdProblems(TXNS, observed, history),
      ...leaseProblems(this.#records, history),
    ];
  }

  /** Reads all keys, then changes two of them on condition that they are unchanged. */
  async #transact(client: EtcdClient): Promise<void> {
    const { random } = this.#context;
    const known = await this.#read(client, random.chance(50));
    if (known === null) return;
    const at = random.below(KEYS.length);
    const [first = "", second = ""] = [...KEYS.slice(at), ...KEYS.slice(0, at)];
    const compares = [first, second].map((key): Compare => {
      const target = random.pick(["mod_revision", "version", "value"] as const);
      const now = known.find((item) => item.key === key);
      // A missing key has no value to compare.
      return now === undefined
        ? { key, target: "version", wanted: 0 }
        : { key, target, wanted: now[target] };
    });
    const name = `etcd ${++this.#names}`;
    const value = Buffer.from(JSON.stringify({ by: name }));
    const put = (key: string) =>
      ({ request: { case: "requestPut", value: { key: Buffer.from(key), value } } }) as const;
    const remove = { case: "requestDeleteRange", value: { key: Buffer.from(second) } } as const;
    const result = await client.send(KV.method.txn, {
      compare: compares.map(messageOf),
      success: [put(first), random.chance(30) ? { request: remove } : put(second)],
      failure: [{ request: { case: "requestRange", value: keysOf(TXNS) } }],
    });
    const { call, end } = result;
    if (result.outcome !== "ok") {
      this.#txns.push({ name, outcome: result.outcome, revision: null, compares, call, end });
      return;
    }
    const { succeeded, header, responses } = result.response;
    const outcome = succeeded ? "ok" : "refused";
    this.#txns.push({ name, outcome, revision: Number(header?.revision), compares, call, end });
    const found = responses[0]?.response;
    if (found?.case === "responseRange") this.#record("a refused transaction", found.value, result);
  }

  /** Reads all transaction keys. Returns null on failure. */
  async #read(client: EtcdClient, serializable: boolean): Promise<readonly EventKeyValue[] | null> {
    const result = await client.send(KV.method.range, { ...keysOf(TXNS), serializable });
    if (result.outcome !== "ok") return null;
    return this.#record(serializable ? "a serializable range" : "a range", result.response, result);
  }

  #record(
    how: string,
    { header, kvs }: RangeResponse,
    { call, end }: Interval,
  ): readonly EventKeyValue[] {
    const items = kvs.map(eventKeyValueOf);
    const isHistorical = how === "a serializable range";
    this.#ranges.push({ how, revision: Number(header?.revision), isHistorical, items, call, end });
    return items;
  }

  /** Puts a key with a lease, renews the lease for a while, and polls until the key is gone. */
  async #hold(client: EtcdClient): Promise<void> {
    const { random } = this.#context;
    const id = FIRST_LEASE + this.#leases++;
    const lease = BigInt(id);
    const granted = await client.send(Lease.method.leaseGrant, { ID: lease, TTL: TTL_S });
    const key = `${LEASED}${id}`;
    const request = { key: Buffer.from(key), value: Buffer.from("held"), lease };
    if (granted.outcome !== "ok") return;
    if ((await client.send(KV.method.put, request)).outcome !== "ok") return;
    const { call, end } = granted;
    const ttlMs = 1_000 * Number(TTL_S);
    const record: LiveLease = {
      id,
      ttlMs,
      keys: [key],
      renewals: [{ call, end }],
      observations: [],
      left: [],
    };
    this.#records.push(record);
    const renewUntil = performance.now() + random.between(...RENEWED_FOR_MS);
    while (record.observations.at(-1)?.exists !== false && !this.#pool.isStopping) {
      if (performance.now() < renewUntil) await renew(client, record);
      const found = await client.send(KV.method.range, { key: request.key });
      if (found.outcome === "ok") {
        const exists = found.response.kvs.length > 0;
        record.observations.push({ call: found.call, end: found.end, exists });
      }
      await sleep(random.between(...RENEW_MS));
    }
  }

  /** Resolves once all leases have expired and all watches have caught up. */
  async #end(): Promise<void> {
    const client = this.#clients[0] as EtcdClient;
    const isOwn = ({ ID }: { readonly ID: bigint }) =>
      ID >= FIRST_LEASE && ID < FIRST_LEASE + this.#leases;
    const haveEnded = async () => {
      const result = await client.send(Lease.method.leaseLeases, {});
      return result.outcome === "ok" && !result.response.leases.some(isOwn);
    };
    await until("all etcd leases have expired", haveEnded, END_MS);
    const read = async () => (await this.#read(client, false)) !== null;
    await until("etcd reads succeed", read, END_MS);
    const last = this.#ranges.at(-1)?.revision ?? 0;
    this.#last = last;
    const haveCaughtUp = () => this.#positions.flat().every((position) => position >= last);
    await until("all etcd watches have caught up", haveCaughtUp, END_MS);
  }

  /**
   * Runs one stream with a watch for each prefix, until it breaks or the watcher switches nodes.
   */
  async #watch(positions: number[]): Promise<void> {
    const { random, urls } = this.#context;
    const watches = PREFIXES.map((prefix, at): OpenConnection => {
      const since = Math.max(
        this.#firstRevision,
        (positions[at] ?? 0) - random.between(0, REWIND_MAX),
      );
      const about = { prefix, since, listed: null, withPrevious: true };
      return { ...about, messages: [], isCreated: false, completeTo: null };
    });
    this.#watches.push(...watches);
    const rpc = new RpcClient(random.pick(urls));
    const stream = openWatches(rpc, watches);
    const leaveAt = performance.now() + random.between(...STAY_MS);
    try {
      let isOpen: boolean;
      do {
        await sleep(PROGRESS_MS);
        const isUsable = stream.received.splice(0).every((response) => take(response, watches));
        for (const [at, watch] of watches.entries()) {
          const position = positionAfter(watch);
          if (position >= this.#last) watch.completeTo = this.#last;
          positions[at] = Math.max(positions[at] ?? 0, position);
        }
        stream.send(REQUEST_PROGRESS);
        isOpen = isUsable && !stream.stream.closed && performance.now() < leaveAt;
      } while (isOpen && !this.#watchers.isStopping);
    } finally {
      rpc.close();
    }
  }
}

/** Creates all watches on one stream. */
function openWatches(rpc: RpcClient, watches: readonly OpenConnection[]) {
  const stream = rpc.open(Watch.method.watch, { hasleader: "true" });
  for (const [at, { prefix, since }] of watches.entries()) {
    // Progress that is reported while this watch is being created must be valid for it too.
    if (at > 0) stream.send(REQUEST_PROGRESS);
    const about = { watchId: BigInt(at), startRevision: BigInt(since + 1), prevKv: true };
    const value = { ...keysOf(prefix), ...about };
    stream.send({ requestUnion: { case: "createRequest", value } });
  }
  return stream;
}

/** Dispatches a response to its watches. Returns whether the stream is still usable. */
function take(response: WatchResponse, watches: readonly OpenConnection[]): boolean {
  const { watchId, created, canceled, cancelReason, compactRevision } = response;
  if (compactRevision > 0n) throw new Error(`watch compacted at revision ${compactRevision}`);
  if (canceled) return cancelReason === "";
  for (const [at, watch] of watches.entries()) {
    if (watchId === BigInt(at) && created) watch.isCreated = true;
    else if (watch.isCreated && (watchId === BigInt(at) || watchId === ALL_WATCHES)) {
      watch.messages.push(...messagesOf(response, positionAfter(watch)));
    }
  }
  return true;
}

async function renew(client: EtcdClient, { id, renewals, observations }: LiveLease): Promise<void> {
  const result = await client.send(Lease.method.leaseKeepAlive, { ID: BigInt(id) });
  const { call, end } = result;
  if (result.outcome !== "ok") return;
  if (result.response.TTL > 0n) renewals.push({ call, end });
  else observations.push({ call, end, exists: false });
}

/** Converts a prefix to a range. Prefixes end with `/`, and `0` is the next byte. */
function keysOf(prefix: string) {
  return { key: Buffer.from(prefix), rangeEnd: Buffer.from(`${prefix.slice(0, -1)}0`) };
}

function messageOf({ key, target, wanted }: Compare): MessageInitShape<typeof CompareSchema> {
  const about = { key: Buffer.from(key) };
  switch (target) {
    case "value": {
      const value = Buffer.from(String(wanted));
      return { ...about, target: Target.VALUE, targetUnion: { case: "value", value } };
    }
    case "version": {
      const value = BigInt(wanted);
      return { ...about, target: Target.VERSION, targetUnion: { case: "version", value } };
    }
    case "mod_revision": {
      const value = BigInt(wanted);
      return { ...about, target: Target.MOD, targetUnion: { case: "modRevision", value } };
    }
  }
}
