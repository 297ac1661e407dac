/** The cases of scaling.ts. They run in one process, on the store, watch hub and waiters. */
import type { AuthChange } from "../src/core/kv/auth/change.ts";
import type { Command, PlainCommand } from "../src/core/kv/commands/command.ts";
import { FORMAT } from "../src/core/kv/format.ts";
import type { Key } from "../src/core/kv/mvcc/key.ts";
import type { Operation } from "../src/core/kv/commands/operation.ts";
import { type KeyRange, prefixRange } from "../src/core/kv/mvcc/query.ts";
import { KvStore } from "../src/core/kv/store.ts";
import { assert } from "../src/lib/assert.ts";
import { Waiters } from "../src/core/driver/waiters.ts";
import { asIndex, asTerm } from "../src/core/raft/types.ts";
import { LockQueues } from "../src/service/locks/queues.ts";
import { apply, runQuery, key, run, pageQuery } from "../test/core/kv/fixtures.ts";
import { watchLimits } from "../src/core/watch/limits.ts";
import { FakeWatchClient, WatchFixture } from "../test/core/watch/fixtures.ts";

export interface ScalingCase {
  readonly name: string;
  /** The base number of items, N. */
  readonly count: number;
  /** Returns the structure that it built, so that its memory can be measured. */
  readonly run: (count: number) => unknown;
}

const VALUE = new Uint8Array(32);
const ALL = prefixRange(key("k/"));

function nameOf(at: number): Key {
  return `k/${10_000_000 + at}` as Key;
}

function times(count: number, step: (at: number) => void): void {
  for (let at = 0; at < count; at++) step(at);
}

function listOf<Item>(length: number, make: (at: number) => Item): Item[] {
  return Array.from({ length }, (_, at) => make(at));
}

function must(store: KvStore, command: Command): void {
  const result = apply(store, command);
  assert(result.ok, () => `refused: ${JSON.stringify(result)}`);
}

function newStore(): KvStore {
  const store = new KvStore();
  must(store, { type: "format", format: FORMAT });
  return store;
}

function putOf(name: Key, lease?: number) {
  const choice = lease === undefined ? { kind: "none" } : { kind: "lease", id: lease };
  const fields = { value: VALUE, lease: choice, conditions: [], returnPrevious: false };
  return { type: "put", key: name, ...fields } as PlainCommand & Operation;
}

function deleteOf(name: Key) {
  return { type: "delete", key: name, conditions: [], returnPrevious: false } as const;
}

function txnOf(success: readonly Operation[], failure: readonly Operation[] = []) {
  return { type: "txn", compares: [], success, failure } as const;
}

function getOf(range: KeyRange): Operation {
  return { type: "get", ...range, limit: 1, keysOnly: false, countOnly: false };
}

function firstPage(store: KvStore, since = 0): number {
  const query = pageQuery({ ...ALL, since, limit: 1 });
  return run(store.readPage(query, store.revision, 1e6)).items.length;
}

/** Builds a case that runs these steps in order, each `count` times. */
function onStore(...steps: readonly ((store: KvStore, at: number) => void)[]): ScalingCase["run"] {
  return (count) => {
    const store = newStore();
    for (const step of steps) times(count, (at) => step(store, at));
    return store;
  };
}

const putEach = (store: KvStore, at: number) => must(store, putOf(nameOf(at)));

function leases(count: number): KvStore {
  const store = newStore();
  times(count, (at) => {
    must(store, { type: "grant", id: at + 1, ttlMs: 1e8 });
    must(store, putOf(nameOf(at), at + 1));
  });
  times(count, (at) => must(store, { type: "renew", ids: [...store.leases.due(0, 1), at + 1] }));
  times(count / 2, (at) => must(store, { type: "revoke", id: at + 1 }));
  return store;
}

class Counter extends FakeWatchClient {
  count = 0;

  override events({ events }: Parameters<FakeWatchClient["events"]>[0]): boolean {
    this.count += events.length;
    return true;
  }

