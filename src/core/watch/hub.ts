/** Serves all watches of a node from its local store, as commands are applied. */
import type { KvStore, StoreChange } from "../kv/store.ts";
import type { Clock } from "../../lib/clock.ts";
import { Pacer } from "../../lib/pacer.ts";
import { Meter } from "../../lib/sliding-window.ts";
import { FairShares } from "../../lib/fair-shares.ts";
import { CatchUp } from "./catch-up.ts";
import { GroupIndex } from "./groups.ts";
import { GuardedSink } from "./guarded-sink.ts";
import { type WatchLimits, watchLimits } from "./limits.ts";
import { LiveDelivery } from "./live.ts";
import { eventOf, type Selection } from "./selection.ts";
import { type WatchSink, Watcher, type WatchFailure } from "./watcher.ts";

export interface WatchHubDeps {
  readonly store: KvStore;
  readonly clock: Clock;
  /** Whether this node may have missed changes for too long. */
  readonly lag: { hasReached(level: "behind"): boolean };
  readonly limits?: Partial<WatchLimits> | undefined;
}

export interface WatchOptions {
  /** The client's address. One client may hold only a share of the node's watches. */
  readonly client?: string;
  readonly selection: Selection;
  /** Sends the changes after this revision, which can be in the future. */
  readonly since: number;
  readonly sink: WatchSink;
  /** The approximate size of one write to the sink. Default: `WatchLimits.sliceBytes`. */
  readonly messageBytes?: number;
  /** The idle time before a progress event is sent. Default: `WatchLimits.progressMs`. */
  readonly progressMs?: number;
  /** Whether the watch ends when the node is behind, or has no leader. Default: true. */
  readonly needsLeader?: boolean;
  /** See `Watcher.reasonToEnd`. Default: always permitted. */
  readonly reasonToEnd?: Watcher["reasonToEnd"];
  /** See `Watcher.endsAt`. Default: never. */
  readonly endsAt?: number;
}

/** Limits the search for an event, because one revision can delete millions of keys. */
const EXAMINED_CHANGES_MAX = 128;

/** COMPACTED: the changes after `since` are compacted. CLOSED: the node is shutting down. */
export type WatchRefusal = "COMPACTED" | "TOO_MANY" | "CLOSED";

/** The handle by which a sink controls its watch. */
export interface Watch {
  /** Signals that the sink can accept data again. */
  drained(): void;
  /** Requests a progress event, which follows all events up to the current revision. */
  requestProgress(): void;
  /** Ends the watch without notifying the sink. */
  close(): void;
}

/**
 * Every watcher receives each selected change exactly once, in revision order and without gaps, or
 * its watch fails. There are no per-watcher queues: a slow watcher reads from the store's history
 * once its client drains.
 */
export class WatchHub {
  /** Counts sent events, once for each watch that received them. */
  readonly eventsSent = new Meter();
  readonly #deps: WatchHubDeps;
  readonly #limits: WatchLimits;
  readonly #groups = new GroupIndex();
  readonly #watchers = new Set<Watcher>();
  readonly #unsynced = new Set<Watcher>();
  readonly #withPartial = new Set<Watcher>();
  readonly #shares: FairShares;
  readonly #live: LiveDelivery;
  readonly #catchUp: CatchUp;
  readonly #stopListening: () => void;
  readonly #pacer = new Pacer();
  /** When the last round ended. */
  #roundAt = Number.NEGATIVE_INFINITY;
  /** Whether users or roles changed since the watchers' permissions were last checked. */
  #mustCheckPermissions = false;
  #isScheduled = false;
  #isTicking = false;
  #isClosed = false;

  constructor(deps: WatchHubDeps) {
    const { store, clock } = deps;
    const limits = { ...watchLimits, ...deps.limits };
    const shared = { groups: this.#groups, unsynced: this.#unsynced };
    const context = { ...shared, store, limits, now: () => clock.now() };
    this.#deps = deps;
    this.#limits = limits;
    this.#shares = new FairShares(limits.watchersMax);
    this.#live = new LiveDelivery(context);
    this.#catchUp = new CatchUp(context, this.#live);
    this.#stopListening = store.listen(
      (change) => this.#guarded(() => this.#onChange(change)),
      (revision) => this.#isSending(revision),
    );
  }

  /** The number of open watches. */
  get count(): number {
    return this.#watchers.size;
  }

  /** The number of unsynced watchers. */
  get slowCount(): number {
    return (
      this.#watchers.size - [...this.#watchers].filter(({ state }) => state === "synced").length
    );
  }

