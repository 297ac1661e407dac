/**
 * Scheduled backups for `--backup-to`. Each node lists the target to find when the last backup was
 * made, and uses its rank to decide whether to make the next. The schedule has no other state, so
 * it survives the loss of a node, and a leader change causes no duplicate backup.
 */
import { Readable } from "node:stream";
import { AssertionError } from "../lib/assert.ts";
import { nodeClock } from "../lib/node-clock.ts";
import type { Jobs } from "../lib/node-jobs.ts";
import type { NodeId } from "../core/raft/types.ts";
import type { Backup, Backups } from "../service/backups.ts";
import { internalCall } from "../net/request/call.ts";
import type { Log } from "../lib/log.ts";
import { obsoleteFiles } from "./archive-pruning.ts";
import { Archiver, type ArchiveSource } from "./archiver.ts";
import { type BackupTarget, backupName, backupsOf, reasonOf, type StoredBackup } from "./target.ts";

/** The longest interval between two listings of the target. */
const POLL_INTERVAL_MS = 60_000;
/** The delay before a failed backup is retried. */
const RETRY_MS = 5 * 60_000;
/** The timeout for the read barrier. It need not outlast an election, as a failure is retried. */
const BEGIN_TIMEOUT_MS = 30_000;
/** How often a backup in progress is checked. */
const CHECK_MS = 1_000;
/** A backup fails if the target accepts no data for this long. */
const STALL_MS = 2 * 60_000;

/** What the schedule needs from its node. */
export interface BackupSource extends ArchiveSource {
  readonly backups: Pick<Backups, "begin" | "last" | "archive">;
}

export interface BackupSettings {
  /** The interval between full backups. */
  readonly backupMs: number;
  /** The interval between parts of the log archive, or 0 for no archive. */
  readonly partMs: number;
  /** How many full backups to keep. */
  readonly keep: number;
  /** The memory for entries that are not archived yet. */
  readonly queueBytesMax: number;
  /** Tests use a smaller limit. */
  readonly replayBytes?: number;
}

interface Options {
  readonly settings: BackupSettings;
  readonly log: Log;
  readonly jobs: Jobs;
}

export function startBackups(source: BackupSource, target: BackupTarget, options: Options): void {
  new BackupSchedule(source, target, options).start();
}

/**
 * This node's position in the order in which running voters attempt the next backup. The leader is
 * last, because it is the busiest. Returns null if this node should make no backups.
 */
export function backupPriorityOf(
  self: NodeId,
  leader: NodeId | null,
  running: readonly NodeId[],
): number | null {
  if (leader === null || !running.includes(self)) return null;
  const followers = running.filter((id) => id !== leader).toSorted();
  return self === leader ? followers.length : followers.indexOf(self);
}

class BackupSchedule {
  readonly #source: BackupSource;
  readonly #options: Options;
  readonly #target: BackupTarget;
  readonly #everyMs: number;
  readonly #startedAt = nodeClock.now();
  /** Monotonic time, because the wall clock may be set back. */
  #retryAt = 0;
  readonly #archiver: Archiver | null;
  /** The backoff between the extra backups that the archive asks for. */
  #extra = { delayMs: 0, notBefore: 0 };

  constructor(source: BackupSource, target: BackupTarget, options: Options) {
    this.#source = source;
    this.#options = options;
    this.#target = target;
    this.#everyMs = options.settings.backupMs;
    const { partMs: everyMs, ...limits } = options.settings;
    this.#archiver =
      everyMs > 0 ? new Archiver(source, target, { ...options, ...limits, everyMs }) : null;
  }

