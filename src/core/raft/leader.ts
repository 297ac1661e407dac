/**
 * The leader: replicates, commits, confirms reads, and steps down when it has lost its quorum.
 *
 * Rounds of heartbeats for reads may overlap. A round goes first to the followers that confirmed
 * the last one.
 */
import { assert, must } from "../../lib/assert.ts";
import { commitFor, sendCommit } from "./commit-notification.ts";
import type { Core } from "./core.ts";
import { type Entry, encodeRecoveryRequest } from "./entry.ts";
import { limitLease, notePromise, renewLease } from "./lease.ts";
import { membersOf } from "./membership.ts";
import type { MessageOf, SnapshotTransfer } from "./message.ts";
import { Progress } from "./progress.ts";
import { quorumReached } from "./quorum.ts";
import { hasCommittedInTerm, advanceReconfiguration } from "./reconfigure.ts";
import type { Leader } from "./role.ts";
import { onTransferTick, stepDown, advanceTransfer } from "./transfer.ts";
import type { Millis } from "../../lib/clock.ts";
import { asIndex, type Index, type NodeId } from "./types.ts";

const NO_DATA = new Uint8Array(0);
/**
 * The limit on the entries in a probe. A probe may be rejected, and is repeated in each heartbeat
 * interval, so larger ones would fill a narrow link with copies.
 */
const PROBE_BYTES_MAX = 1024;
/**
 * How many windows of bytes may be unacknowledged, if at most one of them is in transit. A follower
 * with slow syncs needs the entries for its next batch while it writes the current one.
 */
const UNACKED_WINDOWS = 4;
/** Those entries wait in the follower's memory, so they are limited to this share of a log. */
const UNACKED_LOG_SHARE = 1 / 4;

export function becomeLeader(core: Core): void {
  assert(core.termIsDurable, "cannot lead a term that is not on disk");
  core.leaderLoss = null;
  const progress = new Map<NodeId, Progress>();
  for (const id of membersOf(core.configuration)) {
    if (id !== core.id) progress.set(id, new Progress(asIndex(core.log.lastIndex + 1), core.now));
  }
  core.role = {
    kind: "leader",
    progress,
    startedAt: core.now,
    timeAtStart: core.times.after(core.log),
    heartbeatAt: core.now,
    hedgeAt: null,
    transfer: null,
    leaseFrom: core.now,
    leaseUntil: core.now,
    mayLease: core.options.leaseMs > 0,
    leaveJointBy: null,
    proposedBytes: 0,
  };
  // Entries of earlier terms are committed only together with one of this term (§5.4.2), and reads
  // have to wait for that (§6.4 of the thesis). So a leader appends an entry at once.
  core.appendNew("noop", NO_DATA);
}

/** Checks the leader's deadlines. `stalledMs` is how long the process was just paused. */
export function onLeaderTick(core: Core, leader: Leader, stalledMs: number): void {
  for (const progress of leader.progress.values()) {
    progress.heardAt = Math.min(progress.heardAt + stalledMs, core.now) as Millis;
    progress.lag.note(core.log.committed, core.now, progress.matchIndex);
  }
  // Clients could not renew their leases during the pause, so cluster time does not include it.
  leader.startedAt = Math.min(leader.startedAt + stalledMs, core.now) as Millis;
  // Heartbeats carry the time of the last tick, because a later one may still include a pause.
  core.times.note(core.term, core.clusterTime(), core.log);
  if (core.diskHangsAt(core.now)) return stepDown(core, leader);
  // Without a quorum this leader can neither commit nor read (CheckQuorum, §6.2 of the thesis).
  const silence = core.now - lastQuorumContact(core, leader, core.now);
  if (silence >= core.electionTimer.timeoutMs()) return core.becomeFollower(core.term);
  onTransferTick(core, leader);
  if (core.role !== leader) return;
  if (core.now > leader.heartbeatAt + core.options.heartbeatMs) core.missedHeartbeats += 1;
  if (core.now >= leader.heartbeatAt) sendHeartbeats(core, leader);
}

/** When this leader last heard from a quorum. The leader itself counts as `now`. */
export function lastQuorumContact(core: Core, leader: Leader, now: Millis): number {
  return quorumReached(core.configuration, (id) => {
    if (id === core.id) return now;
    const progress = leader.progress.get(id);
    // A hung disk may never deliver the snapshot, and without entries no follower can take over.
    if (progress?.mode === "snapshot" && core.writingMs(now) >= core.electionTimer.timeoutMaxMs)
      return 0;
    return progress === undefined || progress.recoveringAs !== null ? 0 : progress.heardAt;
  });
}