  override progress(): boolean {
    return true;
  }
}

/** Opens `count` watches, writes one key for each, and closes half of them. */
function watches(rangeOf: (at: number) => KeyRange, { isLate = false, writes = 1e9 } = {}) {
  return (count: number): WatchFixture => {
    const world = new WatchFixture({ watchersMax: 2 * count });
    const client = new Counter();
    const paced = (length: number, step: (at: number) => void) => {
      times(length, (at) => {
        step(at);
        if (at % (isLate ? 10 : 100) === 0) world.clock.turn();
      });
      world.clock.pass(2 * watchLimits.roundMsMax);
    };
    const write = () => paced(Math.min(count, writes), (at) => putEach(world.store, at));
    if (isLate) write();
    const opened: FakeWatchClient["watch"][] = [];
    paced(count, (at) => {
      world.openFor(client, { selection: rangeOf(at), since: 1 });
      opened.push(client.watch);
    });
    if (!isLate) write();
    assert(client.count >= count, () => `only ${client.count} events were sent`);
    for (const watch of opened.slice(0, count / 2)) watch?.close();
    return world;
  };
}

function waiters(count: number): Waiters<number> {
  const all = new Waiters<number>(() => 0);
  const positionOf = (at: number) => ({ index: asIndex(at + 1), term: asTerm(1) });
  const cancels = listOf(count, (at) => {
    all.addProposal(positionOf(at), () => {});
    return all.addIndex(asIndex(count + (at % 4)), () => {});
  });
  times(count / 2, (at) => {
    cancels[at]?.();
    all.applied(positionOf(at), 0);
    all.reached(asIndex(at + 1));
  });
  return all;
}

/** Ten waiters per lock. Each release reads the whole queue of its lock, as in etcd. */
function lockWaiters(count: number): LockQueues {
  const store = newStore();
  const reached: (() => void)[] = [];
  const node = { status: () => ({ applied: 0 }), whenReached: (_, run) => reached.push(run) };
  const queues = new LockQueues({ store, node });
  const prefixOf = (at: number) => `${nameOf(at % (count / 10))}/` as Key;
  const keyOf = (at: number) => `${prefixOf(at)}${at}` as Key;
  let woken = 0;
  times(count, (at) => {
    must(store, putOf(keyOf(at)));
    queues.whenFirstInQueue(prefixOf(at), keyOf(at), () => woken++);
  });
  times(count / 2, (at) => {
    must(store, { type: "delete", key: keyOf(at), conditions: [], returnPrevious: false });
    reached.shift()?.();
  });
  assert(woken === count, "each release wakes the holder and the next waiter");
  return queues;
}

function by(store: KvStore, user: string, command: PlainCommand): void {
  must(store, { type: "as", author: { user, authRevision: store.users.revision }, command });
}

function change(store: KvStore, each: AuthChange): void {
  by(store, "root", { type: "auth", change: each });
}

function withRoles(count: number, permissionsEach: number): KvStore {
  const store = newStore();
  change(store, { type: "enable", passwordHash: "hash" });
  times(count, (role) => {
    const permissions = listOf(permissionsEach, (at) => {
      return { key: nameOf(at * count + role), right: "readwrite" } as const;
    });
    change(store, { type: "putRole", role: `r${role}`, permissions, isOperator: false });
  });
  return store;
}

/** Each user has a role, signs in, and writes. Then half of them are deleted. */
function users(count: number): KvStore {
  const store = withRoles(count, 1);
  times(count, (at) => {
    const user = `u${at}`;
    change(store, { type: "putUser", user, passwordHash: "hash", newRoles: [`r${at}`] });
    change(store, { type: "addToken", user, hash: user, purpose: null, ttlMs: 1e8 });
  });
  times(count * 4, (at) => by(store, `u${at % count}`, putOf(nameOf(at % count))));
  times(count / 2, (at) => {
    change(store, { type: "deleteRole", role: `r${at}` });
    change(store, { type: "deleteUser", user: `u${at}` });
  });
  return store;
}

