/**
 * The queues behind locks and elections, both Quorate's and etcd's. A queue is all keys with a
 * prefix that ends in a slash, and its oldest key holds the lock.
 */
import { DeletedRange } from "../../core/kv/mvcc/deleted-range.ts";
import { type Key, prefixEnd } from "../../core/kv/mvcc/key.ts";
import { prefixRange, type Query } from "../../core/kv/mvcc/query.ts";
import type { KvStore } from "../../core/kv/store.ts";
import { isLive, type KeyValue } from "../../core/kv/mvcc/version.ts";
import type { RaftNode } from "../../core/driver/node.ts";
import { asIndex } from "../../core/raft/types.ts";
import { findHolder, type HolderStore } from "./holder.ts";

/**
 * The longest queue that is read. Reading this many keys blocks the event loop for a millisecond.
 */
export const QUEUE_KEYS_MAX = 10_000;

export interface LockQueue {
  /** The oldest key, whose owner holds the lock, or null if the queue is empty. */
  readonly oldest: KeyValue | null;
  /** The number of keys. */
  readonly count: number;
}

export interface LockQueuesDeps {
  readonly store: HolderStore & Pick<KvStore, "changesFrom" | "get" | "read" | "listen">;
  readonly node: Pick<RaftNode<unknown>, "whenReached" | "status">;
}

interface CachedQueue {
  readonly prefix: Key;
  readonly queue: LockQueue | null;
  /** Computed on first use. */
  holder?: KeyValue | null;
}

/** The callbacks of this node's waiting clients, by their keys. */
type Waiting = Map<Key, Set<() => void>>;

/**
 * Wakes this node's waiting clients. A queue is read only after one of its keys is deleted, and all
 * of its waiters share that read.
 */
export class LockQueues {
  readonly #deps: LockQueuesDeps;
  /** Keyed by queue prefix. Empty maps are removed. */
  readonly #waiting = new Map<Key, Waiting>();
  /** The lengths of those prefixes, so that only a few prefixes of a key need a lookup. */
  readonly #lengths = new Set<number>();
  /** Changes up to this revision were handled. */
  #seen = 0;
  #isWatching = false;
  /** The most recently read queue. Cleared whenever the store changes. */
  #last: CachedQueue | null = null;

  constructor(deps: LockQueuesDeps) {
    this.#deps = deps;
    deps.store.listen((change) => {
      this.#last = null;
      // Each waiter checks whether it may continue.
      if (change === "users") this.wakeAll();
    });
  }

  /** A cached `readQueue`, so that many clients that wake together share one read. */
  at(prefix: Key): LockQueue | null {
    return this.#cached(prefix).queue;
  }

  /** A cached `findHolder`. Only for Quorate's own locks: etcd clients do not claim theirs. */
  holderAt(prefix: Key): KeyValue | null {
    const cached = this.#cached(prefix);
    if (cached.holder === undefined) {
      cached.holder = findHolder(this.#deps.store, prefix, cached.queue?.oldest ?? null).holder;
    }
    return cached.holder;
  }

  #cached(prefix: Key): CachedQueue {
    if (this.#last?.prefix !== prefix) {
      this.#last = { prefix, queue: readQueue(this.#deps.store, prefix) };
    }
    return this.#last;
  }

  get hasWaiters(): boolean {
    return this.#waiting.size > 0;
  }

  has(key: Key): boolean {
    return this.#deps.store.get(key) !== null;
  }

  /**
   * Calls `done` when the key becomes the oldest in its queue, or is deleted. Spurious wakeups are
   * possible. Returns a cancel function.
   */
  whenFirstInQueue(prefix: Key, key: Key, done: () => void): () => void {
    if (this.#waiting.size === 0) {
      this.#seen = this.#deps.store.revision;
      this.#lengths.clear();
    }
    const waiting: Waiting = this.#waiting.get(prefix) ?? new Map();
    this.#waiting.set(prefix, waiting);
    this.#lengths.add(prefix.length);
    const callbacks = waiting.get(key) ?? new Set();
    waiting.set(key, callbacks.add(done));
    this.#watch();
    return () => {
      callbacks.delete(done);
      if (callbacks.size === 0 && waiting.get(key) === callbacks) waiting.delete(key);
      if (waiting.size === 0 && this.#waiting.get(prefix) === waiting) this.#waiting.delete(prefix);
    };
  }

  wakeAll(): void {
    for (const prefix of this.#waiting.keys()) this.#wakeQueue(prefix);
  }

  #watch(): void {
    if (this.#isWatching || this.#waiting.size === 0) return;
    this.#isWatching = true;
    const { node, store } = this.#deps;
    node.whenReached(asIndex(node.status().applied + 1), () => {
      this.#isWatching = false;
      if (store.revision > this.#seen) this.#handleChanges();
      this.#watch();
    });
  }

  #handleChanges(): void {
    const { store } = this.#deps;
    const from = this.#seen + 1;
    this.#seen = store.revision;
    // A snapshot may have replaced the state, without the changes in between.
    if (from < store.compactRevision) return this.wakeAll();
    const shorter = new Set<Key>();
    for (const change of store.changesFrom(from)) {
      if (change instanceof DeletedRange) {
        for (const prefix of this.#waiting.keys()) {
          if (change.countIn(prefix, prefixEnd(prefix)) > 0) this.#wakeQueue(prefix);
        }
      } else if (!isLive(change)) {
        // Only deletes wake waiters, because a new key is always last in its queue.
        for (const prefix of this.#queuesOf(change.key)) {
          shorter.add(prefix);
          this.#wake(prefix, change.key);
        }
      }
    }
    for (const prefix of shorter) {
      const first = this.at(prefix)?.oldest?.key ?? this.#oldestWaiting(prefix);
      if (first !== null) this.#wake(prefix, first);
    }
  }

  /** The queues with waiters that contain this key. etcd's lock names can be nested. */
  *#queuesOf(key: Key): Generator<Key, void> {
    for (let end = key.indexOf("/") + 1; end > 0; end = key.indexOf("/", end) + 1) {
      const prefix = key.slice(0, end) as Key;
      if (this.#lengths.has(end) && this.#waiting.has(prefix)) yield prefix;
    }
  }

  /** The fallback for a queue that is too long to read: this node's oldest waiter. */
  #oldestWaiting(prefix: Key): Key | null {
    let oldest: KeyValue | null = null;
    for (const key of this.#waiting.get(prefix)?.keys() ?? []) {
      const own = this.#deps.store.get(key);
      if (own !== null && (oldest === null || own.createRevision < oldest.createRevision))
        oldest = own;
    }
    return oldest?.key ?? null;
  }

  #wakeQueue(prefix: Key): void {
    for (const key of this.#waiting.get(prefix)?.keys() ?? []) this.#wake(prefix, key);
  }

  #wake(prefix: Key, key: Key): void {
    for (const done of this.#waiting.get(prefix)?.get(key) ?? []) done();
  }
}

/** The query for the oldest key of a queue. */
export function oldestKeyQuery(prefix: Key): Query {
  const order = { by: "createRevision", isReverse: false } as const;
  return { ...prefixRange(prefix), order, limit: 1, keysOnly: false, countOnly: false };
}

/** Returns null if the queue is too long to read in one step. */
export function readQueue(store: Pick<KvStore, "read">, prefix: Key): LockQueue | null {
  const found = store.read(oldestKeyQuery(prefix), QUEUE_KEYS_MAX);
  return found && { oldest: found.items[0] ?? null, count: found.count };
}