export function onAppended(
  core: Core,
  leader: Leader,
  m: MessageOf<"appended" | "appendedNonVoting">,
): void {
  // No follower can match past the end of the leader's log.
  if (m.matchIndex > core.log.lastIndex) return;
  const progress = noteResponse(core, leader, m.from);
  if (progress === null) return;
  if (m.type === "appendedNonVoting" && progress.recoveringAs === null)
    progress.startRecovering("");
  const advanced = m.matchIndex > progress.matchIndex;
  if (progress.mode === "snapshot") {
    // The follower has installed a snapshot from this or an earlier transfer, so appends can
    // resume.
    if (m.matchIndex < core.log.base.index) return;
    progress.probeFrom(m.matchIndex + 1);
  }
  progress.hasWaiters = m.type === "appended" && m.hasWaiters === true;
  if (m.type === "appended") progress.noteAck(m.matchIndex, core.now);
  else progress.noteMatch(m.matchIndex);
  if (advanced) progress.retryAt = nextHeartbeatAt(core);
  advanceCommit(core, leader);
}

/** Backtracks, one term at a time, to an index where both logs may agree (§5.3). */
export function onAppendRejected(core: Core, leader: Leader, m: MessageOf<"appendRejected">): void {
  const progress = noteResponse(core, leader, m.from);
  if (progress === null || progress.mode === "snapshot") return;
  const isProbe = progress.mode === "probe";
  if (isProbe && m.prevIndex !== progress.nextIndex - 1) return;
  if (m.prevIndex <= progress.matchIndex) {
    // This response is late: the follower has accepted a later append since.
    if (!isProbe) return;
    // The follower lost entries that it had acknowledged: its data directory was rolled back.
    progress.reset();
  }
  const agree = core.log.lastWithTermAtMost(m.hint, m.hintTerm);
  progress.probeFrom(Math.min(m.prevIndex, agree.index + 1));
}

export function onHeartbeatResponse(
  core: Core,
  leader: Leader,
  m: MessageOf<"heartbeatResponse">,
): void {
  // No follower can confirm a round that was never sent.
  if (m.readSeq > core.reads.seq) return;
  const progress = noteResponse(core, leader, m.from);
  if (progress === null) return;
  notePromise(core, progress, m);
  progress.readAcked = Math.max(progress.readAcked, m.readSeq);
  if (m.receivedIndex !== undefined) {
    progress.noteReceived(m.receivedIndex);
    progress.isCongested = progress.transitMs(core.now) >= core.congestionMs;
  }
  // Recovery is complete, but the response that reported it was lost. A probe triggers another.
  if (progress.recoveringAs !== null && progress.mode === "replicate")
    progress.probeFrom(progress.nextIndex);
}

/** Appends the request of a recovering node. Its earlier acknowledgements do not count any more. */
export function onRecoveryRequest(
  core: Core,
  leader: Leader,
  m: MessageOf<"recoveryRequest">,
): void {
  const progress = noteResponse(core, leader, m.from);
  if (progress === null) return;
  if (progress.recoveringAs !== m.incarnation) progress.startRecovering(m.incarnation);
  // Append a second request only if the follower is past the first and is still recovering. That
  // means the first entry reached it inside a snapshot, where it is not visible.
  const { recoveryIndex } = progress;
  if (recoveryIndex !== null && recoveryIndex > progress.matchIndex) return;
  const data = encodeRecoveryRequest({ id: m.from, incarnation: m.incarnation });
  progress.recoveryIndex = core.appendNew("recovery", data).index;
}

export function onUnreachable(leader: Leader, peer: NodeId): void {
  const progress = leader.progress.get(peer);
  if (progress?.mode === "replicate") progress.probeFrom(progress.matchIndex + 1);
}

/** Contacts a peer that is reachable again, without waiting for the next heartbeat. */
export function onReachable(core: Core, leader: Leader, peer: NodeId): void {
  const progress = leader.progress.get(peer);
  if (progress === undefined) return;
  progress.stopWaiting();
  sendHeartbeat(core, peer, progress);
}

export function onSnapshotSent(core: Core, leader: Leader, result: SnapshotResult): void {
  const progress = leader.progress.get(result.peer);
  if (progress?.mode !== "snapshot" || progress.transfer !== result.transfer) return;
  const after = result.ok ? progress.snapshotIndex + 1 : 0;
  progress.probeFrom(Math.min(after, core.log.lastIndex + 1));
  // After a failure, retry only once the peer has responded again.
  if (!result.ok) pauseUntilResponse(core, progress);
}

/**
 * The index after which entries must be retained for followers that have received or are receiving
 * a snapshot. Otherwise a slow follower would need snapshot after snapshot.
 */
