/** Drives one Raft core: queues its inputs, and executes its outputs. */
import { MalformedError } from "../../lib/bytes.ts";
import type { MemberChange } from "../raft/change.ts";
import type { Entry } from "../raft/entry.ts";
import type { Input, Message, Ready, ProposalRefusal } from "../raft/message.ts";
import { implausibleReason } from "../raft/plausibility.ts";
import type { RaftStatus } from "../raft/status.ts";
import type { ChangeRefusal, ChangeAccepted } from "../raft/reconfigure.ts";
import type { Handover } from "../raft/role.ts";
import type { TransferRefusal } from "../raft/transfer.ts";
import type { ClusterTime, Configuration, Index, NodeId, Position } from "../raft/types.ts";
import type { Millis } from "../../lib/clock.ts";
import type { FrozenState } from "./interfaces.ts";
import { snapshotBytes } from "../storage/snapshot-format.ts";
import { toApplyError } from "./apply-error.ts";
import { Backlog } from "./backlog.ts";
import { CommitRecorder } from "./commit-recorder.ts";
import { ForwardedReads } from "./forwarded-reads.ts";
import type { ChunkResponse, SnapshotChunk } from "./incoming-snapshot.ts";
import type { CurrentConfiguration, NodeDeps } from "./node-deps.ts";
import { ReadBatches, type ReadDone, type ReadProof } from "./read-batches.ts";
import type { SavedSnapshot } from "./snapshots.ts";
import { Ticker } from "./ticker.ts";
import { type Waiter, Waiters } from "./waiters.ts";

/** The time limit for applying entries in one turn, so that heartbeats are not delayed. */
const APPLY_MS = 10;
/**
 * New requests are batched until the previous batch is written and committed, because one large
 * batch is much cheaper than many small ones. They wait at most this long after the previous batch
 * began, so a slow disk or network adds no extra round trip.
 */
const BATCH_DELAY_MS = 5;
/**
 * The batch delay grows by this much for each entry of the previous batch after the first. A small
 * batch means light load, where waiting gains nothing.
 */
const DELAY_PER_ENTRY_MS = 1;

/**
 * The outcome of an appended entry.
 *
 * - `committed`: the entry stays in the log permanently.
 * - `lost`: another entry is committed at its index.
 * - `unknown`: this node has only a snapshot that covers its index.
 */
export type EntryStatus = "committed" | "lost" | "unknown";

/**
 * Drives one Raft core. Inputs only queue; all the work happens in `turn`, once per event-loop
 * iteration, so everything that arrived together shares one log write and one message per peer.
 */
export class RaftNode<Result> {
  readonly backlog: Backlog;
  readonly commitRecorder: CommitRecorder;
  readonly forwardedReads: ForwardedReads;
  private readonly deps: NodeDeps<Result>;
  private readonly waiters: Waiters<Result>;
  private inbox: Input[] = [];
  private requests: ((now: Millis) => void)[] = [];
  private readonly reads: ReadBatches;
  private writesInFlight = 0;
  private batchUntil = 0;
  private stopBatchTimer: (() => void) | null = null;
  private isTurnScheduled = false;
  private readonly ticker: Ticker;
  private isRetired = false;
  /** The last applied command, for error reports if its deferred work fails. */
  private lastCommand: Entry | null = null;
  private lastStatus: RaftStatus;
  private lastConfiguration: CurrentConfiguration | null = null;

  constructor(deps: NodeDeps<Result>) {
    this.deps = deps;
    this.backlog = new Backlog(deps.raft.core);
    this.commitRecorder = new CommitRecorder(deps.raft.core, deps.log);
    const bytesOf = (result: Result): number => deps.machine.resultBytes(result);
    this.waiters = new Waiters(bytesOf, deps.guard, deps.resultsBytesMax);
    this.lastStatus = deps.raft.status(deps.runtime.now());
    this.reads = new ReadBatches(deps);
    this.forwardedReads = new ForwardedReads({
      ...deps,
      enqueue: (input) => this.enqueue(input),
      wake: () => this.wake(),
      isRetired: () => this.isRetired,
    });
    this.ticker = new Ticker({ ...deps, wake: () => this.wake() });
    deps.snapshots.attach((input) => this.enqueue(input));
  }

  /**
   * Starts the ticks. Other recurring work can share their wake-ups through `onTick`. Returns a
   * function that stops them, without aborting writes in flight.
   */
  start(onTick: () => void = () => {}): () => void {
    this.ticker.start(onTick);
    return () => {
      this.ticker.stop();
      this.deps.snapshots.stop();
    };
  }

