/**
 * Tells how far the location is behind this node. A node does not store where the archive ends, so
 * after a start it asks its peers, until it has found that end in its own log.
 *
 * It assumes that its peers share its location. That affects only the reported lag, because entries
 * are released by the node's own listing.
 *
 * The reported lag is never too low by more than one `--backup-log-every` interval. After a gap has
 * been reported, it covers only the writes after that gap.
 *
 * After a node starts, `quorate_backup_log_lag_seconds` can be absent for one `--backup-log-every`
 * interval, and while the node catches up with its leader. If all nodes restart while the backup
 * location is down, the value is only an upper bound. Until the location responds again,
 * `QuorateArchiveLags` can therefore fire although every write is archived.
 */
import { comparePoints } from "../layout/archive-format.ts";
import type { ArchiveQueue } from "./archive-queue.ts";
import { hasBase, tickMsOf } from "./archive-steps.ts";
import type { ArchiveWriter } from "./archive-writer.ts";
import type { ArchiverDeps } from "./archiver-deps.ts";
import { backupAgeMs, type LocationView, type View } from "./location-view.ts";

interface Archive {
  readonly queue: ArchiveQueue;
  readonly writer: Pick<ArchiveWriter, "lacks">;
  readonly location: Pick<LocationView, "current" | "unreadableMs">;
}

export class ArchiveLag {
  readonly #archive: Archive;
  readonly #deps: ArchiverDeps;
  readonly #startedAt: number;
  #hasOldestEntry = false;
  /** The highest `archivedIndex` of a peer. It only affects the lag, and releases no entries. */
  #peerIndex: number | null = null;

  constructor(archive: Archive, deps: ArchiverDeps) {
    this.#archive = archive;
    this.#deps = deps;
    this.#startedAt = deps.clock.now();
  }

  /** Resolves when the age of the oldest stored entry is known. */
  async start(): Promise<void> {
    await this.#archive.queue.countFromOldest();
    this.#hasOldestEntry = true;
    void this.#askPeers();
  }

  /** See `BackupHealth.lagMs`. */
  get ms(): number | null {
    if (!this.#hasOldestEntry || (this.#isStarting && this.#isUpperBound)) return null;
    // The age of a write that this node has missed shows only once it has the later writes too.
    if (this.#deps.source.isCatchingUp()) return null;
    return this.restorableAgeMs ?? Math.max(1, this.#uptimeMs, this.#waitingMs);
  }

  get restorableAgeMs(): number | null {
    const { clock, wallClock } = this.#deps;
    const view = this.#archive.location.current;
    if (view === null || view.survey.base === null || view.survey.hasOtherRecipients) return null;
    const ageMs = Math.max(this.#waitingMs, this.#archive.location.unreadableMs);
    if (this.#isUnbroken(view)) return ageMs;
    // A backup ahead of the backlog does not restore the writes before it.
    const { end, survey } = view;
    const reached = survey.backups.findLast(
      (each) => end !== null && comparePoints(each, end) <= 0,
    );
    const backup = reached ?? view.survey.base;
    // Only its date includes the time that its upload took.
    return Math.max(1, ageMs, backupAgeMs(view, backup, clock), wallClock() - backup.at);
  }

  /** A peer's index is passed on, so that it outlasts a rolling restart. */
  get archivedIndex(): number | null {
    const view = this.#archive.location.current;
    if (view === null || this.#isEndUnknown) return this.#peerIndex;
    const isRestorable = this.#isUnbroken(view) && !view.survey.hasOtherRecipients;
    const isOwn = view.gap === null && !this.#archive.writer.lacks(view.end);
    return isRestorable && isOwn ? (view.end?.index ?? null) : null;
  }

  #isUnbroken(view: View): boolean {
    const { queue, writer } = this.#archive;
    // As after the loss of the last part, or an overflow of the queue.
    const endsEarly = writer.lacks(view.end) && (view.end?.index ?? 0) < queue.lastIndex;
    return this.#deps.settings.partMs > 0 && hasBase(view) && !view.survey.hasHole && !endsEarly;
  }

  /** An end that this node has not applied yet may be from another log. */
  get #isEndUnknown(): boolean {
    const { queue } = this.#archive;
    const view = this.#archive.location.current;
    return view === null || (!queue.hasReleased && (view.end?.index ?? 0) > queue.lastIndex);
  }

  /** The age of the oldest entry that is not known to be archived. */
  get #waitingMs(): number {
    const { queue } = this.#archive;
    const index = this.#isEndUnknown ? this.#peerIndex : null;
    return index === null ? queue.ageMs : queue.ageAfter(index);
  }

  /** Whether the lag counts entries from before the start, which may all be archived. */
  get #isUpperBound(): boolean {
    const isOld = this.#archive.queue.ageMs > this.#uptimeMs + this.#deps.settings.partMs;
    return isOld && this.#isEndUnknown && this.#peerIndex === null;
  }

  /** The location and the peers get one tick to respond. */
  get #isStarting(): boolean {
    return this.#uptimeMs < tickMsOf(this.#deps.settings);
  }

  get #uptimeMs(): number {
    return this.#deps.clock.now() - this.#startedAt;
  }

  /** Runs beside the ticks, because a listing may hang. */
  async #askPeers(): Promise<void> {
    const { source, settings, target, clock, log, signal } = this.#deps;
    let hasExplained = false;
    let cancelDelay = (): void => {};
    signal.addEventListener("abort", () => cancelDelay(), { once: true });
    while (this.#isEndUnknown) {
      const index = Math.max(this.#peerIndex ?? 0, ...(await source.peerArchivedIndexes()));
      if (!this.#isEndUnknown || signal.aborted) return;
      if (index > 0) {
        await this.#archive.queue.find(index + 1);
        this.#peerIndex = index;
      }
      if (this.#isUpperBound && !this.#isStarting && !hasExplained) {
        hasExplained = true;
        log.info(
          `no member can tell yet which writes ${target.text} has, so the reported lag is only ` +
            "an upper bound: the age of this node's oldest log entry",
        );
      }
      if (signal.aborted) return;
      await new Promise<void>((resolve) => {
        cancelDelay = clock.after(tickMsOf(settings), resolve);
      });
    }
  }
}
