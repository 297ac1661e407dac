/** The lease workload: some leases are renewed for a while, and others never are. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Change } from "../../core/watch/validate.ts";
import { type ApiResponse, HttpClient, type ClientContext } from "./http-client.ts";
import { type LeaseRecord, leaseProblems } from "./lease-checks.ts";
import {
  createClients,
  ClientPool,
  type OperationCount,
  type Interval,
  type Workload,
} from "./workload.ts";

const PREFIX = "work/lease/";
/**
 * Far above the ids that the store assigns. A client-chosen id identifies a grant of unknown
 * outcome.
 */
const FIRST_ID = 1_000_000_000;
const RENEWERS = 4;
const NON_RENEWERS = 2;
/** The TTLs of leases that are renewed, and of those that are not. */
const RENEWED_TTL_MS = 2_000;
const UNRENEWED_TTL_MS = 8_000;
/** How long a lease is renewed, and the interval between renewals. */
const RENEWED_FOR_MS = [1_000, 10_000] as const;
const RENEW_MS = [150, 500] as const;
const POLL_INTERVAL_MS = 250;
/** How late a lease may expire, once the faults have ended. */
const LATE_MS = 3_000;
/** How long to wait for any response, even on a busy machine. */
const RESPONSE_TIMEOUT_MS = 60_000;

/** A lease record that is still being written. */
interface LiveLease extends LeaseRecord {
  readonly renewals: Interval[];
  readonly observations: (Interval & { readonly exists: boolean })[];
  readonly left: number[];
}

export class LeaseWorkload implements Workload {
  readonly name = "leases";
  readonly #random: ClientContext["random"];
  readonly #watcher: HttpClient;
  readonly #pool: ClientPool;
  readonly #records: LiveLease[] = [];
  readonly #late: string[] = [];
  /** Leases whose grant, or the put of whose keys, has an unknown outcome. */
  readonly #unknownIds: number[] = [];
  #nextId = FIRST_ID;

  constructor(context: ClientContext) {
    this.#random = context.random;
    this.#watcher = new HttpClient(context);
    this.#pool = new ClientPool(createClients(context, RENEWERS + NON_RENEWERS), (client, at) =>
      this.#hold(client, at < RENEWERS),
    );
  }

  get operationCounts(): readonly OperationCount[] {
    const renewals = this.#records.reduce((sum, record) => sum + record.renewals.length - 1, 0);
    const polls = this.#records.reduce((sum, record) => sum + record.observations.length, 0);
    const ended = this.#records.filter(isGone).length;
    return [
      { name: "leases ended", count: ended, isRequired: true },
      { name: "lease renewals", count: renewals, isRequired: true },
      { name: "lease sightings", count: polls, isRequired: true },
    ];
  }

  /** Stops all renewals, and waits for every lease to expire. */
  async finish(): Promise<void> {
    await this.#pool.stop();
    const unknownLeases = this.#unknownIds.map((id) => newRecord(id, UNRENEWED_TTL_MS));
    const left = [...this.#records, ...unknownLeases].filter((record) => !isGone(record));
    for (const record of left) await this.#untilGone(this.#watcher, record);
  }

  problems(history: readonly Change[]): readonly string[] {
    return [...this.#pool.problems, ...this.#late, ...leaseProblems(this.#records, history)];
  }

  /** Runs one lease from its grant until it expires or the run ends. */
  async #hold(client: HttpClient, isRenewed: boolean): Promise<void> {
    const record = await this.#grant(client, isRenewed ? RENEWED_TTL_MS : UNRENEWED_TTL_MS);
    if (record === null) return sleep(POLL_INTERVAL_MS);
    if (!(await attach(client, record))) {
      this.#unknownIds.push(record.id);
      return;
    }
    this.#records.push(record);
    const until = performance.now() + (isRenewed ? this.#random.between(...RENEWED_FOR_MS) : 0);
    while (performance.now() < until && !isGone(record) && !this.#pool.isStopping) {
      await renew(client, record);
      await pollKeys(client, record);
      await sleep(this.#random.between(...RENEW_MS));
    }
    while (!isGone(record) && !this.#pool.isStopping) {
      if (!isRenewed) await readRemainingMs(client, record);
      await pollKeys(client, record);
      await sleep(POLL_INTERVAL_MS);
    }
  }

  async #grant(client: HttpClient, ttlMs: number): Promise<LiveLease | null> {
    const id = this.#nextId++;
    const body = { id, ttl: ttlMs / 1_000 };
    const result = await client.send({ method: "POST", path: "/v1/leases", body });
    if (result.outcome === "unknown") this.#unknownIds.push(id);
    if (result.outcome !== "ok") return null;
    const record = newRecord(id, ttlMs);
    record.renewals.push({ call: result.call, end: result.end });
    return record;
  }

  /** Polls until the lease expires. It is late if a read that starts after its deadline sees it. */
  async #untilGone(client: HttpClient, record: LiveLease): Promise<void> {
    let bound = performance.now() + record.ttlMs + LATE_MS;
    while (!isGone(record)) {
      const leftMs = await readRemainingMs(client, record);
      await pollKeys(client, record);
      const last = record.observations.at(-1);
      if (last?.exists === true && last.call > bound) {
        this.#late.push(`lease ${record.id} did not end in its time`);
        return;
      }
      if (performance.now() > bound + RESPONSE_TIMEOUT_MS) {
        this.#late.push(`nobody says whether lease ${record.id} has ended`);
        return;
      }
      if (leftMs !== null) bound = Math.min(bound, performance.now() + leftMs + LATE_MS);
      await sleep(POLL_INTERVAL_MS);
    }
  }
}

