/** Takes snapshots, sends them to other nodes, receives them, and repairs the disk with them. */
import { assert, must } from "../../lib/assert.ts";
import { catchMalformed } from "../../lib/bytes.ts";
import type { Core } from "../raft/core.ts";
import { snapshotRetentionIndex } from "../raft/leader.ts";
import type { Input, SnapshotTransfer } from "../raft/message.ts";
import { implausibleReason } from "../raft/plausibility.ts";
import type { Raft } from "../raft/raft.ts";
import type { Millis } from "../../lib/clock.ts";
import type { Index, NodeId, SnapshotMeta, Term } from "../raft/types.ts";
import type { Disk } from "../storage/disk.ts";
import type { Headroom } from "../storage/headroom.ts";
import type { Damage } from "../storage/scrub.ts";
import { snapshotName, verifySnapshot } from "../storage/snapshot-files.ts";
import type { SnapshotStore } from "../storage/snapshots.ts";
import type { Wal } from "../storage/wal.ts";
import { type ChunkResponse, IncomingSnapshot, type SnapshotChunk } from "./incoming-snapshot.ts";
import type { FrozenState, Restorer, StateMachine, Transport } from "./interfaces.ts";
import {
  compactionIndex,
  isSnapshotDue,
  LogGrowth,
  REST_MS,
  type SnapshotThresholds,
} from "./snapshot-policy.ts";

export interface SnapshotLimits extends SnapshotThresholds {
  /**
   * A state up to this size stays in use while a received snapshot is loaded alongside it. A larger
   * state is freed first, because holding both would double the memory. The node then pauses until
   * the snapshot is loaded. Unlimited if omitted.
   */
  readonly liveLoadBytesMax?: number;
}

/** A durable snapshot of this node. */
export interface SavedSnapshot {
  readonly index: Index;
  readonly bytes: number;
}

/** Events for the operator's log. */
export type SnapshotEvent =
  | { readonly type: "saved"; readonly index: Index; readonly bytes: number; readonly ms: number }
  | { readonly type: "no space"; readonly index: Index }
  | { readonly type: "sending"; readonly index: Index; readonly to: NodeId }
  | { readonly type: "sent"; readonly to: NodeId; readonly ok: boolean }
  | { readonly type: "received"; readonly index: Index; readonly from: NodeId }
  /** The state was freed, and the snapshot is loaded next. */
  | { readonly type: "loading"; readonly index: Index }
  | { readonly type: "installed"; readonly index: Index }
  | { readonly type: "damaged"; readonly file: string; readonly what: string }
  | { readonly type: "healed"; readonly file: string };

const NO_SPACE: ChunkResponse = { type: "refused", reason: "no_space" };

export interface SnapshotDeps {
  readonly id: NodeId;
  readonly disk: Disk;
  readonly store: SnapshotStore;
  readonly headroom: Pick<Headroom, "canSave" | "shouldSave">;
  readonly machine: Pick<
    StateMachine<unknown>,
    "freeze" | "restorer" | "settle" | "clear" | "heldBytes" | "operations" | "onLogCompacted"
  >;
  readonly transport: Transport;
  readonly limits: SnapshotLimits;
  readonly now: () => Millis;
  /** Calls `run` in the next iteration of the event loop. */
  readonly defer: (run: () => void) => void;
  readonly after: (ms: number, run: () => void) => void;
  readonly wal: Pick<Wal, "release" | "write" | "limitRetained">;
  readonly onEvent: (event: SnapshotEvent) => void;
  /** A peer did not accept the whole snapshot, so its file may be damaged. */
  readonly onSendFailed: (name: string) => void;
}

/** Disk damage that the next snapshot will repair. */
interface Healing {
  readonly damage: Damage;
  readonly done: () => void;
}

/** The backoff after a snapshot that did not fit on the disk. */
const DISK_FULL_BACKOFF_MS = 10_000;
const UNLIMITED = { bytes: Number.POSITIVE_INFINITY, entries: Number.POSITIVE_INFINITY };

/** A received snapshot that is durable and checked, and that Raft may install in the next turn. */
interface Prepared {
  readonly meta: SnapshotMeta;
  /** Holds the loaded state, or is null if the state must still be loaded from the file. */
  readonly restorer: Restorer | null;
}

