/**
 * Decides what a node does next for `--backup-to`. Every node runs these rules on its own listing
 * of the location, and its rank decides how long it waits for the others. No lock is needed:
 * committed entries are equal on all nodes, so two writers only produce files that overlap. See
 * docs/DESIGN-NOTES.md#the-log-archive.
 *
 * With `--backup-recipient`, nodes cannot decrypt the files, so they use only names and sizes. They
 * order files by the log positions in the names, because dates can come from wrong clocks.
 */
import type { NodeId } from "../../core/raft/types.ts";
import type { Point } from "../layout/archive-format.ts";
import type { Survey } from "../layout/archive-survey.ts";

const MIB = 1024 * 1024;
/** The longest interval between two surveys of the location. */
const SURVEY_MS = 60_000;
/** Once the queue holds this many bytes, a part is written without waiting for the interval. */
const PART_BYTES = 16 * MIB;
/** The size of a part while the speed of the link is unknown. */
const FIRST_PART_BYTES = MIB;
/** On a fast link, parts grow until each takes this many intervals, to save round trips. */
export const PART_INTERVALS = 2;
/** A full backup is due after this much log, or twice its own size, to keep replays short. */
const REPLAY_BYTES = 512 * MIB;
/** How many ticks a node waits for each node ranked before it to begin a backup, and to end it. */
const PATIENCE_TICKS = { begin: 3, end: 30 };
/** In a backlog, a backup shares the link with the parts of up to two generations. */
const BACKLOG_SLOWDOWN = 3;

/** The same wait during a stop. Members often stop together, and one backup serves them all. */
const STOP_PATIENCE_MS = 1_000;

/** In a burst, the wait for each earlier node's next part, as a share of the usual interval. */
const BURST_PATIENCE_SHARE = 1 / 10;

/** Writes that have waited for this many intervals may get a full backup ahead of the backlog. */
const BACKLOG_INTERVALS = 3;
/** Each such backup needs this many times its size in log, which limits its share of the link. */
const LOG_PER_BACKUP = 4;

export interface BackupSettings {
  /** The interval between full backups. */
  readonly backupMs: number;
  /** The interval between parts of the log archive, or 0 for no archive. */
  readonly partMs: number;
  /** How many full backups to keep. */
  readonly keep: number;
  /** The memory for entries that are not archived yet. Older ones are read from the disk. */
  readonly queueBytesMax: number;
  /** The ids of clusters whose backups are no reason to warn of a fork. */
  readonly ignored?: readonly string[];
  /** Tests use smaller limits. */
  readonly replayBytes?: number;
  readonly surveyMs?: number;
}

/** The reasons for a full backup. */
export const NEEDS = {
  gap: "the log archive has a gap",
  damage: "a file is missing or truncated",
  first: "the log archive needs one to begin with",
  recipients: "the newest one is not encrypted to the current --backup-recipient",
  divergence: "a member whose state has diverged may have written the newest files",
  stop: "the log archive may not catch up before this node stops",
  backlog: "the log archive is far behind",
  regular: "it is due",
  size: "the log archive has grown large",
} as const;

export type Need = keyof typeof NEEDS;

