/** The state of one watcher, its sink interface, and the groups in which watchers share events. */
import type { Meter } from "../../lib/sliding-window.ts";
import type { AccessRefusal } from "../kv/auth/users.ts";
import type { Batch, Fragment } from "./batch.ts";
import type { EventRun } from "./delete-run.ts";
import type { Selection } from "./selection.ts";

/**
 * Why a watch ended. REVISION_COMPACTED: its next changes are compacted. PERMISSION_DENIED: the
 * client may no longer read the keys. NO_LEADER: this node has no leader, or is far behind it.
 * After NO_LEADER or SHUTTING_DOWN, the client can resume from its last event, later or on another
 * node. After AUTH_REQUIRED or AUTH_OUTDATED, it must first sign in again.
 */
export interface WatchFailure {
  readonly code: "REVISION_COMPACTED" | "NO_LEADER" | "SHUTTING_DOWN" | AccessRefusal;
  /** The oldest and the newest revision that this node can serve. */
  readonly oldest: number;
  readonly current: number;
}

/**
 * The connection to a client. A boolean result says whether the sink can accept more data. After
 * `false`, nothing is sent until `Watch.drained` is called. No call follows `fail` or `abort`.
 */
export interface WatchSink {
  /** Whether there is memory for events now. Called before each fragment. */
  hasRoom(): boolean;
  /** If a fragment does not end its revision, the next call continues that revision or fails. */
  events(fragment: Fragment): boolean;
  /** Reports that all events up to `revision` were sent. */
  progress(revision: number): boolean;
  /** Sends a keep-alive, so that proxies do not close an idle connection. */
  keepAlive(): boolean;
  fail(failure: WatchFailure): void;
  /** Drops the connection, after the client has stalled or an exception was thrown. */
  abort(): void;
}

/** `unsynced`: reads events from the history. `synced`: gets them as changes are applied. */
export type WatcherState = "unsynced" | "synced" | "closed";

/** The unsent remainder of a batch, starting at event `from`. */
export interface PartialBatch {
  readonly batch: Batch;
  readonly from: number;
}

export type WatcherOptions = Pick<
  Watcher,
  | "group"
  | "eventsSent"
  | "withPartial"
  | "sink"
  | "cursor"
  | "client"
  | "progressMs"
  | "needsLeader"
  | "reasonToEnd"
  | "endsAt"
>;

export class Watcher {
  readonly group: WatcherGroup;
  /** Counts the events of all watches. */
  readonly eventsSent: Meter;
  /** All watchers that have a `partial`. */
  readonly withPartial: Set<Watcher>;
  readonly sink: WatchSink;
  readonly client: string;
  state: WatcherState = "unsynced";
  /** All events up to this revision were sent, except those in `partial`. */
  cursor: number;
  /** The remainder of the last batch, if any. It is sent before anything else. */
  partial: PartialBatch | null = null;
  /** When the sink last became full; null while it accepts data. */
  fullSince: number | null = null;
  /** Whether the watcher is paused because other clients use up the memory for unread events. */
  isPausedForMemory = false;
  /**
   * A progress event is due once all events up to this revision are sent; null if none is due. The
   * first progress event confirms the watch.
   */
  progressFrom: number | null = 0;
  /** The idle time before a progress event is sent. */
  readonly progressMs: number;
  /** Whether the watch ends when the node is behind, or has no leader. */
  readonly needsLeader: boolean;
  readonly openedAt: number;
  /** Null if the client may still read these keys. Called after users or roles change. */
  readonly reasonToEnd: () => AccessRefusal | null;
  /** The cluster time at which the client's token expires, which ends the watch. */
  readonly endsAt: number;
  /** When the last event was sent. */
  sentAt: number;
  keptAliveAt: number;

  constructor(options: WatcherOptions, now: number) {
    this.group = options.group;
    this.eventsSent = options.eventsSent;
    this.withPartial = options.withPartial;
    this.sink = options.sink;
    this.client = options.client;
    this.progressMs = options.progressMs;
    this.needsLeader = options.needsLeader;
    this.reasonToEnd = options.reasonToEnd;
    this.endsAt = options.endsAt;
    this.cursor = options.cursor;
    this.openedAt = now;
    this.sentAt = now;
    this.keptAliveAt = now;
  }

  /** Nothing may be sent until the sink has drained. */
  get isFull(): boolean {
    return this.fullSince !== null || this.isPausedForMemory;
  }

  /** Whether events may be sent now. */
  hasRoom(): boolean {
    if (!this.isFull) this.isPausedForMemory = !this.sink.hasRoom();
    return !this.isFull;
  }

  drained(): void {
    this.fullSince = null;
    this.isPausedForMemory = false;
  }

  /** Sends the first fragment of a batch, and keeps the others as `partial`. See `sendPartial`. */
  send(batch: Batch, now: number): number {
    this.cursor = batch.last;
    return this.sendPartial({ batch, from: 0 }, now);
  }

  /**
   * Sends the next fragment of a batch. Returns the number of newly encoded bytes, which dominate
   * the cost. That is 0 if the fragment was already encoded for another watcher.
   */
  sendPartial({ batch, from }: PartialBatch, now: number): number {
    const fragment = batch.fragmentFrom(from);
    const before = fragment.encodedBytes;
    const to = from + fragment.events.length;
    // Set before the call, as the sink may close the watch.
    this.partial = to < batch.length ? { batch, from: to } : null;
    if (this.partial === null) this.withPartial.delete(this);
    else this.withPartial.add(this);
    this.eventsSent.add(now, fragment.events.length);
    this.#recordWrite(this.sink.events(fragment), now);
    return fragment.encodedBytes - before;
  }

  /** Reports that all events up to `revision` were sent. */
  sendProgress(revision: number, now: number): void {
    this.progressFrom = null;
    this.#recordWrite(this.sink.progress(revision), now);
  }

  #recordWrite(takesMore: boolean, now: number): void {
    this.sentAt = now;
    if (!takesMore) this.fullSince ??= now;
  }
}

/** The watchers with the same selection and message size, which share encoded events. */
export class WatcherGroup {
  readonly selection: Selection;
  /** The approximate size of one write to a watcher. */
  readonly messageBytes: number;
  readonly synced = new Set<Watcher>();
  /** Events not yet sent to the synced watchers. */
  pending: EventRun[] = [];
  /** The number of watchers, both synced and unsynced. */
  size = 0;

  constructor(selection: Selection, messageBytes: number) {
    this.selection = selection;
    this.messageBytes = messageBytes;
  }
}
