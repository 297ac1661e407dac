/** All watches of a node. They are served from its own store, as it applies commands. */
import type { KvStore, StoreChange } from "../kv/store.ts";
import type { Clock } from "../lib/clock.ts";
import { Meter } from "../lib/recent-counts.ts";
import { Shares } from "../lib/shares.ts";
import { CatchUp } from "./catch-up.ts";
import { Groups } from "./groups.ts";
import { GuardedSink } from "./guarded-sink.ts";
import { type WatchLimits, watchLimits } from "./limits.ts";
import { Live } from "./live.ts";
import type { Selection } from "./selection.ts";
import { type Sink, Watcher, type WatchFailure } from "./watcher.ts";

export interface WatchHubDeps {
  readonly store: KvStore;
  readonly clock: Clock;
  /** Whether this node knows a leader. */
  hasLeader(): boolean;
  readonly limits?: Partial<WatchLimits> | undefined;
}

export interface WatchOptions {
  /** The address of the client. A single one cannot have all watches of a node. */
  readonly client?: string;
  readonly selection: Selection;
  /** Sends the changes after this revision, which can be in the future. */
  readonly since: number;
  readonly sink: Sink;
  /** About how many bytes are sent to the sink at once. Left out: `sliceBytes` of WatchLimits. */
  readonly messageBytes?: number;
  /** After so long without an event, a progress event is sent. Left out: as in WatchLimits. */
  readonly progressMs?: number;
  /** Whether the watch ends when this node may be cut off. Left out: it does. */
  readonly needsLeader?: boolean;
  /** As in Watcher. Left out: it always may. */
  readonly isPermitted?: () => boolean;
  /** As in Watcher. Left out: never. */
  readonly endsAt?: number;
}

/** COMPACTED: the changes after `since` are compacted. CLOSED: the node is shutting down. */
export type WatchRefusal = "COMPACTED" | "TOO_MANY" | "CLOSED";

/** A watch, for its sink. */
export interface Watch {
  /** The sink takes more again. */
  drained(): void;
  /** Sends a progress event soon after all events up to now are sent. */
  requestProgress(): void;
  /** The client is gone. */
  close(): void;
}

/**
 * Every watcher gets each selected change once, in order, revision by revision and without a gap,
 * or the watch fails. There are no queues: a slow watcher reads the store's history when its client
 * takes more.
 */