/** Users share ten roles, and take turns to use each permission once. */
function permissions(count: number): KvStore {
  const store = withRoles(10, count / 10);
  const newRoles = listOf(10, (at) => `r${at}`);
  times(count / 10, (at) => {
    change(store, { type: "putUser", user: `u${at}`, passwordHash: null, newRoles });
  });
  times(count, (at) => by(store, `u${at % (count / 10)}`, putOf(nameOf(at))));
  return store;
}

/** Runs ten large transactions of puts, deletes and reads, nested in groups of 100. */
function transactions(count: number): KvStore {
  const store = newStore();
  const operationOf = (at: number) => {
    const name = nameOf(at);
    return [putOf(name), deleteOf(name), getOf({ key: name })][at % 3] as Operation;
  };
  const branchOf = (from: number) => listOf(50, (at) => operationOf(from + at));
  const nested = listOf(count / 100, (at) => txnOf(branchOf(100 * at), branchOf(100 * at + 50)));
  times(10, () => must(store, txnOf(nested)));
  return store;
}

export const CASES: readonly ScalingCase[] = [
  {
    name: "keys",
    count: 5_000,
    run: onStore(putEach, (store, at) => must(store, txnOf([getOf({ ...ALL, key: nameOf(at) })]))),
  },
  {
    name: "keys, read in the past",
    count: 5_000,
    run: onStore(putEach, putEach, (store, at) => runQuery(store, at + 2, { key: nameOf(at) })),
  },
  {
    name: "keys, recent changes",
    count: 5_000,
    run: onStore(putEach, (store) => firstPage(store, store.revision - 1)),
  },
  {
    name: "versions",
    count: 5_000,
    run: onStore(
      (store) => putEach(store, 0),
      (store, at) => runQuery(store, at + 2, { key: nameOf(0) }),
    ),
  },
  {
    name: "deleted keys",
    count: 5_000,
    run: onStore((store, at) => {
      putEach(store, at);
      assert(firstPage(store) === 1, "the queue has one key");
      must(store, deleteOf(nameOf(at)));
    }),
  },
  { name: "leases", count: 3_000, run: leases },
  {
    name: "keys of one lease",
    count: 5_000,
    run: onStore((store, at) => {
      if (at === 0) must(store, { type: "grant", id: 1, ttlMs: 1e8 });
      must(store, putOf(nameOf(at), 1));
      store.leases.keysIn(1, { after: nameOf(at - 1), entries: 1, bytes: 1e6 });
    }),
  },
  { name: "watches of keys", count: 2_000, run: watches((at) => ({ key: nameOf(at) })) },
  { name: "watches of prefixes", count: 2_000, run: watches((at) => prefixRange(nameOf(at))) },
  {
    name: "watches of ranges",
    count: 2_000,
    run: watches((at) => ({ key: nameOf(at), end: nameOf(at + 2) })),
  },
  { name: "watches of one prefix", count: 5_000, run: watches(() => ALL, { writes: 10 }) },
  {
    name: "watches from the past",
    count: 2_000,
    run: watches((at) => ({ key: nameOf(at) }), { isLate: true }),
  },
  { name: "waiters", count: 20_000, run: waiters },
  { name: "lock waiters", count: 5_000, run: lockWaiters },
  { name: "users", count: 990, run: users },
  {
    name: "sessions",
    count: 5_000,
    run: onStore((store, at) => {
      if (at === 0) change(store, { type: "enable", passwordHash: "hash" });
      change(store, { type: "addToken", user: "root", hash: `${at}`, purpose: null, ttlMs: 1e8 });
      store.users.tokens.nextExpiry(store.clusterTime);
    }),
  },
  { name: "permissions", count: 1_000, run: permissions },
  { name: "transaction size", count: 1_200, run: transactions },
];
