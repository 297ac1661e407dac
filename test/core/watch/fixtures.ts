/** Fixtures for watch tests: a hub whose store records every change, fake clients and a clock. */
import type { Millis } from "../../../src/lib/clock.ts";
import { Prng } from "../../support/prng.ts";
import { byteStringToBytes } from "../../../src/lib/bytes.ts";
import { type Command, encodeCommand } from "../../../src/core/kv/commands/command.ts";
import { keyAfter } from "../../../src/core/kv/mvcc/key.ts";
import type { Operation } from "../../../src/core/kv/commands/operation.ts";
import { isKeyInRange, prefixRange } from "../../../src/core/kv/mvcc/query.ts";
import { UNGUARDED } from "../../../src/lib/guard.ts";
import { KvStore } from "../../../src/core/kv/store.ts";
import { encodeBookmark, encodeEvents, encodeFailure } from "../../../src/http/routes/sse.ts";
import type { Fragment } from "../../../src/core/watch/batch.ts";
import {
  type Watch,
  WatchHub,
  type WatchOptions,
  type WatchRefusal,
} from "../../../src/core/watch/hub.ts";
import type { WatchLimits } from "../../../src/core/watch/limits.ts";
import { EVENT_KINDS, type EventKind, type Selection } from "../../../src/core/watch/selection.ts";
import type { WatchSink, WatchFailure } from "../../../src/core/watch/watcher.ts";
import { apply, chunksOf, compact, del, key, put, restore } from "../kv/fixtures.ts";
import { type Change, validateStream, SseReader, type EventKeyValue } from "./validate.ts";

/** A clock that advances only when the test calls `pass`. */
export class ManualClock {
  #now = 0;
  #deferred: (() => void)[] = [];
  #timers: { readonly at: number; readonly run: () => void }[] = [];

  now(): Millis {
    return this.#now as Millis;
  }

  after(ms: number, run: () => void): () => void {
    const timer = { at: this.#now + ms, run };
    this.#timers.push(timer);
    return () => {
      this.#timers = this.#timers.filter((other) => other !== timer);
    };
  }

  defer(run: () => void): void {
    this.#deferred.push(run);
  }

  /** Runs one turn of the event loop. Returns whether any callback ran. */
  turn(): boolean {
    const deferred = this.#deferred;
    this.#deferred = [];
    for (const run of deferred) run();
    return deferred.length > 0;
  }

  /** Advances time, and runs all due timers and deferred callbacks. */
  pass(ms: number): void {
    for (const until = this.#now + ms; this.#now < until; this.#now += 1) {
      const due = this.#timers.filter(({ at }) => at <= this.#now);
      this.#timers = this.#timers.filter(({ at }) => at > this.#now);
      for (const { run } of due) run();
      for (let turns = 0; turns < 1_000 && this.turn(); turns++);
    }
  }
}

/** A fake watch client that can simulate back pressure. */
export class FakeWatchClient implements WatchSink {
  readonly reader = new SseReader();
  /** The number of writes that the client accepts before it is full. */
  room = Number.POSITIVE_INFINITY;
  /** The result of `hasRoom`. */
  hasRoomNow = true;
  /** The number of writes received while the client was full. */
  overruns = 0;
  failure: WatchFailure | null = null;
  isAborted = false;
  watch: Watch | null = null;
  /** The received buffers, not copied, so that tests can check whether they are shared. */
  readonly chunks: Uint8Array[] = [];

  hasRoom(): boolean {
    return this.hasRoomNow;
  }

  events(fragment: Fragment): boolean {
    const bytes = fragment.encoded(encodeEvents);
    this.chunks.push(bytes);
    if (!this.hasRoomNow) this.overruns += 1;
    return this.#take(bytes);
  }

  progress(revision: number): boolean {
    return this.#take(encodeBookmark("progress", revision));
  }

  keepAlive(): boolean {
    return this.#take(byteStringToBytes(":\n\n"));
  }

  fail(failure: WatchFailure): void {
    this.failure = failure;
    this.reader.feed(Buffer.from(encodeFailure(failure)).toString());
  }

  abort(): void {
    this.isAborted = true;
  }

  /** Accepts `room` more writes. */
  drain(room: number): void {
    const wasFull = this.room <= 0;
    this.room = room;
    if (wasFull) this.watch?.drained();
  }

  /** Simulates the start or end of memory pressure from other clients. */
  setRoom(hasRoom: boolean): void {
    const wasHeld = !this.hasRoomNow;
    this.hasRoomNow = hasRoom;
    if (wasHeld && hasRoom && this.room > 0) this.watch?.drained();
  }

  #take(bytes: Uint8Array): boolean {
    if (this.room <= 0) this.overruns += 1;
    this.room -= 1;
    this.reader.feed(Buffer.from(bytes).toString());
    return this.room > 0;
  }
}

/** An opened watch: its client and its parameters. */
export interface OpenedWatch {
  readonly client: FakeWatchClient;
  readonly selection: Selection;
  readonly since: number;
}

/** The options for opening a watch. */
interface OpenOptions
  extends Pick<
    WatchOptions,
    "messageBytes" | "progressMs" | "needsLeader" | "reasonToEnd" | "endsAt"
  > {
  readonly selection: Partial<Selection>;
  readonly since: number;
}

export class WatchFixture {
  readonly clock = new ManualClock();
  readonly history: Change[] = [];
  readonly store: KvStore;
  readonly hub: WatchHub;
  /** Whether the node knows a leader. */
  isBehind = false;
  /** The highest compaction revision. */
  compacted = 0;
  readonly #keys = new Map<string, EventKeyValue>();

