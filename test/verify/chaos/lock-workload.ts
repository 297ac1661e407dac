/** The lock workload: contenders write a guarded key, and sometimes sleep past their TTL. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Change } from "../../core/watch/validate.ts";
import { HttpClient, type JsonBody, type ClientContext } from "./http-client.ts";
import { type Attempt, type GuardedWrite, type Hold, lockProblems } from "./lock-checks.ts";
import { createClients, ClientPool, type OperationCount, type Workload } from "./workload.ts";

const LOCKS = ["work-a", "work-b"];
/** The prefix of all lock keys. */
const PREFIX = "locks/";
const GUARDED = "work/guarded/";
const CONTENDERS = 8;
const TTL_MS = 1_000;
const WAIT_MS = 1_500;
/** Once the faults have ended, every contender must get the lock within this time. */
const LAST_WAIT_MS = 20_000;
/** Each step of acquiring a lock may take the server five seconds. */
const STEPS_MS = 6_000;
/** Long enough for a holder to lose the lock. */
const OVERSLEEP_MS = 1_500;
const PAUSE_MS = 100;
/** The chances that a holder oversleeps, renews, or abandons the lock without releasing it. */
const OVERSLEEP_PERCENT = 20;
const RENEW_PERCENT = 30;
const ABANDON_PERCENT = 20;
const POLLS_MAX = 200;

/** A lock that a client has acquired. */
interface Held {
  readonly lock: string;
  readonly token: number;
  readonly key: string;
}

export class LockWorkload implements Workload {
  readonly name = "locks";
  readonly #random: ClientContext["random"];
  readonly #clients: readonly HttpClient[];
  readonly #watcher: HttpClient;
  readonly #pool: ClientPool;
  readonly #attempts: Attempt[] = [];
  readonly #holds: Hold[] = [];
  readonly #writes: GuardedWrite[] = [];
  readonly #unserved: string[] = [];
  #owners = 0;
  #values = 0;
  #late = 0;