/** Everything that a node knows when it decides. Durations are from its monotonic clock. */
export interface Situation {
  readonly settings: BackupSettings;
  readonly survey: Survey;
  readonly end: Point | null;
  /** Whether this node lacks the entry at `end`, so that it cannot continue the archive. */
  readonly hasGap: boolean;
  /** Whether no running member has the entries after `end`. */
  readonly isGapFinal: boolean;
  /** For how long no other node has been seen to continue the archive. */
  readonly peersIdleMs: number;
  /** The applied entries that are not archived yet. */
  readonly queue: {
    readonly ageMs: number;
    readonly bytes: number;
    readonly lastIndex: number;
    readonly encodedBytes: number;
  };
  /** The estimated size of a full backup. */
  readonly stateBytes: number;
  /** See `View.offsetAtBase`. */
  readonly offsetAtBase: number;
  /** For how long this node has been uploading a part; null if it is not. */
  readonly appendingMs: number | null;
  /** Whether its previous upload of a part has failed. */
  readonly hasAppendFailed: boolean;
  /** Whether this node must leave all uploads to the members that encrypt. It has no rank then. */
  readonly lacksRecipients: boolean;
  /** See `backupRankOf`. */
  readonly rank: number | null;
  readonly voters: number;
  /** The age of the newest backup; null if there is none. */
  readonly backupAgeMs: number | null;
  /** Whether a member has diverged, and no backup was begun since. */
  readonly hasDivergence: boolean;
  /** The upload or prune that this node is running. */
  readonly task: "backUp" | "prune" | null;
  readonly isPruneDue: boolean;
  /** Whether this node's last backup is too recent for another attempt. */
  readonly isBackingOff: boolean;
  /** Whether the node is shutting down. */
  readonly isStopping: boolean;
  /** Whether it has begun and completed a backup during the shutdown. */
  readonly hasFinalBackup: boolean;
}

export type Step =
  | { readonly kind: "append"; readonly after: Point }
  | { readonly kind: "backUp"; readonly need: Need }
  | { readonly kind: "prune" }
  | { readonly kind: "wait" };

/** `neededMs` is how long `needOf` has had its present result. */
export function nextStep(situation: Situation, neededMs: number): Step {
  const { task, rank, end, isStopping, isBackingOff, isPruneDue } = situation;
  if (situation.lacksRecipients) return { kind: "wait" };
  if (task === null) {
    if (isPruneDue && !isStopping) return { kind: "prune" };
    const need = needOf(situation);
    const mayBackUp = need !== null && rank !== null && !isBackingOff;
    if (mayBackUp && neededMs >= patienceMs(situation, need)) return { kind: "backUp", need };
  }
  const isDue = isStopping || (situation.appendingMs === null && isTurnToAppend(situation));
  return end !== null && mayAppend(situation) && isDue
    ? { kind: "append", after: end }
    : { kind: "wait" };
}

/** Why the cluster needs a full backup, or null. The most urgent reason comes first. */
export function needOf(situation: Situation): Need | null {
  const { settings, survey, end, backupAgeMs } = situation;
  const { base } = survey;
  const hasArchive = settings.partMs > 0;
  if (hasArchive && situation.hasGap) return "gap";
  if (survey.damage !== null) return "damage";
  if (hasArchive && !hasBase(situation)) return "first";
  if (situation.hasDivergence) return "divergence";
  // While members have different recipients, the one that archives decides. Otherwise they would
  // replace each other's backups forever.
  if (survey.hasOtherRecipients && (situation.rank === 0 || isTurnToAppend(situation)))
    return "recipients";
  const isFarBehind = situation.queue.bytes > Math.max(settings.queueBytesMax, base?.bytes ?? 0);
  if (isFarBehind && situation.isStopping && !situation.hasFinalBackup) return "stop";
  if (backupAgeMs === null || backupAgeMs >= settings.backupMs) return "regular";
  const logBytes = (end?.offset ?? 0) - (base?.label?.offset ?? 0);
  const bytesMax = Math.max(settings.replayBytes ?? REPLAY_BYTES, 2 * (base?.bytes ?? 0));
  if (!hasArchive) return null;
  if (logBytes > bytesMax) return "size";
  return !situation.isStopping && isBackupFaster(situation) ? "backlog" : null;
}

