/**
 * Serves unsynced watchers from the store's history, one slice at a time.
 *
 * After a very large burst of writes, all watchers read their events from the history, as the
 * watcher of a slow client does.
 */
import { Batch, bytesOfEvent } from "./batch.ts";
import { DeleteRun, type EventRun } from "./delete-run.ts";
import { GroupIndex } from "./groups.ts";
import type { LiveDelivery, WatchContext } from "./live.ts";
import type { WatcherGroup, PartialBatch, Watcher } from "./watcher.ts";

/** The first changes are read in small slices, because the code is slow until V8 optimizes it. */
const WARM_UP = { changes: 4_000, sliceChanges: 250 };

/**
 * Up to this many watchers each skip ahead to their own next event. With more, they share one scan.
 */
const SKIPPING_WATCHERS_MAX = 32;

/** If a revision has too many events, it is read for at most this many groups at a time. */
const NARROW_GROUPS_MAX = 64;

/** A part of the history. */
interface Slice {
  /** The slice covers the revisions after `from`, up to and including `to`. */
  readonly from: number;
  readonly to: number;
  readonly events: ReadonlyMap<WatcherGroup, readonly EventRun[]>;
}

/** The work of one turn of the event loop. */
interface Turn {
  /** The batches that were sent. Watchers of a group share them. */
  readonly batches: Map<WatcherGroup, Batch>;
  /** The number of watchers that were written to. */
  count: number;
  /** How many bytes were encoded. */
  encoded: number;
}

/**
 * All unsynced watchers share one scan of the history, which picks up each of them at its cursor.
 * The scan continues to the newest change before it starts again at the oldest cursor, so no
 * watcher waits for more than one scan.
 */
export class CatchUp {
  readonly #context: WatchContext;
  readonly #live: LiveDelivery;
  /** The revision that the scan has reached. */
  #position = 0;
  #sendsPartialsNext = false;
  #changesRead = 0;
  /** The maximum number of groups to read the next slice for; null means all. */
  #groupsMax: number | null = null;

  constructor(context: WatchContext, live: LiveDelivery) {
    this.#context = context;
    this.#live = live;
  }

  get hasWork(): boolean {
    return this.#context.unsynced.size > 0;
  }

  /**
   * Alternates between partial batches and history slices. The caller must first remove watchers
   * that are full or need compacted history.
   */
  step(): void {
    // Partial batches hold their events in memory, so while groups are limited, finish those first.
    this.#sendsPartialsNext = !this.#sendsPartialsNext || this.#groupsMax !== null;
    if (!this.#sendsPartialsNext || !this.#sendPartials()) this.#sendSlice();
  }

  /** Sends one fragment to every watcher that needs it next. Returns false if none is pending. */
  #sendPartials(): boolean {
    const { unsynced, limits, now } = this.#context;
    let next: PartialBatch | null = null;
    let count = 0;
    for (const watcher of unsynced) {
      const { partial } = watcher;
      next ??= partial;
      if (partial === null || partial.batch !== next?.batch || partial.from !== next.from) continue;
      if (!watcher.hasRoom()) continue;
      // Moves the watcher to the back, so that the others go first in the next turn.
      unsynced.delete(watcher);
      unsynced.add(watcher);
      watcher.sendPartial(partial, now());
      count += 1;
      if (count === limits.writesPerTurn) break;
    }
    return next !== null;
  }