export function snapshotRetentionIndex(core: Core, leader: Leader): Index {
  let index = core.log.lastIndex;
  for (const { transfer, heardAt, matchIndex, mode, snapshotIndex } of leader.progress.values()) {
    if (transfer === 0 || core.now - heardAt >= core.options.electionMs) continue;
    const has = mode === "snapshot" ? Math.max(matchIndex, snapshotIndex) : matchIndex;
    index = asIndex(Math.min(index, has));
  }
  return index;
}

interface SnapshotResult extends SnapshotTransfer {
  readonly ok: boolean;
}

/** Advances commits, reads, membership changes, transfers and replication before a drain. */
export function advanceLeader(core: Core, leader: Leader): void {
  advanceCommit(core, leader);
  confirmReads(core, leader);
  advanceReconfiguration(core, leader);
  if (core.role !== leader) return;
  limitLease(core, leader);
  if (core.reads.hasWaiting && hasCommittedInTerm(core)) startReads(core, leader);
  advanceTransfer(core, leader);
  for (const [peer, progress] of leader.progress) replicate(core, peer, progress);
  if (leader.hedgeAt === null) return;
  if (core.now >= leader.hedgeAt) broadcastHeartbeat(core, leader);
  else core.requestTick(leader.hedgeAt);
}

/** Confirms waiting reads by the lease or in one round. Later reads wait for the next round. */
function startReads(core: Core, leader: Leader): void {
  const { reads, log } = core;
  if (core.now < leader.leaseUntil) core.confirmedReads.push(...reads.takeLeased(log.committed));
  const roundAt = reads.hasWaiting ? reads.nextRoundAt(core.options.readOverlapMs) : null;
  if (roundAt === null) return;
  if (core.now < roundAt) return core.requestTick(roundAt);
  reads.startRound(core.now, log.committed);
  if (!sendToFastFollowers(core, leader)) broadcastHeartbeat(core, leader);
  confirmReads(core, leader);
}

/**
 * Sends the read round only to the fastest followers, which halves the messages per read with three
 * nodes. This is as safe as delaying the other heartbeats. Returns false if nothing was sent and
 * the caller must broadcast.
 */
function sendToFastFollowers(core: Core, leader: Leader): boolean {
  const { readHedgeMs } = core.options;
  if (readHedgeMs === undefined || core.now >= leader.heartbeatAt) return false;
  let hasFast = false;
  for (const { isFast } of leader.progress.values()) hasFast ||= isFast;
  if (!hasFast) return false;
  for (const [peer, progress] of leader.progress) {
    // Slow followers are skipped, unless they lack the commit index that their reads may wait for.
    if (!progress.isFast && commitFor(core, progress) <= progress.commitSent) continue;
    sendHeartbeat(core, peer, progress);
  }
  leader.hedgeAt ??= (core.now + readHedgeMs) as Millis;
  return true;
}

/** Sends missing entries to the follower, within its window. */
function replicate(core: Core, peer: NodeId, progress: Progress): void {
  if (progress.mode === "snapshot") return;
  const overdue = isOverdue(core, progress);
  if (overdue && progress.mode === "probe") progress.stopWaiting();
  let sent = false;
  const { window } = core.options;
  const unackedBytesMax = Math.min(
    UNACKED_WINDOWS * window.bytes,
    UNACKED_LOG_SHARE * core.logBytesMax,
  );
  // A slow disk fills the window with small messages. Extra ones let the follower apply entries
  // without waiting for that disk: one in each heartbeat interval, and those that its clients need.
  const isExtra = (): boolean =>
    (overdue && !sent) || progress.isUrgent(window, core.log.committed);
  while (progress.mayAppend(window, isExtra(), unackedBytesMax)) {
    const pending = progress.nextIndex <= core.log.lastIndex;
    if (!pending && progress.mode === "replicate") break;
    if (!sendAppend(core, peer, progress)) return;
    sent = true;
  }
  if (sent) return;
  if (overdue) sendEmptyAppend(core, peer, progress);
  else sendCommit(core, peer, progress);
}

/** Whether an append is probably lost: the follower has since responded, but not to the append. */
function isOverdue(core: Core, progress: Progress): boolean {
  if (!progress.hasUnacked || core.now < progress.retryAt) return false;
  return progress.heardAt + core.options.heartbeatMs > progress.retryAt;
}

/**
 * Sends the next batch of entries. Returns false if they have been compacted away, so that the
 * follower needs a snapshot.
 */
function sendAppend(core: Core, peer: NodeId, progress: Progress): boolean {
  const { log } = core;
  const prevIndex = asIndex(progress.nextIndex - 1);
  const prevTerm = log.termAt(prevIndex);
  if (prevTerm === null) {
    startSnapshot(core, peer, progress);
    return false;
  }
  const entries = nextBatch(core, progress);
  core.send(peer, { type: "append", prevIndex, prevTerm, entries, commit: log.committed });
  const last = asIndex(prevIndex + entries.length);
  const bytes = entries.reduce((sum, entry) => sum + entry.bytes.length, 0);
  if (!progress.hasUnacked || isOverdue(core, progress)) progress.retryAt = nextHeartbeatAt(core);
  progress.sent(last, bytes, core.now);
  progress.noteCommitSent(asIndex(Math.min(log.committed, last)), core.now);
  return true;
}