/** Whether a full backup would protect the newest writes much sooner than the archive. */
function isBackupFaster(situation: Situation): boolean {
  const { settings, survey, end, queue, backupAgeMs, appendingMs } = situation;
  const { base } = survey;
  if (base === null || end === null || base.index >= queue.lastIndex) return false;
  // A location that refuses parts would refuse the backup, whose backoff would outlast the fault.
  if (situation.hasAppendFailed && (appendingMs ?? 0) < settings.partMs) return false;
  const waitedMs = Math.min(queue.ageMs, backupAgeMs ?? 0);
  if (waitedMs < BACKLOG_INTERVALS * settings.partMs) return false;
  if (queue.bytes <= partBytesOf(settings)) return false;
  if (queue.encodedBytes <= LOG_PER_BACKUP * situation.stateBytes) return false;
  // After one such backup, it is the backlog's turn.
  const archivedBytes = end.offset - situation.offsetAtBase;
  return base.index <= end.index || archivedBytes > LOG_PER_BACKUP * base.bytes;
}

/** Whether the newest generation has a backup, without which its entries cannot be restored. */
export function hasBase({ survey, end }: Pick<Situation, "survey" | "end">): boolean {
  return end !== null && survey.base?.label?.generation === end.generation;
}

/** Whether the last writes may need the backup to be restored. A stopping node makes no other. */
export function isUrgent(need: Need): boolean {
  return need !== "regular" && need !== "size";
}

/** How long this node leaves a backup to the others. */
export function patienceMs(situation: Situation, need: Need): number {
  const { settings, survey, rank, voters, isStopping } = situation;
  if (isStopping)
    return isUrgent(need) ? (rank ?? voters) * STOP_PATIENCE_MS : Number.POSITIVE_INFINITY;
  const tickMs = tickMsOf(settings);
  const slowdown = situation.queue.bytes > partBytesOf(settings) ? BACKLOG_SLOWDOWN : 1;
  const endMs = need === "regular" ? settings.backupMs : slowdown * PATIENCE_TICKS.end * tickMs;
  const eachMs = survey.isBackupPending ? endMs : PATIENCE_TICKS.begin * tickMs;
  // Another node may still have the entries of a gap. Each of them gets its turn to append first.
  const gapMs = need === "gap" && !situation.isGapFinal ? (voters + 1) * settings.partMs : 0;
  return gapMs + (rank ?? voters) * eachMs;
}

function mayAppend({ survey, hasGap, queue, task }: Situation): boolean {
  // Parts for other recipients than the base's would need both secret keys in a restore.
  return queue.bytes > 0 && !hasGap && (!survey.hasOtherRecipients || task === "backUp");
}

function isTurnToAppend({ settings, queue, rank, voters, peersIdleMs }: Situation): boolean {
  const { partMs, queueBytesMax } = settings;
  if (rank === 0)
    return queue.ageMs >= partMs - tickMsOf(settings) || queue.bytes >= partBytesOf(settings);
  // Without a leader, the last entries matter most, so any node may write them.
  const waitMs = (rank ?? voters) * partMs;
  if (queue.ageMs > waitMs + partMs) return true;
  return queue.bytes > queueBytesMax / 2 && peersIdleMs > waitMs * BURST_PATIENCE_SHARE;
}

export function partBytesOf({ queueBytesMax }: BackupSettings): number {
  return Math.min(PART_BYTES, queueBytesMax / 4);
}

export function firstPartBytesOf(settings: BackupSettings): number {
  return Math.min(FIRST_PART_BYTES, partBytesOf(settings));
}

/** The interval at which a node checks that the latest state can be restored. */
export function surveyMsOf({ backupMs, surveyMs = SURVEY_MS }: BackupSettings): number {
  return Math.min(surveyMs, backupMs / 2);
}

/** The interval at which a node decides. */
export function tickMsOf(settings: BackupSettings): number {
  return Math.min(settings.partMs || SURVEY_MS, surveyMsOf(settings));
}

/**
 * This node's position in the order in which running voters attempt the next backup. The leader is
 * last, because it is the busiest. Returns null if this node should make no backups.
 */
export function backupRankOf(
  self: NodeId,
  leader: NodeId | null,
  running: readonly NodeId[],
): number | null {
  if (leader === null || !running.includes(self)) return null;
  const followers = running.filter((id) => id !== leader).toSorted();
  return self === leader ? followers.length : followers.indexOf(self);
}