/** The memory of a state, and the operations that have led to it. */
interface StateFigures {
  readonly bytes: number;
  readonly operations: number;
}

function figuresOf({ heldBytes, operations: counts }: SnapshotDeps["machine"]): StateFigures {
  const operations = counts ? counts.put + counts.increment + counts.delete + counts.get : 0;
  return { bytes: heldBytes, operations };
}

export class Snapshots {
  private readonly deps: SnapshotDeps;
  private enqueue: (input: Input) => void = () => {};
  private saving: { readonly abort: () => void } | null = null;
  /** No snapshot begins before this time, as the last one did not fit on the disk. */
  private pausedUntil = 0;
  private healing: Healing | null = null;
  private requests: ((saved: SavedSnapshot) => void)[] = [];
  private incoming: IncomingSnapshot | null = null;
  private incomingCount = 0;
  private prepared: Prepared[] = [];
  /** The state machine's figures at the newest snapshot. */
  private saved: StateFigures;
  private logBase: Index | null = null;
  private isStopped = false;
  private readonly growth = new LogGrowth();

  /** The state machine must hold the state of the newest snapshot. */
  constructor(deps: SnapshotDeps) {
    this.deps = deps;
    this.saved = figuresOf(deps.machine);
  }

  /**
   * Sets the function that passes inputs to the Raft core. Call it once, before any other method.
   */
  attach(enqueue: (input: Input) => void): void {
    this.enqueue = enqueue;
  }

  /** Called after every turn of the node. Begins a snapshot if one is due. */
  afterTurn(raft: Raft): void {
    this.growth.note(raft.core.log.bytes, raft.core.now);
    // Raft has installed the snapshot in this turn, or will never install it.
    this.prepared = [];
    const { base } = raft.core.log;
    if (base.index !== this.logBase) this.deps.machine.onLogCompacted?.();
    this.logBase = base.index;
    const arriving = this.incoming?.meta ?? null;
    if (arriving !== null && arriving.index <= raft.core.log.committed) this.stopReceiving();
    if (this.saving === null && !this.compactLargeLog(raft)) this.beginNext(raft);
    raft.core.isSavingSnapshot = this.saving !== null;
  }

  private beginNext(raft: Raft): void {
    const { headroom, machine, now } = this.deps;
    if (!headroom.canSave || now() < this.pausedUntil) return;
    // Runs deferred work across several turns first, because `freeze` would do it all at once.
    if (!machine.settle()) return;
    if (this.healing !== null) this.heal(raft, this.healing);
    else if (this.requests.length > 0) this.saveRequested(raft);
    else this.saveIfDue(raft);
  }

  /**
   * Requests a snapshot. Calls `done` when one is durable that includes all entries that are
   * applied now. It begins after the next turn, or when the present snapshot is complete.
   */
  request(done: (saved: SavedSnapshot) => void): void {
    this.requests.push(done);
  }

  /**
   * Repairs a damaged file from the intact state and log in memory. Takes a snapshot and, if the
   * log was damaged, starts a new log after it. Calls `done` when the damaged file is obsolete.
   * Only one call may be in progress.
   */
  healFromMemory(damage: Damage, done: () => void): void {
    assert(this.healing === null, "a repair is already in progress");
    this.deps.onEvent({ type: "damaged", file: damage.name, what: damage.what });
    this.healing = { damage, done };
  }

  private saveRequested(raft: Raft): void {
    const { store } = this.deps;
    // Requests that arrive while the snapshot is written need a newer one.
    const count = this.requests.length;
    const respond = () => {
      const { meta, bytes } = must(store.newest, "no snapshot was saved");
      for (const done of this.requests.splice(0, count)) done({ index: meta.index, bytes });
    };
    const meta = raft.snapshotMeta();
    if (meta !== null) this.save(raft, meta, respond);
    else if (store.newest !== null) respond();
  }

  /** Drops the entries before the newest snapshot if the log uses much memory. */
  private compactLargeLog({ core }: Raft): boolean {
    const { log, snapshot } = core;
    const isLarge = log.bytes >= this.deps.limits.logBytes || core.isLogHalfFull;
    if (snapshot === null || !isLarge) return false;
    if (snapshot.index <= log.base.index || snapshot.index > log.durable) return false;
    if (this.isRetainedForFollower(core)) return false;
    const compactTo = snapshot.index;
    this.enqueue({ type: "snapshotSaved", meta: snapshot, compactTo, isUrgent: true });
    return true;
  }