  constructor(limits: Partial<WatchLimits> = {}, guard = UNGUARDED) {
    // The threshold of 0 stores every range delete as one change, however few keys it has.
    this.store = new KvStore(0, guard);
    const { store, clock } = this;
    this.hub = new WatchHub({ store, clock, lag: { hasReached: () => this.isBehind }, limits });
  }

  put(name: string, value: string): void {
    this.#run(put(name, value), [{ name, value }]);
  }

  delete(name: string): void {
    this.#run(del(name), [{ name, value: null }]);
  }

  /** Writes distinct keys at one revision. A null value deletes the key. */
  transact(changes: readonly { readonly name: string; readonly value: string | null }[]): void {
    const success = changes.map(({ name, value }): Operation => {
      const about = { key: key(name), returnPrevious: false };
      if (value === null) return { type: "delete", end: keyAfter(about.key), ...about };
      return { type: "put", value: byteStringToBytes(value), lease: { kind: "none" }, ...about };
    });
    this.#run({ type: "txn", compares: [], success, failure: [] }, changes);
  }

  /** Grants a lease, attaches these keys, and expires it. */
  expire(names: readonly string[], id: number): void {
    apply(this.store, { type: "grant", id, ttlMs: 1_000 });
    for (const name of names) {
      const command = { ...put(name, "leased"), lease: { kind: "lease", id } } as const;
      this.#run(command as Command, [{ name, value: "leased" }]);
    }
    this.store.apply(CLOCK, this.store.clusterTime + 2_000);
    const expired = [...names].sort().map((name) => ({ name, value: null }));
    this.#run({ type: "expire", ids: [id] }, expired, "expire");
  }

  /** Advances cluster time with a command that changes no keys. */
  idle(ms = 0): void {
    this.store.apply(CLOCK, this.store.clusterTime + ms);
  }

  compact(revision: number): void {
    apply(this.store, compact(revision));
    this.compacted = this.store.compactRevision;
  }

  /** Simulates installing a leader's snapshot: restores a copy of the store that `run` modified. */
  restoreAfter(run: (other: WatchFixture) => void): void {
    const other = new WatchFixture();
    restore(other.store, chunksOf(this.store));
    for (const [name, keyValue] of this.#keys) other.#keys.set(name, keyValue);
    other.compacted = this.compacted;
    run(other);
    for (const [name] of this.#keys) if (!other.#keys.has(name)) this.#keys.delete(name);
    for (const [name, keyValue] of other.#keys) this.#keys.set(name, keyValue);
    this.history.push(...other.history);
    this.compacted = other.compacted;
    restore(this.store, chunksOf(other.store));
  }

  open(selection: Partial<Selection> = {}, since = this.store.revision): OpenedWatch {
    const opened = this.tryOpen(selection, since);
    if (typeof opened === "string") throw new Error(`refused: ${opened}`);
    return opened;
  }

  tryOpen(
    selection: Partial<Selection>,
    since: number,
    { room = Number.POSITIVE_INFINITY } = {},
  ): OpenedWatch | WatchRefusal {
    const client = new FakeWatchClient();
    client.room = room;
    return this.openFor(client, { selection, since });
  }

  /** Like `tryOpen`, but with a given client. */
  openFor(
    client: FakeWatchClient,
    { selection = {}, since = this.store.revision, ...more }: Partial<OpenOptions>,
  ): OpenedWatch | WatchRefusal {
    const { kinds, withPrevious, ...all } = selectAll();
    const range = selection.key === undefined ? all : { key: selection.key };
    const full = { ...range, kinds, withPrevious, ...selection };
    const watch = this.hub.open({ selection: full, since, sink: client, ...more });
    if (typeof watch === "string") return watch;
    client.watch = watch;
    return { client, selection: full, since };
  }

  /** Validates a client's stream, which must be complete up to `completeTo` if that is given. */
  problems({ client, selection, since }: OpenedWatch, completeTo?: number): readonly string[] {
    const { kinds, withPrevious } = selection;
    const selects = (name: string) => isKeyInRange(key(name), selection);
    const { messages } = client.reader;
    const stream = { since, selects, kinds, withPrevious, messages };
    const about = completeTo === undefined ? stream : { ...stream, completeTo };
    const overruns = client.overruns > 0 ? ["the client was written to despite back pressure"] : [];
    return [...validateStream(about, this.history, this.compacted), ...overruns];
  }

  #run(
    command: Command,
    changes: readonly { readonly name: string; readonly value: string | null }[],
    end: EventKind = "delete",
  ): void {
    const revision = this.store.revision + 1;
    for (const { name, value } of changes) {
      const before = this.#keys.get(name) ?? null;
      if (value === null) {
        if (before === null) continue;
        this.#keys.delete(name);
        this.history.push({ kind: end, revision, key: name, now: null, before });
        continue;
      }
      const now = {
        key: name,
        value,
        encoding: "utf8" as const,
        version: (before?.version ?? 0) + 1,
        mod_revision: revision,
        create_revision: before?.create_revision ?? revision,
      };
      this.#keys.set(name, now);
      this.history.push({ kind: "put", revision, key: name, now, before });
    }
    const result = apply(this.store, command);
    if (!result.ok) throw new Error(`refused: ${result.code}`);
  }
}

const CLOCK = encodeCommand({ type: "clock" });

/** Selects all keys and event kinds, with previous values. */
export function selectAll(): Selection {
  return { ...prefixRange(key("")), kinds: new Set(EVENT_KINDS), withPrevious: true };
}

export function prng(seed: number): Prng {
  return new Prng(`watch-${seed}`);
}
