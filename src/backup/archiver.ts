/**
 * Archives committed log entries for `--backup-log-every`. Every node queues what it applies, and
 * lists the target to find where the archive ends. As for full backups, its rank decides how long
 * it waits for another node to continue. No lock is needed: committed entries are equal on all
 * nodes, so two writers only produce parts that overlap.
 */
import { Readable } from "node:stream";
import { AssertionError } from "../lib/assert.ts";
import { nodeClock } from "../lib/node-clock.ts";
import type { KvStore } from "../core/kv/store.ts";
import type { RaftNode } from "../core/driver/node.ts";
import type { Jobs } from "../lib/node-jobs.ts";
import type { Log } from "../lib/log.ts";
import { asIndex } from "../core/raft/types.ts";
import {
  archiveFolder,
  type EntryId,
  encodePart,
  fingerprintOf,
  type Label,
  labelName,
  parseListing,
  partName,
  type Point,
  sortKeyOf,
} from "./archive-format.ts";
import { ArchiveQueue, type LogSource } from "./archive-queue.ts";
import { type BackupTarget, backupsOf, reasonOf, type StoredBackup } from "./target.ts";

const MIB = 1024 * 1024;
/** Once the queue holds this many bytes, a part is written without waiting for the interval. */
const PART_BYTES = 16 * MIB;
/** A full backup is due after this much log, or twice its own size, to keep replays short. */
const REPLAY_BYTES = 512 * MIB;
/** How many intervals a node waits for the node ranked before it to make a full backup. */
const BACKUP_INTERVALS = 30;

/** What the archiver needs from its node. */
export interface ArchiveSource {
  readonly core: LogSource;
  readonly node: Pick<RaftNode<unknown>, "whenReached">;
  readonly store: Pick<KvStore, "digest" | "bumpRevision">;
  /** This node's position in the order in which nodes make backups. See `backupPriorityOf`. */
  rank(): number | null;
  /** The number of voters. */
  voters(): number;
  /** The cluster id, or null until the cluster's first command has set it. */
  clusterId(): string | null;
}

export interface ArchiveOptions {
  readonly everyMs: number;
  readonly queueBytesMax: number;
  readonly replayBytes?: number;
  readonly log: Log;
  readonly jobs: Jobs;
}

export class Archiver {
  readonly #source: ArchiveSource;
  readonly #target: BackupTarget;
  readonly #options: ArchiveOptions;
  readonly #queue: ArchiveQueue;
  /** The end of the newest generation; null if there is none. */
  #end: Point | null = null;
  /** The labels of that generation. */
  #labels: readonly Label[] = [];
  #backups: readonly StoredBackup[] = [];
  /**
   * Since when the newest generation has lacked a full backup, without which its entries cannot be
   * restored. Null if it has one.
   */
  #uselessSince: number | null = null;
  /** The reason why a full backup is needed, and the time since which no node has made one. */
  #need: { readonly reason: string; readonly state: string; readonly since: number } | null = null;
  #isFailing = false;

  constructor(source: ArchiveSource, target: BackupTarget, options: ArchiveOptions) {
    this.#source = source;
    this.#target = target;
    this.#options = options;
    this.#queue = new ArchiveQueue(options.queueBytesMax);
  }