  /**
   * Takes the node out of service because its state has diverged, although its log is intact. From
   * now on it refuses requests, sends no messages and applies no entries.
   */
  retire(): void {
    const { raft, guard } = this.deps;
    guard.critical(() => {
      raft.stepDown();
      const { messages, readsLost, committed } = raft.drain();
      if (committed[0] !== undefined) raft.core.log.rewindAppliedFrom(committed[0].index);
      this.send(messages);
      this.reads.complete({ reads: [], readsLost });
      this.isRetired = true;
      this.flushAll();
      this.notifyChange();
    });
  }

  status(): RaftStatus {
    const { raft, runtime } = this.deps;
    return raft.status(runtime.now());
  }

  /** The cluster time, as in `status()` but cheaper to get. */
  clusterTime(): ClusterTime {
    return this.deps.raft.core.clusterTime();
  }

  /** Queues a peer's messages. If any is implausible, queues none and throws MalformedError. */
  receive(messages: readonly Message[]): void {
    for (const message of messages) {
      const reason = implausibleReason(this.deps.raft.core, message);
      if (reason !== null) throw new MalformedError(reason);
    }
    this.deps.guard.critical(() => {
      for (const message of messages) this.enqueue({ type: "message", message });
    });
  }

  /**
   * Handles a chunk of a peer's snapshot. Calls `respond` once, with the next offset or a refusal.
   */
  receiveSnapshot(chunk: SnapshotChunk, respond: (respond: ChunkResponse) => void): void {
    if (this.isRetired) return respond({ type: "refused", reason: "not_wanted" });
    const { snapshots, raft, guard } = this.deps;
    guard.critical(() => snapshots.receive(chunk, raft.core, this.guarded(respond)));
  }

  /** Queues an input for the Raft core's next turn. */
  enqueue(input: Input): void {
    this.inbox.push(input);
    this.wake();
  }

  /**
   * Appends all commands to the log, or none. `done` gets the position of the first one, or a
   * refusal, which guarantees that none will ever be applied. The leader has a reserve for urgent
   * commands, which renew or end leases.
   */
  submit(
    data: readonly Uint8Array[],
    done: (result: Position | ProposalRefusal) => void,
    isUrgent = false,
  ): void {
    this.queueRequest((now) => {
      this.deps.raft.core.now = now; // The callback reads the cluster time of this proposal.
      this.deps.beforeProposal?.(this.deps.raft, now);
      return this.deps.raft.propose(data, now, isUrgent);
    }, done);
  }

  /**
   * Applies all membership changes, or none. `done` gets the position of the entry that starts
   * them, or a refusal. `onConfiguration` is called when they are complete.
   */
  change(
    changes: readonly MemberChange[],
    done: (result: ChangeAccepted | ChangeRefusal) => void,
  ): void {
    this.queueRequest((now) => this.deps.raft.change(changes, now), done);
  }

  /**
   * Transfers leadership to `target` or, if null, to the voter with the longest log. The transfer
   * can still fail after `done` is called. `onChange` reports the new leader.
   */
  transfer(
    target: NodeId | null,
    done: (result: { readonly target: NodeId } | TransferRefusal) => void,
    handover?: Handover,
  ): void {
    this.queueRequest((now) => this.deps.raft.transfer(target, now, handover), done);
  }

  currentMembers(): CurrentConfiguration {
    const { configurations, log } = this.deps.raft.core;
    const { current: configuration, index, changedAt } = configurations;
    return { configuration, index, changedAt, isCommitted: index <= log.committed };
  }

  /** The newest committed configuration, and the index of its entry. */
  committedMembers(): { readonly index: Index; readonly configuration: Configuration } {
    const { configurations, log } = this.deps.raft.core;
    return configurations.at(log.committed);
  }

  /** Returns the status of an entry that any node appended, or null if its index is uncommitted. */
  entryStatus({ index, term }: Position): EntryStatus | null {
    const { log } = this.deps.raft.core;
    if (index > log.committed) return null;
    const found = log.termAt(index);
    if (found === null) return "unknown";
    return found === term ? "committed" : "lost";
  }

  /**
   * Sends the commit index to the peer as soon as `index` commits, because its clients are waiting.
   */
  awaitCommit(peer: NodeId, index: Index): void {
    this.deps.guard.critical(() => this.deps.raft.awaitCommit(peer, index));
  }

