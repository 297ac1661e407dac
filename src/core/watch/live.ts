/** Serves synced watchers, which receive changes in batches as the store applies them. */
import { assert } from "../../lib/assert.ts";
import type { KvStore } from "../kv/store.ts";
import { batchesOf, type Batch } from "./batch.ts";
import type { GroupIndex } from "./groups.ts";
import type { WatchLimits } from "./limits.ts";
import type { WatcherGroup, Watcher } from "./watcher.ts";

/** The state shared by the code for synced and unsynced watchers. */
export interface WatchContext {
  readonly store: KvStore;
  readonly groups: GroupIndex;
  readonly limits: WatchLimits;
  /** The unsynced watchers that can accept data. Full ones are removed lazily. */
  readonly unsynced: Set<Watcher>;
  readonly now: () => number;
}

/**
 * Each group holds its pending events, so that a compaction cannot remove them before they are
 * sent. If there are too many for one round, the watchers read them from the history instead.
 */
export class LiveDelivery {
  /** The number of messages in the last round. */
  messages = 0;
  readonly #context: WatchContext;
  /** Changes up to this revision are pending or sent. */
  #appliedTo: number;
  /** Changes up to this revision were sent to all synced watchers. */
  #sentTo: number;
  /** The groups that have pending events. */
  #changed = new Set<WatcherGroup>();
  #pendingCount = 0;
  /** The round that is being sent, and its last revision. */
  #round: { readonly steps: Iterator<void>; readonly to: number } | null = null;

  constructor(context: WatchContext) {
    this.#context = context;
    this.#appliedTo = context.store.revision;
    this.#sentTo = this.#appliedTo;
  }

  /** A watcher can be added once it has received all events up to this revision. */
  get appliedTo(): number {
    return this.#appliedTo;
  }

  get hasWork(): boolean {
    return this.isSending || this.#changed.size > 0;
  }

  /** Whether a round is in progress. */
  get isSending(): boolean {
    return this.#round !== null;
  }

  /** Whether events of this revision may be pending, or part of the round in progress. */
  isUnsent(revision: number): boolean {
    return this.hasWork && revision > this.#sentTo;
  }

  /** Collects the events of newly applied changes. */
  onApplied(): void {
    const { store, groups, limits } = this.#context;
    const changes = groups.isEmpty ? [] : store.changesFrom(this.#appliedTo + 1);
    for (const change of changes) {
      if (this.#pendingCount > limits.eventsMax) return this.reset();
      groups.eventsOf(change, store.compactRevision, (group, events) => {
        if (group.synced.size === 0) return;
        group.pending.push(events);
        this.#pendingCount += 1;
        this.#changed.add(group);
      });
    }
    this.#appliedTo = store.revision;
    if (!this.hasWork) this.#sentTo = this.#appliedTo;
  }

  add(watcher: Watcher): void {
    assert(
      watcher.cursor >= this.#appliedTo,
      "cannot add a lagging watcher to the synced watchers",
    );
    watcher.state = "synced";
    watcher.group.synced.add(watcher);
    if (watcher.progressFrom !== null) this.sendProgress(watcher);
  }

  /**
   * Returns false, and sends nothing, if the watch starts at a future revision or has not yet
   * received all events that must precede the progress event.
   */
  sendProgress(watcher: Watcher): boolean {
    // During a round, some watchers are ahead of others.
    const revision = Math.max(watcher.cursor, this.#sentTo);
    if (revision > this.#appliedTo || revision < (watcher.progressFrom ?? 0)) return false;
    watcher.sendProgress(revision, this.#context.now());
    return true;
  }

  /** Sends events to a bounded number of watchers, and encodes a bounded number of bytes. */
  step(): void {
    this.#round ??= this.#begin();
    if (this.#round.steps.next().done !== true) return;
    this.#sentTo = this.#round.to;
    this.#round = null;
    if (!this.hasWork) this.#sentTo = this.#appliedTo;
  }

  /** Drops the pending events, so all watchers must read the history. */
  reset(): void {
    const { store, groups } = this.#context;
    this.#round = null;
    for (const group of groups.all()) {
      group.pending = [];
      for (const watcher of group.synced) this.#remove(watcher);
    }
    this.#changed = new Set();
    this.#pendingCount = 0;
    this.#appliedTo = store.revision;
    this.#sentTo = this.#appliedTo;
  }

  #begin(): { steps: Iterator<void>; to: number } {
    const changed = this.#changed;
    this.#changed = new Set();
    this.#pendingCount = 0;
    this.messages = 0;
    return { steps: this.#sendAll(changed), to: this.#appliedTo };
  }

  *#sendAll(changed: ReadonlySet<WatcherGroup>): Generator<void> {
    const { limits } = this.#context;
    // Take all pending events before the first step, because changes can be applied between steps.
    const pending = [...changed].map((group) => {
      const batches = batchesOf(group.pending, group.messageBytes);
      group.pending = [];
      return { group, batches };
    });
    let count = 0;
    let encoded = 0;
    for (const { group, batches } of pending) {
      // Release each batch once it is sent, because a whole encoded round may not fit in memory.
      for (let batch = batches.shift(); batch !== undefined; batch = batches.shift()) {
        for (const watcher of group.synced) {
          encoded += this.#send(watcher, batch);
          count += 1;
          this.messages += 1;
          if (count < limits.writesPerTurn && encoded < limits.sliceBytes) continue;
          yield;
          count = 0;
          encoded = 0;
        }
      }
    }
  }

  /** Returns how many bytes were encoded. */
  #send(watcher: Watcher, batch: Batch): number {
    const unsent = batch.after(watcher.cursor);
    if (unsent === null) return 0;
    const encoded = watcher.hasRoom() ? watcher.send(unsent, this.#context.now()) : 0;
    if (watcher.cursor < batch.last || watcher.partial !== null) this.#remove(watcher);
    return encoded;
  }

  /** Makes a watcher unsynced. */
  #remove(watcher: Watcher): void {
    if (watcher.state === "closed") return;
    watcher.group.synced.delete(watcher);
    watcher.state = "unsynced";
    watcher.cursor = Math.max(watcher.cursor, this.#sentTo);
    this.#context.unsynced.add(watcher);
  }
}