  /** Returns why a watch from `since` would be refused now, or null if it would be accepted. */
  refusal(since: number, client = ""): WatchRefusal | null {
    if (this.#isClosed) return "CLOSED";
    if (this.#isCompacted(since)) return "COMPACTED";
    return this.#shares.hasRoom(client) ? null : "TOO_MANY";
  }

  /** Whether the current revision has an event for the selection. It may err towards true. */
  hasEventNow(selection: Selection): boolean {
    const { store } = this.#deps;
    let examined = 0;
    for (const version of store.latestChangesIn(selection)) {
      if (eventOf(selection, version, store.revision) !== null) return true;
      if (++examined > EXAMINED_CHANGES_MAX) return true;
    }
    return false;
  }

  /** Starts a watch. The sink is not called before the next turn of the event loop. */
  open(options: WatchOptions): Watch | WatchRefusal {
    const { selection, since, sink, client = "" } = options;
    const { progressMs = this.#limits.progressMs, needsLeader = true } = options;
    const { reasonToEnd = () => null, endsAt = Number.POSITIVE_INFINITY } = options;
    const { messageBytes = this.#limits.sliceBytes } = options;
    const refusal = this.refusal(since, client);
    if (refusal !== null) return refusal;
    this.#shares.take(client);
    const group = this.#groups.enter(selection, messageBytes);
    const watcher: Watcher = new Watcher(
      {
        group,
        eventsSent: this.eventsSent,
        withPartial: this.#withPartial,
        sink: new GuardedSink(sink, this.#deps.store.guard, () => this.#close(watcher)),
        cursor: since,
        client,
        progressMs,
        needsLeader,
        reasonToEnd,
        endsAt,
      },
      this.#deps.clock.now(),
    );
    this.#watchers.add(watcher);
    this.#resume(watcher);
    this.#scheduleTick();
    return {
      drained: () => {
        watcher.drained();
        this.#resume(watcher);
      },
      requestProgress: () => {
        watcher.progressFrom = this.#deps.store.revision;
        if (watcher.state === "synced" && !watcher.isFull) this.#live.sendProgress(watcher);
      },
      close: () => this.#close(watcher),
    };
  }

  /** Ends all watches, and refuses new ones. */
  close(): void {
    this.#isClosed = true;
    this.#stopListening();
    for (const watcher of this.#watchers) this.#fail(watcher, "SHUTTING_DOWN");
  }

  /** Whether any change after `revision` is compacted. */
  #isCompacted(revision: number): boolean {
    return revision + 1 < this.#deps.store.compactRevision;
  }

  /** The events of a bulk deletion are created as they are sent, so its rows must stay. */
  #isSending(revision: number): boolean {
    for (const { partial } of this.#withPartial) {
      if (partial !== null && partial.batch.first <= revision) return true;
    }
    return this.#live.isUnsent(revision);
  }

  #resume(watcher: Watcher): void {
    if (watcher.state === "unsynced") this.#unsynced.add(watcher);
    this.#schedule();
  }

  /** An exception in the hub may have lost events, so it aborts all watches. */
  #guarded(work: () => void): void {
    const isDone = this.#deps.store.guard.contained("watches", () => {
      work();
      return true;
    });
    if (isDone) return;
    this.#live.reset();
    for (const watcher of this.#watchers) {
      this.#close(watcher);
      watcher.sink.abort();
    }
  }