  constructor(context: ClientContext) {
    this.#random = context.random;
    this.#watcher = new HttpClient(context);
    this.#clients = createClients(context, CONTENDERS);
    this.#pool = new ClientPool(this.#clients, async (client, at) => {
      const held = await this.#acquire(client, { lock: lockOf(at), waitMs: WAIT_MS });
      if (held !== null) await this.#use(client, held);
      await sleep(this.#random.between(1, PAUSE_MS));
    });
  }

  get operationCounts(): readonly OperationCount[] {
    const count = (outcome: Attempt["outcome"]) =>
      this.#attempts.filter((attempt) => attempt.outcome === outcome).length;
    const done = this.#writes.filter(({ outcome }) => outcome === "ok").length;
    return [
      { name: "locks taken", count: count("ok"), isRequired: true },
      { name: "locks refused", count: count("held"), isRequired: true },
      { name: "guarded writes", count: done, isRequired: true },
      { name: "guarded writes refused, too late", count: this.#late, isRequired: true },
    ];
  }

  /** Checks that every contender can acquire its lock, and that all queues then become empty. */
  async finish(): Promise<void> {
    await this.#pool.stop();
    const contenders = this.#clients.map(async (client, at) => {
      const held = await this.#acquire(client, { lock: lockOf(at), waitMs: LAST_WAIT_MS });
      if (held === null) this.#unserved.push(`contender ${at} was not served in the end`);
      else await this.#release(client, held);
    });
    await Promise.all(contenders);
    for (let poll = 0; poll < POLLS_MAX; poll++) {
      const result = await this.#watcher.send({ method: "GET", path: `/v1/kv?prefix=${PREFIX}` });
      if (result.outcome === "ok" && result.body["count"] === 0) return;
      await sleep(PAUSE_MS);
    }
    this.#unserved.push("places in the row outlived their time");
  }

  problems(history: readonly Change[]): readonly string[] {
    const observed = { attempts: this.#attempts, holds: this.#holds, writes: this.#writes };
    return [...this.#pool.problems, ...this.#unserved, ...lockProblems(observed, history)];
  }

  /** Returns null unless the lock was acquired. */
  async #acquire(
    client: HttpClient,
    { lock, waitMs }: { readonly lock: string; readonly waitMs: number },
  ): Promise<Held | null> {
    const owner = `owner-${++this.#owners}`;
    const result = await client.send({
      method: "POST",
      path: `/v1/locks/${lock}`,
      body: { owner, ttl: TTL_MS / 1_000, wait: waitMs / 1_000 },
      clientTimeoutMs: waitMs + STEPS_MS,
    });
    const key = `${PREFIX}${lock}/${owner}`;
    if (result.outcome !== "ok") {
      const outcome = result.outcome === "refused" ? "held" : result.outcome;
      if ("code" in result && result.code !== "LOCK_HELD") throw new Error(result.code);
      this.#attempts.push({ lock, key, outcome });
      return null;
    }
    this.#attempts.push({ lock, key, outcome: "ok" });
    const held = heldBy(lock, result.body);
    if (held.key !== key) throw new Error(`the lock of ${key} has the key ${held.key}`);
    this.#record(held, { call: result.end, end: result.call + TTL_MS });
    return held;
  }

  async #use(client: HttpClient, held: Held): Promise<void> {
    await this.#write(client, held);
    if (this.#random.chance(RENEW_PERCENT)) await this.#renew(client, held);
    if (this.#random.chance(OVERSLEEP_PERCENT)) {
      await sleep(OVERSLEEP_MS);
      if ((await this.#write(client, held)) === "refused") this.#late += 1;
    } else await this.#write(client, held);
    if (!this.#random.chance(ABANDON_PERCENT)) await this.#release(client, held);
  }

  /** Writes the guarded key, on condition that this token still holds the lock. */
  async #write(client: HttpClient, { lock, token, key }: Held): Promise<GuardedWrite["outcome"]> {
    const guarded = `${GUARDED}${lock}`;
    const value = `write ${++this.#values} under ${token}`;
    const body = {
      compare: [{ key, create_revision: token }],
      success: [{ put: { key: guarded, value } }],
    };
    const result = await client.send({ method: "POST", path: "/v1/txn", body });
    const isDone = result.outcome === "ok" && result.body["succeeded"] === true;
    const outcome = result.outcome === "ok" && !isDone ? "refused" : result.outcome;
    const revision = isDone ? Number(result.body["revision"]) : null;
    this.#writes.push({ lock, key: guarded, token, value, outcome, revision });
    return outcome;
  }

  async #renew(client: HttpClient, held: Held): Promise<void> {
    const result = await client.send({
      method: "PUT",
      path: `/v1/locks/${held.lock}`,
      body: { token: held.token, ttl: TTL_MS / 1_000 },
      clientTimeoutMs: STEPS_MS,
    });
    if (result.outcome === "ok") {
      this.#record(held, { call: result.end, end: result.call + TTL_MS });
    }
  }

  /** The hold ends as soon as the release is sent. */
  async #release(client: HttpClient, { lock, token }: Held): Promise<void> {
    const now = performance.now();
    for (const [at, hold] of this.#holds.entries()) {
      if (hold.lock === lock && hold.token === token && hold.end > now) {
        this.#holds[at] = { ...hold, end: now };
      }
    }
    const path = `/v1/locks/${lock}?token=${token}`;
    await client.send({ method: "DELETE", path, clientTimeoutMs: STEPS_MS });
  }

  /** Records a hold, unless the response arrived after the TTL. */
  #record({ lock, token }: Held, { call, end }: { call: number; end: number }): void {
    if (call < end) this.#holds.push({ lock, token, call, end });
  }
}

/** The lock that a contender competes for. */
function lockOf(contender: number): string {
  return LOCKS[contender % LOCKS.length] ?? "";
}

function heldBy(lock: string, body: JsonBody): Held {
  return { lock, token: Number(body["token"]), key: String(body["key"]) };
}