  /**
   * Calls `done` with the outcome of a command that any node appended. Returns a cancel function.
   */
  whenApplied(position: Position, done: Waiter<Result>): () => void {
    if (position.index <= this.deps.raft.core.log.applied) {
      this.waiters.resolveApplied(position, done);
      return () => {};
    }
    return this.waiters.addProposal(position, done);
  }

  /**
   * Gets a read index that covers every write acknowledged before this call (§6.4 of the thesis).
   * With the proof `lease`, a quorum is contacted only if the leader holds no valid lease.
   */
  readIndex(done: ReadDone, proof: ReadProof = "quorum"): void {
    const { reads, deps } = this;
    const isFirst = !reads.hasQueued;
    reads.add(done, proof);
    if (!reads.hasPending) return this.wake();
    // The next round starts when the one in flight is confirmed, or at `roundAt` if rounds may
    // overlap.
    const roundAt = isFirst ? deps.raft.nextReadRoundAt : null;
    if (roundAt === null) return;
    if (roundAt <= deps.runtime.now()) this.enqueue({ type: "tick" });
    else this.ticker.requestAt(roundAt);
  }

  /** Calls `done` once this node has applied up to `index`. Returns a cancel function. */
  whenReached(index: Index, done: () => void): () => void {
    if (index <= this.deps.raft.core.log.applied) {
      done();
      return () => {};
    }
    return this.waiters.addIndex(index, done);
  }

  /**
   * Captures the current state in the format of a snapshot file. Returns null if no entry was ever
   * applied.
   */
  freeze(): FrozenState | null {
    const { raft, machine } = this.deps;
    const meta = raft.snapshotMeta() ?? raft.core.snapshot;
    if (meta === null) return null;
    const state = machine.freeze();
    const chunks = () => snapshotBytes(meta, state.chunks());
    return { meta, chunks, release: () => state.release() };
  }

  /** Takes a snapshot of all entries applied so far, and calls `done` when it is durable. */
  saveSnapshot(done: (saved: SavedSnapshot) => void): void {
    this.deps.snapshots.request(this.guarded(done));
    this.wake();
  }

  private guarded<Reply>(done: (reply: Reply) => void): (reply: Reply) => void {
    return (reply) => this.deps.guard.contained("a request to the node", () => done(reply));
  }

  private queueRequest<Reply>(request: (now: Millis) => Reply, done: (reply: Reply) => void): void {
    this.requests.push((now) => this.guarded(done)(request(now)));
    if (!this.isBatching) return this.wake();
    this.stopBatchTimer ??= this.deps.runtime.after(
      this.batchUntil - this.deps.runtime.now(),
      () => {
        this.batchUntil = 0;
        this.wake();
      },
    );
  }

  private get isBatching(): boolean {
    const { raft, runtime } = this.deps;
    const { log, role } = raft.core;
    const isReplicating = role.kind === "leader" && log.committed < log.lastIndex;
    return (this.writesInFlight > 0 || isReplicating) && runtime.now() < this.batchUntil;
  }

  private wake(): void {
    if (this.isTurnScheduled) return;
    this.isTurnScheduled = true;
    this.deps.runtime.defer(() => this.deps.guard.critical(() => this.turn()));
  }

  private turn(): void {
    this.isTurnScheduled = false;
    const inputs = this.inbox;
    this.inbox = [];
    if (this.isRetired) return this.flushAll();
    const { raft, runtime } = this.deps;
    runtime.labelWork("consensus");
    const now = runtime.now();
    for (const input of inputs) raft.step(input, now);
    this.ticker.step(now);
    if (this.requests.length > 0 && !this.isBatching) this.flushRequests();
    this.reads.begin();
    this.handleReady(raft.drain());
    if (this.requests.length > 0 && !this.isBatching) this.wake();
    this.commitRecorder.afterTurn(now);
    runtime.labelWork("snapshots");
    this.deps.snapshots.afterTurn(raft);
    this.notifyConfiguration();
    this.notifyChange();
    runtime.labelWork("something else");
  }

  private flushAll(): void {
    this.flushRequests();
    this.reads.begin();
  }