  /**
   * Whether the log is retained for a follower that is catching up after a snapshot, and would
   * otherwise need another one. Retention ends when the log is half full, or has many entries and
   * half the snapshot's size. Until then a new snapshot could not shorten the log.
   */
  private isRetainedForFollower(core: Core): boolean {
    const { log, snapshot, role } = core;
    if (snapshot === null || role.kind !== "leader" || core.isLogHalfFull) return false;
    const { limits, store } = this.deps;
    const isLong = log.lastIndex - log.base.index >= limits.entries;
    if (isLong && log.bytes >= (store.newest?.bytes ?? 0) / 2) return false;
    return snapshotRetentionIndex(core, role) < snapshot.index;
  }

  private saveIfDue(raft: Raft): void {
    const { log, snapshot } = raft.core;
    // The log can be compacted only up to its last durable entry. Wait until that allows it.
    if (snapshot !== null && log.durable < snapshot.index) return;
    if (!this.deps.headroom.shouldSave && !this.isDue(raft)) return;
    const meta = raft.snapshotMeta();
    if (meta !== null) this.save(raft, meta, () => {});
  }

  private isDue({ core }: Raft): boolean {
    const { log, snapshot } = core;
    const { limits, store, machine } = this.deps;
    const isDue = isSnapshotDue(limits, {
      logBytes: log.bytes,
      unappliedBytes: log.unappliedBytes,
      isLogHalfFull: core.isLogHalfFull,
      entries: log.applied - (snapshot?.index ?? 0),
      operations: figuresOf(machine).operations - this.saved.operations,
      snapshotBytes: store.newest?.bytes ?? 0,
      stateBytes: machine.heldBytes,
      savedStateBytes: this.saved.bytes,
      // A snapshot that only shortens restarts is not attempted again on a full disk.
      quietMs: this.pausedUntil > 0 ? 0 : this.growth.quietMs(core.now),
      isBurst: this.growth.isBurst(core.now),
    });
    return isDue && !this.isRetainedForFollower(core);
  }

  /** Streams the newest snapshot to a peer. Then the core gets the input `snapshotSent`. */
  sendTo({ peer, transfer }: SnapshotTransfer, term: Term): void {
    const { store, transport, onEvent } = this.deps;
    const file = store.newest;
    const ended = (ok: boolean) => this.enqueue({ type: "snapshotSent", peer, transfer, ok });
    if (file === null) return ended(false);
    const unpin = store.pin(file.name);
    onEvent({ type: "sending", index: file.meta.index, to: peer });
    transport.sendSnapshot(peer, { name: file.name, bytes: file.bytes, term }, (ok) => {
      unpin();
      if (!ok) this.deps.onSendFailed(file.name);
      onEvent({ type: "sent", to: peer, ok });
      ended(ok);
    });
  }

  /**
   * Handles a chunk of a peer's snapshot. Calls `respond` once, with the next offset or a refusal.
   */
  receive(chunk: SnapshotChunk, core: Core, respond: (respond: ChunkResponse) => void): void {
    const { from, term } = chunk;
    const isOld = term < core.term || (term === core.term && (core.leader ?? from) !== from);
    if (isOld) return respond({ type: "refused", reason: "stale_term" });
    // A takeover would restart the transfer.
    core.commitTimer.expectProgressBy(core.now + core.electionTimer.timeoutMaxMs);
    if (this.incoming === null || !this.incoming.matchesChunk(chunk)) {
      if (this.deps.disk.space().freeOnDisk < chunk.bytes) {
        // The sender tries again, and the snapshot would replace these segments anyway.
        this.deps.wal.limitRetained(0);
        return respond(NO_SPACE);
      }
      this.beginReceiving(chunk);
    }
    const { incoming } = this;
    // Until the state is complete, the end offset would tell the sender that it is installed.
    if (incoming?.isComplete === true && incoming.isReading)
      return void incoming.waiting.push(respond);
    const isNext = incoming !== null && !incoming.isReading && chunk.offset === incoming.received;
    if (!isNext || chunk.data.length === 0) {
      return respond({ type: "want", offset: incoming?.received ?? 0 });
    }
    const data = chunk.data.slice();
    const respondToAll = (response: ChunkResponse): void => {
      for (const each of [respond, ...incoming.waiting.splice(0)]) each(response);
    };
    this.read(incoming, data, (isValid) => {
      if (!isValid && this.incoming === incoming) this.stopReceiving();
      // Another snapshot may have begun meanwhile.
      if (this.incoming === incoming) this.keep({ ...chunk, data }, core, respondToAll);
      else respondToAll({ type: "want", offset: this.incoming?.received ?? 0 });
    });
  }