export class WatchHub {
  /** The events that were sent, one for each watch that got it. */
  readonly eventsSent = new Meter();
  readonly #deps: WatchHubDeps;
  readonly #limits: WatchLimits;
  readonly #groups = new Groups();
  readonly #watchers = new Set<Watcher>();
  readonly #unsynced = new Set<Watcher>();
  readonly #shares: Shares;
  readonly #live: Live;
  readonly #catchUp: CatchUp;
  readonly #stopListening: () => void;
  /** When a leader was last known; null: there were no watchers to look for one. */
  #ledAt: number | null = null;
  #roundAt = Number.NEGATIVE_INFINITY;
  /** Users have changed since the rights of the watchers were checked. */
  #mustCheckRights = false;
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
    this.#shares = new Shares(limits.watchersMax);
    this.#live = new Live(context);
    this.#catchUp = new CatchUp(context, this.#live);
    this.#stopListening = store.listen((change) => this.#guarded(() => this.#onChange(change)));
  }

  /** The number of open watches. */
  get count(): number {
    return this.#watchers.size;
  }

  /** How many of them have not been sent all events. */
  get slowCount(): number {
    return (
      this.#watchers.size - [...this.#watchers].filter(({ state }) => state === "synced").length
    );
  }

  /** Why a watch from `since` on would be refused now; null: it would not. */
  refusal(since: number, client = ""): WatchRefusal | null {
    if (this.#isClosed) return "CLOSED";
    if (this.#isCompacted(since)) return "COMPACTED";
    return this.#shares.hasRoom(client) ? null : "TOO_MANY";
  }

  /** Starts a watch. The sink is not called before the next turn of the event loop. */
  open(options: WatchOptions): Watch | WatchRefusal {
    const { selection, since, sink, client = "" } = options;
    const { progressMs = this.#limits.progressMs, needsLeader = true } = options;
    const { isPermitted = () => true, endsAt = Number.POSITIVE_INFINITY } = options;
    const { messageBytes = this.#limits.sliceBytes } = options;
    const refusal = this.refusal(since, client);
    if (refusal !== null) return refusal;
    this.#shares.take(client);
    const group = this.#groups.enter(selection, messageBytes);
    const watcher: Watcher = new Watcher(
      {
        group,
        eventsSent: this.eventsSent,
        sink: new GuardedSink(sink, this.#deps.store.guard, () => this.#close(watcher)),
        cursor: since,
        client,
        progressMs,
        needsLeader,
        isPermitted,
        endsAt,
      },
      this.#deps.clock.now(),
    );
    this.#watchers.add(watcher);
    this.#resume(watcher);
    this.#tickLater();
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

  #resume(watcher: Watcher): void {
    if (watcher.state === "unsynced") this.#unsynced.add(watcher);
    this.#schedule();
  }

  /** After an exception in the hub, events may be missing: all clients must watch again. */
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
    else this.#mustCheckRights = true;
    this.#schedule();
  }

  /** Runs before any event is sent, and only once for many changes of users. */
  #endForbidden(): void {
    this.#mustCheckRights = false;
    for (const watcher of this.#watchers) {
      if (!watcher.isPermitted()) this.#fail(watcher, "PERMISSION_DENIED");
    }
  }

  #onRestored(): void {
    const { appliedTo } = this.#live;
    this.#live.reset();
    if (this.#deps.store.revision >= appliedTo) return;
    // The watchers got changes that do not exist in this state.
    for (const watcher of this.#watchers) this.#fail(watcher, "REVISION_COMPACTED");
  }

  /** Runs a turn when there is work: at once for unsynced watchers, else when a round is due. */
  #schedule(): void {
    const isUrgent = this.#catchUp.hasWork || this.#mustCheckRights;
    if (this.#isScheduled || !(isUrgent || this.#live.hasWork)) return;
    this.#isScheduled = true;
    const waitMs = isUrgent ? 0 : this.#roundDueMs();
    if (waitMs <= 0) this.#deps.clock.defer(() => this.#guarded(() => this.#turn()));
    else this.#deps.clock.after(waitMs, () => this.#guarded(() => this.#turn()));
  }

  #turn(): void {
    this.#isScheduled = false;
    if (this.#mustCheckRights) this.#endForbidden();
    if (this.#live.hasWork && this.#roundDueMs() <= 0) {
      this.#live.step();
      // An unfinished round continues in the next turn.
      if (!this.#live.isSending) this.#roundAt = this.#deps.clock.now();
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
    const { roundMs, messageMs, roundMsMax } = this.#limits;
    const pauseMs = Math.max(roundMs, Math.min(this.#live.messages * messageMs, roundMsMax));
    return this.#roundAt + pauseMs - this.#deps.clock.now();
  }

  /** Without watchers, no timer runs. */
  #tickLater(): void {
    if (this.#watchers.size === 0) this.#ledAt = null;
    if (this.#isTicking || this.#watchers.size === 0) return;
    this.#isTicking = true;
    this.#deps.clock.after(this.#limits.tickMs, () => {
      this.#isTicking = false;
      this.#guarded(() => this.#tick());
      this.#tickLater();
    });
  }

  /** Does what is due by time, for a bounded number of watchers. */
  #tick(): void {
    const now = this.#deps.clock.now();
    if (this.#deps.hasLeader()) this.#ledAt = now;
    else this.#ledAt ??= now;
    const isCutOff = now - this.#ledAt >= this.#limits.leaderlessMs;
    let count = 0;
    for (const watcher of this.#watchers) {
      if (count === this.#limits.writesPerTurn) return;
      const isOver = isCutOff && watcher.needsLeader;
      if (isOver) this.#fail(watcher, "NO_LEADER");
      if (isOver || this.#check(watcher, now)) count += 1;
    }
  }

  /** Returns whether the watcher was sent something. */
  #check(watcher: Watcher, now: number): boolean {
    const { keepAliveMs, stallMs } = this.#limits;
    const { fullSince } = watcher;
    if (this.#deps.store.clusterTime >= watcher.endsAt) {
      this.#fail(watcher, "PERMISSION_DENIED");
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
    this.#shares.give(watcher.client);
    watcher.state = "closed";
    watcher.partial = null;
    this.#unsynced.delete(watcher);
    watcher.group.synced.delete(watcher);
    this.#groups.leave(watcher.group);
  }
}