function newRecord(id: number, ttlMs: number): LiveLease {
  const keys = ["a", "b"].map((name) => `${PREFIX}${id}/${name}`);
  return { id, ttlMs, keys, renewals: [], observations: [], left: [] };
}

/** Puts the lease's keys. Returns false unless that was acknowledged. */
async function attach(client: HttpClient, { id, keys }: LiveLease): Promise<boolean> {
  const success = keys.map((key) => ({ put: { key, value: "held", lease: id } }));
  const result = await client.send({ method: "POST", path: "/v1/txn", body: { success } });
  return result.outcome === "ok";
}

function isGone({ observations }: LeaseRecord): boolean {
  return observations.at(-1)?.exists === false;
}

async function renew(client: HttpClient, record: LiveLease): Promise<void> {
  const result = await client.send({ method: "PUT", path: `/v1/leases/${record.id}` });
  const { call, end } = result;
  if (result.outcome === "ok") record.renewals.push({ call, end });
  if (isNotFound(result)) record.observations.push({ call, end, exists: false });
}

/** Reads the lease's remaining milliseconds. Returns null if it is gone or the read fails. */
async function readRemainingMs(client: HttpClient, record: LiveLease): Promise<number | null> {
  const result = await client.send({ method: "GET", path: `/v1/leases/${record.id}` });
  const { call, end } = result;
  if (isNotFound(result)) record.observations.push({ call, end, exists: false });
  if (result.outcome !== "ok") return null;
  record.observations.push({ call, end, exists: true });
  const leftMs = Number(result.body["deadline_ms"]);
  record.left.push(leftMs);
  return leftMs;
}

/** Records whether the lease's keys exist. Throws if only some do, as expiry is atomic. */
async function pollKeys(client: HttpClient, record: LiveLease): Promise<void> {
  const path = `/v1/kv?prefix=${PREFIX}${record.id}/`;
  const result = await client.send({ method: "GET", path });
  if (result.outcome !== "ok") return;
  const { call, end } = result;
  const items = result.body["items"] as readonly unknown[];
  if (items.length !== 0 && items.length !== record.keys.length) {
    throw new Error(`${items.length} of ${record.keys.length} keys of lease ${record.id} exist`);
  }
  record.observations.push({ call, end, exists: items.length > 0 });
}

function isNotFound(result: ApiResponse): boolean {
  return result.outcome === "refused" && result.code === "LEASE_NOT_FOUND";
}