  /**
   * Passes the queued requests to the Raft core, which rejects them unless this node is the leader.
   */
  private flushRequests(): void {
    const { requests } = this;
    this.requests = [];
    const now = this.deps.runtime.now();
    const { log } = this.deps.raft.core;
    const firstIndex = log.lastIndex + 1;
    this.stopBatchTimer?.();
    this.stopBatchTimer = null;
    for (const request of requests) request(now);
    const delayMs = (log.lastIndex - firstIndex) * DELAY_PER_ENTRY_MS;
    this.batchUntil = now + Math.min(delayMs, BATCH_DELAY_MS);
  }

  /**
   * The order of these steps matters:
   *
   * 1. Messages leave first, so that the followers' disks work at the same time as this one.
   * 2. The write starts before entries are applied, which can take long. Votes and
   *    acknowledgements wait for it, because they promise that it is durable.
   * 3. A snapshot is installed before the entries that follow it are applied.
   * 4. Reads complete after that, so that most find their index already applied.
   */
  private handleReady(ready: Ready): void {
    this.send(ready.messages);
    this.write(ready);
    if (ready.restore !== null) {
      this.deps.snapshots.install(ready.restore);
      this.waiters.skipped(ready.restore.index);
    }
    this.apply(ready);
    this.reads.complete(ready);
    const { term } = this.deps.raft.core;
    for (const transfer of ready.snapshotsTo) this.deps.snapshots.sendTo(transfer, term);
    if (ready.moreCommitted) this.wake();
    if (ready.tickAt !== null) this.ticker.requestAt(ready.tickAt);
  }

  private write(ready: Ready): void {
    const { write, messagesAfterPersist: promises } = ready;
    if (write === null && promises.length === 0) return;
    if (write !== null) this.writesInFlight += 1;
    const written = () => {
      this.send(promises);
      if (write === null) return;
      this.writesInFlight -= 1;
      this.enqueue({ type: "persisted", write: write.number });
    };
    const recorded = write && { ...write, commit: this.commitRecorder.current };
    this.deps.log.write(recorded, () => this.deps.guard.critical(written));
  }

  private apply(ready: Ready): void {
    this.deps.runtime.labelWork("apply");
    const { raft, runtime } = this.deps;
    const { log } = raft.core;
    const start = runtime.now();
    const isOver = () => runtime.now() - start >= APPLY_MS;
    const settle = () => {
      let isSettled = this.settle();
      while (!isSettled && !isOver()) isSettled = this.settle();
      return isSettled;
    };
    for (const entry of ready.committed) {
      if (!settle() || isOver()) {
        log.rewindAppliedFrom(entry.index);
        this.wake();
        break;
      }
      this.waiters.applied(entry, entry.kind === "command" ? this.applyCommand(entry) : null);
    }
    if (ready.committed.length > 0) this.deps.onApplied?.(runtime.now() - start);
    this.waiters.reached(log.applied);
    if (!settle()) this.wake();
  }

  private applyCommand(entry: Entry): Result {
    this.lastCommand = entry;
    try {
      return this.deps.machine.apply(entry.data, entry.time);
    } catch (error) {
      throw toApplyError(error, entry, this.deps.machine);
    }
  }

  private settle(): boolean {
    try {
      const isSettled = this.deps.machine.settle();
      if (isSettled) this.lastCommand = null;
      return isSettled;
    } catch (error) {
      throw toApplyError(error, this.lastCommand, this.deps.machine);
    }
  }

  /** Makes one call for each peer, with all messages to it. */
  private send(messages: readonly Message[]): void {
    if (messages.length === 0 || this.isRetired) return;
    const byPeer = new Map<NodeId, Message[]>();
    for (const message of messages) {
      const list = byPeer.get(message.to);
      if (list === undefined) byPeer.set(message.to, [message]);
      else list.push(message);
    }
    for (const [peer, list] of byPeer) this.deps.transport.send(peer, list);
  }

  private notifyConfiguration(): void {
    const now = this.currentMembers();
    const before = this.lastConfiguration;
    const isSame = before?.configuration === now.configuration && before.index === now.index;
    if (isSame && before.isCommitted === now.isCommitted) return;
    this.lastConfiguration = now;
    this.deps.onConfiguration(now);
  }

  private notifyChange(): void {
    const before = this.lastStatus;
    const { term, role, leader, recovering, isRolledBack } = this.deps.raft.core;
    const isSameLeadership =
      before.term === term && before.role === role.kind && before.leader === leader;
    const isSameRecovery =
      before.isRecovering === (recovering !== null) && before.isRolledBack === isRolledBack;
    if (isSameLeadership && isSameRecovery) return;
    this.lastStatus = this.status();
    this.deps.onChange(this.lastStatus, before);
  }
}