  /** `onBackupNeeded` is called in each interval in which `backupReason` is not null. */
  start(onBackupNeeded: () => void): void {
    const { everyMs, jobs, queueBytesMax } = this.#options;
    const job = jobs.every("the log archive", everyMs, async () => {
      await this.#step();
      if (!this.#isFailing && this.backupReason !== null) onBackupNeeded();
    });
    const stepBytes = Math.min(PART_BYTES, queueBytesMax / 4);
    const queue = this.#queue;
    let bytesAtStep = 0;
    const collect = (): void => {
      if (jobs.signal.aborted) return;
      queue.collect(this.#source.core);
      this.#source.node.whenReached(asIndex(queue.lastIndex + 1), collect);
      bytesAtStep = Math.min(bytesAtStep, queue.bytes);
      if (queue.bytes < bytesAtStep + stepBytes) return;
      bytesAtStep = queue.bytes;
      nodeClock.defer(job.run);
    };
    collect();
  }

  /** The age of the oldest applied entry that this node does not know to be restorable. */
  get lagMs(): number {
    const uselessMs = this.#uselessSince === null ? 0 : nodeClock.now() - this.#uselessSince;
    return Math.max(this.#queue.ageMs, uselessMs);
  }

  /** Why this node should make a full backup now, or null. */
  get backupReason(): string | null {
    const rank = this.#source.rank();
    if (this.#need === null || rank === null || this.isWaitingForPeers) return null;
    if (this.#need.reason !== this.#findNeed()) return null;
    const waitMs = rank * BACKUP_INTERVALS * this.#options.everyMs;
    return nodeClock.now() - this.#need.since < waitMs ? null : this.#need.reason;
  }

  /** Whether this node cannot continue the archive, but another one still may. */
  get isWaitingForPeers(): boolean {
    if (this.#need === null || !this.#hasGap) return false;
    const waitMs = (this.#source.voters() + 1) * this.#options.everyMs;
    return nodeClock.now() - this.#need.since < waitMs;
  }

  /** Finds the end of the archive. `backups` are the full backups, if they were just listed. */
  async refresh(cluster: string, backups?: readonly StoredBackup[]): Promise<void> {
    const known = this.#end;
    const found = (await this.#findEnd(cluster, known)) ?? (await this.#findEnd(cluster, null));
    // A part that was written meanwhile is newer than this listing.
    if (found !== null && this.#end === known) {
      // The node that began a generation lacked some entries. This one may still have them.
      const isReplaced = known !== null && (found[0]?.generation ?? 0) > known.generation;
      if (isReplaced && !this.#hasGap) await this.#append(cluster, known);
      [this.#end, this.#labels] = found;
    }
    if (backups !== undefined) this.#backups = backups;
    else if (!this.#hasBackup) this.#backups = await backupsOf(this.#target, cluster);
    this.#review();
  }

  /**
   * Writes the label that records a full backup's position in the archive, before the backup is
   * uploaded. Call `refresh` before the backup's read barrier: if the end of the archive is still
   * unknown here, the backup starts a new generation.
   */
  async label(cluster: string, backup: EntryId & Pick<Label, "at" | "revision">): Promise<void> {
    const { index, at, revision } = backup;
    const end = this.#end;
    const place =
      end === null || this.#hasGap
        ? { generation: (end?.generation ?? 0) + 1, offset: 0 }
        : { generation: end.generation, offset: end.offset + this.#queue.sizeUpTo(index) };
    const name = labelName({
      ...place,
      index,
      fingerprint: this.#fingerprint(backup),
      at,
      revision,
    });
    await this.#write(cluster, name, []);
    await this.refresh(cluster);
  }

  /** Archives the queue now, whatever the rank. Resolves after `timeoutMs` at the latest. */
  async flush(timeoutMs: number): Promise<void> {
    const timeout = Promise.withResolvers<void>();
    const cancel = nodeClock.after(timeoutMs, timeout.resolve);
    await Promise.race([this.#step({ isForced: true }), timeout.promise]).finally(cancel);
  }

  async #step({ isForced = false } = {}): Promise<void> {
    const cluster = this.#source.clusterId();
    const isIdle = this.#end !== null && this.#need === null && this.lagMs === 0;
    if (cluster === null || isIdle) return;
    const { log, jobs } = this.#options;
    const { text } = this.#target;
    try {
      await this.refresh(cluster);
      const isDue = !this.#hasGap && (isForced || this.#isDue);
      if (this.#end !== null && isDue) await this.#append(cluster, this.#end);
      this.#review();
      if (this.#isFailing) log.info(`the log archive in ${text} is reachable again`);
      this.#isFailing = false;
    } catch (error) {
      if (error instanceof AssertionError) throw error;
      if (!this.#isFailing && !jobs.signal.aborted) {
        log.warn(`cannot archive the log to ${text}: ${reasonOf(error)}; retrying`);
      }
      this.#isFailing = true;
    }
  }

  get #isDue(): boolean {
    const { everyMs, queueBytesMax } = this.#options;
    const { ageMs, bytes } = this.#queue;
    // Without a leader, the last entries matter most, so any node may write them.
    const rank = this.#source.rank() ?? this.#source.voters();
    return rank === 0 || ageMs > (rank + 1) * everyMs || bytes > queueBytesMax / 2;
  }

  async #append(cluster: string, end: Point): Promise<void> {
    const entries = [...this.#queue.entries];
    const last = entries.at(-1);
    if (last === undefined || entries[0]?.index !== end.index + 1) return;
    const part = {
      generation: end.generation,
      first: end.index + 1,
      index: last.index,
      offset: end.offset + this.#queue.sizeUpTo(last.index),
      fingerprint: this.#fingerprint(last),
    };
    await this.#write(cluster, partName(part), encodePart(entries, this.#source.store.digest));
    if (this.#end?.generation === part.generation && this.#end.index < part.index) this.#end = part;
  }

  #write(cluster: string, name: string, pieces: Iterable<Buffer>): Promise<void> {
    const source = Readable.from(pieces, { objectMode: false });
    const path = `${archiveFolder(cluster)}/${name}`;
    return this.#target.write(path, source, this.#options.jobs.signal);
  }

  /**
   * Finds the end of the archive and its labels, listing only the files from `known` on. Returns
   * null if the listing has no parts.
   */
  async #findEnd(cluster: string, known: Point | null): Promise<[Point | null, Label[]] | null> {
    const after = known === null ? "" : sortKeyOf(known);
    const listing = await parseListing(await this.#target.names(archiveFolder(cluster), after));
    const last = listing.parts.at(-1);
    if (known !== null && last === undefined) return null;
    const generation = Math.max(last?.generation ?? 0, listing.labels.at(-1)?.generation ?? 0);
    const labels = listing.labels.filter((label) => label.generation === generation);
    return [last?.generation === generation ? last : (labels[0] ?? null), labels];
  }

  /** Releases what is archived, and notes whether a full backup is needed. */
  #review(): void {
    const now = nodeClock.now();
    const end = this.#end;
    if (this.#hasBackup) this.#uselessSince = null;
    else this.#uselessSince ??= now - this.#queue.ageMs;
    if (end !== null && !this.#hasGap) this.#queue.release(end.index);
    const reason = this.#findNeed();
    const state = `${reason} ${end?.generation} ${this.#hasGap ? end?.index : ""}`;
    if (reason === null) this.#need = null;
    else if (this.#need?.state !== state) this.#need = { reason, state, since: now };
  }

  #findNeed(): string | null {
    if (this.#hasGap) return "the log archive has a gap";
    if (!this.#hasBackup) return "the log archive needs one to begin with";
    const { replayBytes = REPLAY_BYTES } = this.#options;
    const bytes = (this.#end?.offset ?? 0) - (this.#labels.at(-1)?.offset ?? 0);
    const isLong = bytes > Math.max(replayBytes, 2 * (this.#backups.at(-1)?.bytes ?? 0));
    return isLong ? "the log archive has grown large" : null;
  }

  /** Whether the archive ends with an entry that this node does not have. */
  get #hasGap(): boolean {
    if (this.#end === null) return false;
    const own = this.#queue.idAt(this.#end.index);
    return own === null || this.#fingerprint(own) !== this.#end.fingerprint;
  }

  get #hasBackup(): boolean {
    const times = new Set(this.#backups.map(({ at }) => at));
    return this.#labels.some(({ at }) => times.has(at));
  }

  #fingerprint(entry: EntryId): string {
    return fingerprintOf(entry, this.#source.store.bumpRevision);
  }
}