  /**
   * Decodes a chunk, one slice per turn, because many small keys take long to decode. `done`
   * receives false if the chunk is damaged, or is no longer wanted.
   */
  private read(
    incoming: IncomingSnapshot,
    data: Uint8Array,
    done: (isValid: boolean) => void,
  ): void {
    if (this.isStopped) return;
    let rest = data;
    const isValid =
      this.incoming === incoming &&
      catchMalformed(() => void (rest = incoming.read(data))) === null;
    if (isValid && incoming.isReading) this.deps.defer(() => this.read(incoming, rest, done));
    else done(isValid);
  }

  /** Stores the chunk that was read, if this node still needs the snapshot. */
  private keep(chunk: SnapshotChunk, core: Core, respond: (respond: ChunkResponse) => void): void {
    const { from, term, data } = chunk;
    const incoming = must(this.incoming, "no snapshot is being received");
    const { meta } = incoming;
    const message = meta && { type: "snapshot" as const, from, to: this.deps.id, term, meta };
    if (message !== null && implausibleReason(core, message) !== null) {
      this.stopReceiving();
      return respond({ type: "refused", reason: "not_wanted" });
    }
    if (meta !== null && meta.index <= core.log.committed) {
      // This node already has these entries. Report success, because the sender would retry a
      // refusal.
      this.stopReceiving();
      return respond({ type: "want", offset: chunk.bytes });
    }
    const { isComplete, received } = incoming;
    incoming.write(data, (isWanted, isDurable) => {
      const reply = () => respond({ type: "want", offset: received });
      if (!isDurable) {
        if (this.incoming === incoming) this.stopReceiving();
        return respond(NO_SPACE);
      }
      if (isWanted && isComplete) this.adopt(incoming, chunk, reply);
      else reply();
    });
  }

  /** Replaces the state by a received snapshot, as Raft has accepted it. */
  install(meta: SnapshotMeta): void {
    const prepared = this.prepared.find((each) => each.meta === meta);
    const { restorer } = must(prepared, `snapshot ${meta.index} is not ready`);
    this.stopSaving();
    (restorer ?? this.load(meta)).commit();
    this.saved = figuresOf(this.deps.machine);
    this.deps.onEvent({ type: "installed", index: meta.index });
  }

  /**
   * Frees the state, and loads the snapshot in its place. This blocks the event loop, so that no
   * request sees a partial state. Peers see only a pause in a follower that already lags.
   */
  private load(meta: SnapshotMeta): Restorer {
    const { disk, machine, onEvent } = this.deps;
    machine.clear();
    onEvent({ type: "loading", index: meta.index });
    const restorer = machine.restorer();
    const name = snapshotName(meta);
    const onChunk = (chunk: Uint8Array) => restorer.feed(chunk);
    const problem = catchMalformed(() => {
      verifySnapshot(disk, name, { onChunk });
      while (!restorer.finishSlice());
    });
    // The old state is already freed, so the node must exit. The next start detects the damage.
    assert(problem === null, () => `${name} cannot be read: ${problem?.message}`);
    return restorer;
  }