  #onChange(change: StoreChange): void {
    if (change === "restored") this.#onRestored();
    if (change === "applied") this.#live.onApplied();
    else this.#mustCheckPermissions = true;
    this.#schedule();
  }

  /** Ends watches that lost permission. Runs before events are sent, once for many auth changes. */
  #endForbidden(): void {
    this.#mustCheckPermissions = false;
    const ended = new Map<Watcher, WatchFailure["code"]>();
    for (const watcher of this.#watchers) {
      const code = watcher.reasonToEnd();
      if (code === null) continue;
      ended.set(watcher, code);
      // The client resumes from this progress, because its last event may be compacted.
      const mayResume = code !== "PERMISSION_DENIED" && watcher.state === "synced";
      if (mayResume && !watcher.isFull) this.#live.sendProgress(watcher);
    }
    // One failure can close a stream that other watchers share.
    for (const [watcher, code] of ended) if (watcher.state !== "closed") this.#fail(watcher, code);
  }

  #onRestored(): void {
    const { appliedTo } = this.#live;
    this.#live.reset();
    if (this.#deps.store.revision >= appliedTo) return;
    // The watchers received changes that the restored state does not contain.
    for (const watcher of this.#watchers) this.#fail(watcher, "REVISION_COMPACTED");
  }

  /**
   * Schedules a turn if there is work: at once if it is urgent, or else when the next round is due.
   */
  #schedule(): void {
    const isUrgent = this.#catchUp.hasWork || this.#mustCheckPermissions;
    if (this.#isScheduled || !(isUrgent || this.#live.hasWork)) return;
    this.#isScheduled = true;
    const waitMs = isUrgent ? 0 : this.#roundDueMs();
    if (waitMs <= 0) this.#deps.clock.defer(() => this.#guarded(() => this.#turn()));
    else this.#deps.clock.after(waitMs, () => this.#guarded(() => this.#turn()));
  }

  #turn(): void {
    this.#isScheduled = false;
    if (this.#mustCheckPermissions) this.#endForbidden();
    if (this.#live.hasWork && this.#roundDueMs() <= 0) {
      this.#live.step();
      // An unfinished round continues in the next turn.
      if (!this.#live.isSending) this.#endRound();
    }
    for (const watcher of this.#unsynced) {
      if (watcher.isFull) this.#unsynced.delete(watcher);
      else if (this.#isCompacted(watcher.cursor)) this.#fail(watcher, "REVISION_COMPACTED");
    }
    this.#catchUp.step();
    this.#schedule();
  }

  #roundDueMs(): number {
    if (this.#live.isSending) return 0;
    const { messageMs, roundMsMax } = this.#limits;
    const costMs = Math.min(this.#live.messages * messageMs, roundMsMax);
    return Math.max(this.#pacer.dueAt, this.#roundAt + costMs) - this.#deps.clock.now();
  }

  #endRound(): void {
    const { roundMs, burstMs } = this.#limits;
    this.#roundAt = this.#deps.clock.now();
    this.#pacer.note(this.#roundAt, { intervalMs: roundMs, burstMs });
  }

  /** The tick timer runs only while there are watchers. */
  #scheduleTick(): void {
    if (this.#isTicking || this.#watchers.size === 0) return;
    this.#isTicking = true;
    this.#deps.clock.after(this.#limits.tickMs, () => {
      this.#isTicking = false;
      this.#guarded(() => this.#tick());
      this.#scheduleTick();
    });
  }

  /** Handles timeouts, progress events and keep-alives, for a bounded number of watchers. */
  #tick(): void {
    const now = this.#deps.clock.now();
    const isBehind = this.#deps.lag.hasReached("behind");
    let count = 0;
    for (const watcher of this.#watchers) {
      if (count === this.#limits.writesPerTurn) return;
      const isNew = now - watcher.openedAt < this.#limits.graceMs;
      const isOver = isBehind && watcher.needsLeader && !isNew;
      if (isOver) this.#fail(watcher, "NO_LEADER");
      if (isOver || this.#check(watcher, now)) count += 1;
    }
  }

  /** Returns whether the watcher was written to or closed. */
  #check(watcher: Watcher, now: number): boolean {
    const { keepAliveMs, stallMs } = this.#limits;
    const { fullSince } = watcher;
    if (this.#deps.store.clusterTime >= watcher.endsAt) {
      this.#fail(watcher, "AUTH_OUTDATED");
      return true;
    }
    if (fullSince !== null && now - fullSince >= stallMs) {
      this.#close(watcher);
      watcher.sink.abort();
      return true;
    }
    if (watcher.state !== "synced" && this.#isCompacted(watcher.cursor)) {
      this.#fail(watcher, "REVISION_COMPACTED");
      return true;
    }
    if (fullSince !== null) return false;
    const isDue = watcher.progressFrom !== null || now - watcher.sentAt >= watcher.progressMs;
    if (watcher.state === "synced" && isDue && this.#live.sendProgress(watcher)) return true;
    if (now - watcher.keptAliveAt < keepAliveMs) return false;
    watcher.keptAliveAt = now;
    if (!watcher.sink.keepAlive()) watcher.fullSince = now;
    return true;
  }

  #fail(watcher: Watcher, code: WatchFailure["code"]): void {
    const { compactRevision: oldest, revision: current } = this.#deps.store;
    this.#close(watcher);
    watcher.sink.fail({ code, oldest, current });
  }

  #close(watcher: Watcher): void {
    if (!this.#watchers.delete(watcher)) return;
    this.#shares.release(watcher.client);
    watcher.state = "closed";
    watcher.partial = null;
    this.#withPartial.delete(watcher);
    this.#unsynced.delete(watcher);
    watcher.group.synced.delete(watcher);
    this.#groups.leave(watcher.group);
  }
}