function nextBatch({ log, options }: Core, { mode, nextIndex }: Progress): readonly Entry[] {
  const { appendEntriesMax: entries, appendBytesMax: bytes } = options;
  if (mode !== "probe") return log.batchFrom(nextIndex, { entries, bytes });
  const batch = log.batchFrom(nextIndex, { entries, bytes: Math.min(bytes, PROBE_BYTES_MAX) });
  // A batch includes its first entry, however large that is.
  return batch.filter((entry) => entry.bytes.length <= PROBE_BYTES_MAX);
}

/** Sends an empty append. The follower rejects it if an earlier append was lost. */
function sendEmptyAppend(core: Core, peer: NodeId, progress: Progress): void {
  const prevIndex = asIndex(progress.nextIndex - 1);
  const prevTerm = core.log.termAt(prevIndex);
  if (prevTerm === null) return startSnapshot(core, peer, progress);
  progress.retryAt = nextHeartbeatAt(core);
  const commit = core.log.committed;
  core.send(peer, { type: "append", prevIndex, prevTerm, entries: [], commit });
}

function startSnapshot(core: Core, peer: NodeId, progress: Progress): void {
  // A peer that is down cannot take a snapshot.
  const silent = core.now - progress.heardAt >= core.options.electionMs;
  if (silent) return pauseUntilResponse(core, progress);
  const { index } = must(core.snapshot, "the log was compacted without a snapshot");
  core.transfers += 1;
  progress.startSnapshot(core.transfers, index);
  core.snapshotsTo.push({ peer, transfer: core.transfers });
}

function sendHeartbeats(core: Core, leader: Leader): void {
  // Heartbeat responses renew the lease, because a follower that responds does not vote for
  // its `electionMs`.
  if (leader.mayLease) core.reads.startRound(core.now, null);
  broadcastHeartbeat(core, leader);
}

/** A heartbeat carries the commit index only as far as the follower's log is known to match. */
function broadcastHeartbeat(core: Core, leader: Leader): void {
  leader.heartbeatAt = (core.now + core.options.heartbeatMs) as Millis;
  leader.hedgeAt = null;
  for (const [peer, progress] of leader.progress) sendHeartbeat(core, peer, progress);
}

function sendHeartbeat(core: Core, peer: NodeId, progress: Progress): void {
  const commit = commitFor(core, progress);
  const time = core.times.of(core.term);
  core.send(peer, { type: "heartbeat", commit, readSeq: core.reads.seq, time });
}

/** Commits the highest entry that is durable on a quorum, if it is of this term (§5.3, §5.4.2). */
function advanceCommit(core: Core, leader: Leader): void {
  const { log } = core;
  const index = quorumReached(core.configuration, (id) =>
    id === core.id ? log.durable : (leader.progress.get(id)?.ackedIndex ?? 0),
  );
  if (index > log.committed && log.termAt(index) === core.term) log.commitTo(asIndex(index));
}

function confirmReads(core: Core, leader: Leader): void {
  const { reads } = core;
  if (!reads.hasRound) return;
  const confirmed = quorumReached(core.configuration, (id) =>
    id === core.id ? reads.seq : (leader.progress.get(id)?.readAcked ?? 0),
  );
  const { reads: served, sentAt } = reads.confirm(confirmed);
  core.confirmedReads.push(...served);
  if (served.length > 0) {
    if (!reads.hasReadsInFlight) leader.hedgeAt = null;
    for (const progress of leader.progress.values())
      progress.isFast = progress.readAcked >= confirmed;
  }
  if (sentAt !== null) renewLease(core, leader, sentAt);
}

/** Records a response in this term. Returns null if the sender is not a member. */
function noteResponse(core: Core, leader: Leader, from: NodeId): Progress | null {
  const progress = leader.progress.get(from);
  if (progress === undefined) return null;
  progress.heardAt = core.now;
  return progress;
}

/** Pauses appends to the follower until it responds again. */
function pauseUntilResponse(core: Core, progress: Progress): void {
  progress.probeFrom(progress.nextIndex);
  progress.retryAt = nextHeartbeatAt(core);
  progress.sent(asIndex(progress.nextIndex - 1), 0, core.now);
}

function nextHeartbeatAt(core: Core): Millis {
  return (core.now + core.options.heartbeatMs) as Millis;
}