  /** Calls `done` once the snapshot is durable, unless a received snapshot is installed first. */
  private save({ core }: Raft, meta: SnapshotMeta, done: () => void): void {
    const { store, machine, limits, now, onEvent, wal } = this.deps;
    const startedAt = now();
    const figures = figuresOf(machine);
    const compactTo = compactionIndex(core.log, meta.index, limits);
    let frozen: FrozenState | null = machine.freeze();
    const thaw = () => {
      frozen?.release();
      frozen = null;
    };
    const source = { meta, chunks: frozen.chunks(), now, pace: this.pacer(core) };
    const writer = store.save(source, (file) => {
      const isWanted = this.saving === saving;
      if (isWanted) this.saving = null;
      thaw();
      if (file === null) {
        this.pausedUntil = now() + DISK_FULL_BACKOFF_MS;
        return onEvent({ type: "no space", index: meta.index });
      }
      const { bytes } = file;
      this.pausedUntil = 0;
      if (isWanted) this.saved = figures;
      wal.release(store.releasable);
      onEvent({ type: "saved", index: meta.index, bytes, ms: now() - startedAt });
      this.enqueue({ type: "snapshotSaved", meta, compactTo, isUrgent: false });
      if (isWanted) done();
    });
    const saving = {
      abort: () => {
        writer.abort();
        thaw();
      },
    };
    this.saving = saving;
  }

  /** Abandons a snapshot at its next pause, because the disk may be closed afterwards. */
  stop(): void {
    this.isStopped = true;
  }

  /** Lets a snapshot yield to clients, unless someone waits for it or space is running out. */
  private pacer(core: Core): (writtenBytes: number, next: () => void) => void {
    const { headroom, machine, now, after } = this.deps;
    const stateBytes = machine.heldBytes;
    const fromBytes = this.growth.totalBytes;
    return (writtenBytes, next) => {
      const isUrgent = this.healing !== null || this.requests.length > 0 || headroom.shouldSave;
      const roomBytes = core.logBytesMax - core.log.bytes;
      const snapshot = { fromBytes, writtenBytes, stateBytes, roomBytes };
      if (!isUrgent && this.growth.shouldRest(snapshot, now()))
        after(REST_MS, () => this.isStopped || next());
      else next();
    };
  }

  /**
   * Repairs the damage with a new snapshot. If no entry has been applied yet, no snapshot is
   * possible, and the next turn tries again.
   */
  private heal(raft: Raft, { damage, done }: Healing): void {
    const { store, wal, onEvent } = this.deps;
    const { core } = raft;
    const meta = raft.snapshotMeta() ?? core.snapshot;
    if (meta === null) return;
    const healed = () => {
      onEvent({ type: "healed", file: damage.name });
      done();
    };
    this.save(raft, meta, () => {
      this.healing = null;
      if (damage.of === "snapshot") {
        if (damage.name !== snapshotName(meta)) store.discard(damage.name);
        return healed();
      }
      // These entries are already in the log on disk, and are only written again.
      const entries = core.log.batchFrom((meta.index + 1) as Index, UNLIMITED);
      wal.write({ number: 0, hardState: null, reset: meta, entries }, healed);
    });
  }

  private stopSaving(): void {
    this.saving?.abort();
    this.saving = null;
  }

  private beginReceiving(chunk: SnapshotChunk): void {
    this.stopReceiving();
    if (chunk.offset !== 0) return;
    const { disk, machine, limits } = this.deps;
    this.incomingCount += 1;
    const fileName = `incoming-${this.incomingCount}`;
    const restorer = machine.restorer();
    const isLoadedLater = machine.heldBytes > (limits.liveLoadBytesMax ?? Number.POSITIVE_INFINITY);
    this.incoming = new IncomingSnapshot({ disk, fileName, first: chunk, restorer, isLoadedLater });
  }

  private stopReceiving(): void {
    this.incoming?.discard();
    this.incoming = null;
  }

  /** Gives the complete snapshot its final name, and passes it to Raft when that is durable. */
  private adopt(
    incoming: IncomingSnapshot,
    { from, term, bytes }: SnapshotChunk,
    done: () => void,
  ): void {
    const { id, store, onEvent } = this.deps;
    const meta = must(incoming.meta, "the received snapshot has no header");
    if (this.incoming === incoming) this.incoming = null;
    store.adopt(incoming.fileName, { meta, bytes }, () => {
      onEvent({ type: "received", index: meta.index, from });
      this.prepared.push({ meta, restorer: incoming.isLoadedLater ? null : incoming.restorer });
      this.enqueue({
        type: "message",
        message: { type: "snapshot", from, to: id, term, meta },
      });
      done();
    });
  }
}
