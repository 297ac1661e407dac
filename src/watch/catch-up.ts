/** Unsynced watchers: they get events from the store's history, a slice at a time. */
import { Batch, bytesOfEvent } from "./batch.ts";
import { DeleteRun, type EventRun } from "./delete-run.ts";
import { Groups } from "./groups.ts";
import type { Live, WatchContext } from "./live.ts";
import type { Group, PartialBatch, Watcher } from "./watcher.ts";

/** The first changes are read in small slices, as code that is not optimised yet is slow. */
const WARM_UP = { changes: 4_000, sliceChanges: 250 };

/** Up to so many watchers skip the changes of other keys. More share the cost of the scan. */
const SKIPPING_MAX = 32;

/** If a revision has too many events, it is read for so many groups at a time, or for fewer. */
const NARROW_GROUPS_MAX = 64;

/** A part of the history. */
interface Slice {
  /** It has the changes after `from`, up to and including `to`. */
  readonly from: number;
  readonly to: number;
  readonly events: ReadonlyMap<Group, readonly EventRun[]>;
}

/** The work of one turn of the event loop. */
interface Turn {
  /** The batches that were sent. Watchers of a group share them. */
  readonly batches: Map<Group, Batch>;
  /** How many watchers were sent something. */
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
  readonly #live: Live;
  /** The revision that the scan has reached. */
  #position = 0;
  #isTurnOfPartials = false;
  #changesRead = 0;
  /** For how many groups the next slice is read; null: for all. */
  #groupsMax: number | null = null;

  constructor(context: WatchContext, live: Live) {
    this.#context = context;
    this.#live = live;
  }

  get hasWork(): boolean {
    return this.#context.unsynced.size > 0;
  }

  /** Partial batches and the history take turns. No watcher may be full, or need compacted data. */
  step(): void {
    // A partial batch keeps its events in memory, so some groups finish before the next ones begin.
    this.#isTurnOfPartials = !this.#isTurnOfPartials || this.#groupsMax !== null;
    if (!this.#isTurnOfPartials || !this.#sendPartials()) this.#sendSlice();
  }

  /** Sends one fragment to all watchers that need this one next. Returns false if none does. */
  #sendPartials(): boolean {
    const { unsynced, limits, now } = this.#context;
    let next: PartialBatch | null = null;
    let count = 0;
    for (const watcher of unsynced) {
      const { partial } = watcher;
      next ??= partial;
      if (partial === null || partial.batch !== next?.batch || partial.from !== next.from) continue;
      if (!watcher.hasRoom()) continue;
      // The other watchers come first in the next turn.
      unsynced.delete(watcher);
      unsynced.add(watcher);
      watcher.sendPartial(partial, now());
      count += 1;
      if (count === limits.writesPerTurn) break;
    }
    return next !== null;
  }

  /** Moves watchers that are far behind to their next event. */
  #skipOtherKeys(): void {
    const { unsynced, store, limits } = this.#context;
    if (unsynced.size > SKIPPING_MAX) return;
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
    const some = this.#someGroupsAt(from);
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
      // Watchers whose events are encoded get them now, and the others in the next turn.
      const isCheap = turn.encoded < limits.sliceBytes || isEncoded(watcher, turn);
      const isRead = some?.has(watcher.group) ?? true;
      if (isRead && turn.count < limits.writesPerTurn && isCheap) this.#send(watcher, slice, turn);
      else isSentToAll = false;
    }
    if (isSentToAll) this.#position = slice.to;
    if (some !== null && [...unsynced].every(({ cursor }) => cursor !== from))
      this.#groupsMax = null;
  }

  /** The groups for which the history after this revision is read now; null: all. */
  #someGroupsAt(revision: number): ReadonlySet<Group> | null {
    if (this.#groupsMax === null) return null;
    const some = new Set<Group>();
    for (const { cursor, partial, group } of this.#context.unsynced) {
      if (partial === null && cursor === revision && some.add(group).size === this.#groupsMax)
        break;
    }
    return some;
  }

  /** The next cursor of a watcher in the direction of the scan, or else the oldest; null: none. */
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

  /** Null: a revision has too many events for these groups. One group gets any number. */
  #read(from: number, some: ReadonlySet<Group> | null): Slice | null {
    const { store, limits } = this.#context;
    const groups = some === null ? this.#context.groups : Groups.of(some);
    const events = new Map<Group, EventRun[]>();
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
        // What is more than a message stays in memory until the client has read that.
        bytesMax = Math.min(bytesMax, group.messageBytes);
        bytes += run instanceof DeleteRun ? bytesMax : bytesOfEvent(run);
        const runs = events.get(group);
        if (runs === undefined) events.set(group, [run]);
        else runs.push(run);
      });
    }
    return { from, to: Math.max(from, store.revision), events };
  }

  /** Sends a watcher its events of the slice. After the newest ones, it is synced. */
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
    // It may have been sent a progress event.
    if (unsent === null) turn.count += 1;
  }
}

/** Whether another watcher got the next events of this one in the same turn. */
function isEncoded({ group, cursor }: Watcher, { batches }: Turn): boolean {
  const batch = batches.get(group);
  return batch !== undefined && cursor < batch.first;
}
