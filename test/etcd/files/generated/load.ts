/** Clients that write to every voter, running etcd or Quorate, and track acknowledged writes. */
import { setTimeout as sleep } from "node:timers/promises";
import { expect } from "vitest";
import { Prng } from "../../../support/prng.ts";
import { until } from "../../../support/until.ts";
import { bytes, type Clients, text } from "../members.ts";
import { type Member, Session } from "./cluster.ts";

const PAUSE_MS = 15;
const PAUSE_AFTER_ERROR_MS = 250;
/** Higher than any lease id that history.ts uses. */
const FIRST_LEASE = 2n ** 62n + 1n;

/** A write that is never retried, to a key, lease or user that no other write touches. */
type Write = (clients: Clients) => Promise<void>;

export class Load {
  readonly #random: Prng;
  /** The history up to this revision may be compacted. */
  readonly #compactable: number;
  /**
   * The expected state of each key, lease and user after acknowledged writes. Null means deleted.
   */
  readonly #expected = new Map<string, string | null>();
  /** Keys that one transaction has tried to write. */
  readonly #pairs: [string, string][] = [];
  #count = 0;
  #acknowledged = 0;
  #stop = async () => {};

  constructor(seed: string, compactable: number) {
    this.#random = new Prng(seed);
    this.#compactable = compactable;
  }

  get acknowledged(): number {
    return this.#acknowledged;
  }

  start(members: readonly Member[]): void {
    let isRunning = true;
    const sessions = members.map((member) => new Session(member));
    const loops = sessions.map(async (session) => {
      while (isRunning) {
        const isDone = await session.call(this.#nextWrite()).then(
          () => true,
          () => false,
        );
        if (isDone) this.#acknowledged++;
        await sleep(isDone ? PAUSE_MS : PAUSE_AFTER_ERROR_MS);
      }
      session.close();
    });
    this.#stop = async () => {
      isRunning = false;
      for (const session of sessions) session.close();
      await Promise.all(loops);
    };
  }

  stop(): Promise<void> {
    return this.#stop();
  }

  async awaitWrites(count: number): Promise<void> {
    const goal = this.#acknowledged + count;
    await until(`${count} more writes are acknowledged`, () => this.#acknowledged >= goal);
  }

  /** Fails unless the member has the effect of every acknowledged write. */
  async verify({ kv, lease, auth }: Clients): Promise<void> {
    const found = new Map<string, string>();
    const { kvs } = await kv.range({ key: bytes("load/"), rangeEnd: bytes("load0") });
    for (const { key, value, modRevision } of kvs) {
      found.set(text(key), `${text(value)} at ${modRevision}`);
    }
    for (const { ID } of (await lease.leaseLeases({})).leases) found.set(`lease ${ID}`, "exists");
    for (const name of (await auth.userList({})).users) found.set(`user ${name}`, "exists");
    const wrong = [...this.#expected]
      .map(([subject, expected]) => ({ subject, expected, found: found.get(subject) ?? null }))
      .filter((each) => each.found !== each.expected);
    expect(wrong, "acknowledged writes that were lost").toEqual([]);
    const torn = this.#pairs.filter(([a, b]) => found.get(a) !== found.get(b));
    expect(torn, "transactions that were applied in part").toEqual([]);
  }

  #nextWrite(): Write {
    const number = this.#count++;
    const [key, value] = [`load/${number}`, `value ${number}`];
    const dice = this.#random.below(100);
    if (dice < 20) return this.#transaction(key, value);
    if (dice < 26) return this.#lease(FIRST_LEASE + BigInt(number), key, dice < 23);
    if (dice < 29) {
      // These leases expire at about the time that etcd is stopped.
      return async ({ lease, put }) => {
        await put(`expiring/${number}`, value, (await lease.leaseGrant({ TTL: 1n })).ID);
      };
    }
    if (dice < 31) {
      return async ({ auth }) => {
        await auth.userAdd({ name: key, options: { noPassword: true } });
        this.#expected.set(`user ${key}`, "exists");
      };
    }
    if (dice < 33) {
      const revision = BigInt(this.#random.between(1, this.#compactable));
      return ({ kv }) => kv.compact({ revision }).then(() => {});
    }
    return async ({ kv, put }) => {
      const revision = await put(key, value);
      if (dice < 45) await kv.deleteRange({ key: bytes(key) });
      this.#expected.set(key, dice < 45 ? null : `${value} at ${revision}`);
    };
  }

  #transaction(key: string, value: string): Write {
    const pair: [string, string] = [`${key}/a`, `${key}/b`];
    this.#pairs.push(pair);
    const success = pair.map((each) => ({
      request: { case: "requestPut" as const, value: { key: bytes(each), value: bytes(value) } },
    }));
    const isAbsent = { key: bytes(pair[0]), targetUnion: { case: "version" as const, value: 0n } };
    return async ({ kv }) => {
      const { header } = await kv.txn({ compare: [isAbsent], success });
      for (const each of pair) this.#expected.set(each, `${value} at ${header?.revision}`);
    };
  }

  #lease(ID: bigint, key: string, isRevoked: boolean): Write {
    return async ({ lease, put }) => {
      await lease.leaseGrant({ ID, TTL: 3_600n });
      if (!isRevoked) this.#expected.set(`lease ${ID}`, "exists");
      const revision = await put(key, "leased", ID);
      if (isRevoked) await lease.leaseRevoke({ ID });
      this.#expected.set(`lease ${ID}`, isRevoked ? null : "exists");
      this.#expected.set(key, isRevoked ? null : `leased at ${revision}`);
    };
  }
}

/** What a client sees of the data that was there before the load, which leaves it unchanged. */
export async function dataBeforeLoad({ kv, lease, auth }: Clients, revision: number) {
  const keysAt = async (at: number) => {
    const range = { key: bytes("data/"), rangeEnd: bytes("data0"), revision: BigInt(at) };
    const { kvs } = await kv.range(range);
    return kvs.map(({ key, value, ...rest }) => {
      return { ...rest, key: text(key), bytes: value.length };
    });
  };
  const leases = [];
  const ids = (await lease.leaseLeases({})).leases.map(({ ID }) => ID);
  for (const ID of ids.filter((id) => id % 2n ** 32n === 0n && id < FIRST_LEASE)) {
    const { grantedTTL, keys } = await lease.leaseTimeToLive({ ID, keys: true });
    leases.push(`${ID} ${grantedTTL} ${keys.map(text).toSorted().join()}`);
  }
  const users = [];
  for (const name of (await auth.userList({})).users.filter((each) => !each.startsWith("load/"))) {
    users.push(`${name}: ${(await auth.userGet({ name })).roles.join()}`);
  }
  const roles = [];
  for (const role of (await auth.roleList({})).roles.filter((each) => each !== "root")) {
    const { perm } = await auth.roleGet({ role });
    roles.push(`${role}: ${perm.map(({ permType, key }) => `${permType} ${text(key)}`).join()}`);
  }
  const [past, now] = [await keysAt(revision), await keysAt(0)];
  return { past, now, leases: leases.toSorted(), users, roles };
}