  /** Advances the cursors of lagging watchers to their next event. */
  #skipOtherKeys(): void {
    const { unsynced, store, limits } = this.#context;
    if (unsynced.size > SKIPPING_WATCHERS_MAX) return;
    for (const watcher of unsynced) {
      if (watcher.partial !== null || store.revision - watcher.cursor <= limits.sliceChanges)
        continue;
      watcher.cursor = store.unchangedUntil(watcher.group.selection, watcher.cursor);
    }
  }

  #sendSlice(): void {
    this.#skipOtherKeys();
    const from = this.#nextPosition();
    if (from === null) return;
    const { unsynced, limits } = this.#context;
    const some = this.#selectGroupsAt(from);
    const slice = this.#read(from, some);
    if (slice === null) {
      this.#groupsMax = some === null ? NARROW_GROUPS_MAX : Math.ceil(some.size / 4);
      return;
    }
    const turn: Turn = { batches: new Map(), count: 0, encoded: 0 };
    let isSentToAll = true;
    for (const watcher of unsynced) {
      const { cursor, partial } = watcher;
      if (partial !== null || cursor < slice.from || cursor > slice.to) continue;
      // Once the encoding budget is spent, only watchers whose events are already encoded are
      // served.
      const isCheap = turn.encoded < limits.sliceBytes || isEncoded(watcher, turn);
      const isRead = some?.has(watcher.group) ?? true;
      if (isRead && turn.count < limits.writesPerTurn && isCheap) this.#send(watcher, slice, turn);
      else isSentToAll = false;
    }
    if (isSentToAll) this.#position = slice.to;
    if (some !== null && [...unsynced].every(({ cursor }) => cursor !== from))
      this.#groupsMax = null;
  }

  /** Selects the groups for which the history after `revision` is read; null means all. */
  #selectGroupsAt(revision: number): ReadonlySet<WatcherGroup> | null {
    if (this.#groupsMax === null) return null;
    const some = new Set<WatcherGroup>();
    for (const { cursor, partial, group } of this.#context.unsynced) {
      if (partial === null && cursor === revision && some.add(group).size === this.#groupsMax)
        break;
    }
    return some;
  }

  /** Returns the next cursor ahead of the scan, or else the oldest one; null if there is none. */
  #nextPosition(): number | null {
    let oldest: number | null = null;
    let next: number | null = null;
    for (const { cursor, partial } of this.#context.unsynced) {
      if (partial !== null) continue;
      if (oldest === null || cursor < oldest) oldest = cursor;
      if (cursor >= this.#position && (next === null || cursor < next)) next = cursor;
    }
    return next ?? oldest;
  }

  /**
   * Returns null if a revision has too many events for these groups. A single group has no limit.
   */
  #read(from: number, some: ReadonlySet<WatcherGroup> | null): Slice | null {
    const { store, limits } = this.#context;
    const groups = some === null ? this.#context.groups : GroupIndex.of(some);
    const events = new Map<WatcherGroup, EventRun[]>();
    const { sliceChanges } = this.#changesRead < WARM_UP.changes ? WARM_UP : limits;
    const endsAt = this.#changesRead + Math.min(sliceChanges, limits.sliceChanges);
    let bytes = 0;
    let bytesMax = Number.POSITIVE_INFINITY;
    let to = from;
    let count = 0;
    for (const change of store.changesFrom(from + 1)) {
      const isFull =
        this.#changesRead >= endsAt || bytes >= bytesMax || count > limits.eventsMax / 2;
      if (isFull && change.modRevision > to) return { from, to, events };
      if (count > limits.eventsMax && some?.size !== 1) return null;
      to = change.modRevision;
      this.#changesRead += 1;
      groups.eventsOf(change, store.compactRevision, (group, run) => {
        count += 1;
        if (group.synced.size === group.size) return;
        // Events beyond one message stay in memory until the client has read that message.
        bytesMax = Math.min(bytesMax, group.messageBytes);
        bytes += run instanceof DeleteRun ? bytesMax : bytesOfEvent(run);
        const runs = events.get(group);
        if (runs === undefined) events.set(group, [run]);
        else runs.push(run);
      });
    }
    return { from, to: Math.max(from, store.revision), events };
  }

  /** Sends a watcher its events from the slice, and marks it synced if it has caught up. */
  #send(watcher: Watcher, slice: Slice, turn: Turn): void {
    const { now, unsynced } = this.#context;
    const { group } = watcher;
    const runs = slice.events.get(group);
    let batch = turn.batches.get(group) ?? null;
    if (batch === null && runs !== undefined) {
      batch = new Batch(runs, group.messageBytes);
      turn.batches.set(group, batch);
    }
    const unsent = batch?.after(watcher.cursor) ?? null;
    if (unsent !== null) {
      if (!watcher.hasRoom()) return;
      turn.encoded += watcher.send(unsent, now());
      turn.count += 1;
    }
    if (watcher.state === "closed") return;
    watcher.cursor = Math.max(watcher.cursor, slice.to);
    if (watcher.cursor < this.#live.appliedTo || watcher.isFull || watcher.partial !== null) return;
    unsynced.delete(watcher);
    this.#live.add(watcher);
    // Becoming synced may have sent a progress event.
    if (unsent === null) turn.count += 1;
  }
}

/** Whether this watcher's next events were already encoded for another watcher in this turn. */
function isEncoded({ group, cursor }: Watcher, { batches }: Turn): boolean {
  const batch = batches.get(group);
  return batch !== undefined && cursor < batch.first;
}