  start(): void {
    const intervalMs = Math.min(POLL_INTERVAL_MS, this.#everyMs / 2);
    const job = this.#options.jobs.every("the backup schedule", intervalMs, () => this.#poll());
    if (this.#archiver === null) return;
    this.#source.backups.archive = this.#archiver;
    this.#archiver.start(() => {
      if (this.#extraReason !== null) job.run();
    });
  }

  /** Why the archive needs a backup before the next regular one, or null. */
  get #extraReason(): string | null {
    if (nodeClock.now() < this.#extra.notBefore) return null;
    return this.#archiver?.backupReason ?? null;
  }

  async #poll(): Promise<void> {
    if (nodeClock.now() < this.#retryAt && this.#extraReason === null) return;
    try {
      await this.#makeIfDue();
    } catch (error) {
      if (error instanceof AssertionError) throw error;
      if (!this.#options.jobs.signal.aborted) this.#fail(error);
    }
  }

  #fail(error: unknown): void {
    const waitMs = Math.min(RETRY_MS, this.#everyMs);
    this.#retryAt = nodeClock.now() + waitMs;
    const why = reasonOf(error);
    const next = `retrying in ${Math.ceil(waitMs / 1_000)} s`;
    this.#options.log.warn(`backup to ${this.#target.text} failed: ${why}; ${next}`);
  }

  async #makeIfDue(): Promise<void> {
    // A backup with a provisional id would never be pruned, and `quorate restore` would find
    // backups of two clusters.
    const cluster = this.#source.clusterId();
    if (cluster === null) return;
    const before = await this.#listBackups(cluster);
    const last = before.at(-1);
    const archiver = await this.#withArchive((each) => each.refresh(cluster, before));
    const rank = this.#source.rank();
    if (rank === null || archiver?.isWaitingForPeers === true) return;
    // Each rank waits one more interval, so a node takes over only if the lower ranks fail.
    const dueMs = this.#everyMs * (rank + 1);
    const sinceMs =
      last === undefined ? nodeClock.now() - this.#startedAt + this.#everyMs : Date.now() - last.at;
    const isRegular = sinceMs >= dueMs && nodeClock.now() >= this.#retryAt;
    const reason = this.#extraReason;
    // Names have whole seconds, and a backup must not replace the previous one.
    if (!isRegular && (reason === null || sinceMs < 1_000)) return;
    const { settings, log } = this.#options;
    if (!isRegular) log.info(`making a full backup, because ${reason}`);
    const doubledMs = Math.max(2 * this.#extra.delayMs, settings.partMs);
    const delayMs = reason === null ? 0 : Math.min(doubledMs, RETRY_MS);
    this.#extra = { delayMs, notBefore: nodeClock.now() + delayMs };
    await this.#make(cluster, rank, archiver);
    const stored = await this.#listBackups(cluster);
    const made = stored.at(-1);
    log.info(`backup to ${this.#target.text}: ${made?.name} has ${made?.bytes} bytes`);
    await this.#prune(cluster, stored);
  }

  async #prune(cluster: string, stored: readonly StoredBackup[]): Promise<void> {
    const { keep: backupKeep } = this.#options.settings;
    // Extra backups must not shorten the period that can be restored.
    const periodMs = this.#archiver === null ? 0 : backupKeep * this.#everyMs;
    const isOld = ({ at }: StoredBackup) => at <= (stored.at(-1)?.at ?? 0) - periodMs;
    for (const { name } of stored.slice(0, -backupKeep).filter(isOld)) await this.#remove(name);
    await this.#withArchive(async (archiver) => {
      const kept = await backupsOf(this.#target, cluster);
      await archiver.refresh(cluster, kept);
      for (const path of await obsoleteFiles(this.#target, cluster, kept)) {
        this.#options.jobs.signal.throwIfAborted();
        await this.#target.remove(path);
      }
    });
  }

  async #remove(name: string): Promise<void> {
    try {
      await this.#target.remove(name);
    } catch (error) {
      const file = `${this.#target.text}/${name}`;
      this.#options.log.warn(`cannot remove the old backup ${file}: ${reasonOf(error)}`);
    }
  }

  /**
   * Runs `work` on the archiver, and returns the archiver. Returns null if there is none or `work`
   * fails, because an archive failure must not stop a full backup.
   */
  async #withArchive(work: (archiver: Archiver) => Promise<void>): Promise<Archiver | null> {
    try {
      if (this.#archiver !== null) await work(this.#archiver);
      return this.#archiver;
    } catch (error) {
      const { jobs, log } = this.#options;
      if (error instanceof AssertionError || jobs.signal.aborted) throw error;
      log.warn(`cannot maintain the log archive in ${this.#target.text}: ${reasonOf(error)}`);
      return null;
    }
  }

  /** The backups that count for the schedule, the oldest first. */
  async #listBackups(cluster: string): Promise<readonly StoredBackup[]> {
    const all = await backupsOf(this.#target, cluster);
    // Ignore backups dated in the future by a wrong clock: they would suppress new backups.
    const stored = all.filter(({ at }) => at < Date.now() + this.#everyMs);
    const last = stored.at(-1);
    const to = this.#target.text;
    this.#source.backups.last = last === undefined ? null : { at: last.at, bytes: last.bytes, to };
    return stored;
  }

  /** Makes a backup. Resolves when it is complete, and rejects if it has failed. */
  async #make(cluster: string, rank: number, archiver: Archiver | null): Promise<void> {
    const at = 1_000 * Math.floor(Date.now() / 1_000);
    const read = { consistency: "linearizable", maxStaleMs: null, minRevision: null } as const;
    const backup = await this.#source.backups.begin({ ...internalCall(BEGIN_TIMEOUT_MS), ...read });
    const controller = new AbortController();
    let takenAt = performance.now();
    async function* pieces(): AsyncGenerator<Uint8Array> {
      for await (const piece of backup.pieces()) {
        takenAt = performance.now();
        yield piece;
      }
    }
    const timer = setInterval(() => {
      const isReplaced = (this.#source.rank() ?? rank) > rank;
      const why = isReplaced
        ? "another node has taken over the backup"
        : slowTargetReason(backup, takenAt, this.#options.settings.queueBytesMax);
      if (why !== null) controller.abort(new Error(why));
    }, CHECK_MS);
    try {
      const { position, revision } = backup;
      if (archiver !== null && position !== undefined) {
        await this.#withArchive(() => archiver.label(cluster, { ...position, revision, at }));
      }
      const signal = AbortSignal.any([controller.signal, this.#options.jobs.signal]);
      const source = Readable.from(pieces(), { objectMode: false });
      await this.#target.write(backupName(cluster, at), source, signal);
    } finally {
      clearInterval(timer);
      backup.release();
    }
  }
}

/** Returns the reason to abort a backup whose target is too slow, or null if it keeps up. */
function slowTargetReason(backup: Backup, takenAt: number, bytesMax: number): string | null {
  if (performance.now() - takenAt > STALL_MS) return "the destination has stopped accepting data";
  // A running backup keeps overwritten values in memory.
  const isLarge = backup.replacedBytes() > bytesMax;
  return isLarge ? "the upload is too slow for the current write rate" : null;
}
