/**
 * Runs the backups and the log archive of a node. In each tick, it lists the location, releases the
 * entries that are archived, asks `nextStep` what to do, and does that. It has no clock, timer or
 * file of its own, so that the simulator can run it.
 */
import { asIndex } from "../../core/raft/types.ts";
import type { BackupHealth, LastBackup, UploadClaim } from "../../service/backups.ts";
import { comparePoints, type Point } from "../layout/archive-format.ts";
import { type ArchivePlace, findTail, type Tail } from "../layout/archive-survey.ts";
import { ArchiveFlush } from "./archive-flush.ts";
import { ArchiveLag } from "./archive-lag.ts";
import { ArchiveQueue } from "./archive-queue.ts";
import { type Need, needOf, nextStep, partBytesOf, type Situation } from "./archive-steps.ts";
import { ArchiveWarnings } from "./archive-warnings.ts";
import { ArchiveWriter } from "./archive-writer.ts";
import type { ArchiverDeps } from "./archiver-deps.ts";
import { BackupTasks } from "./backup-tasks.ts";
import { backupAgeMs, LocationView, type View } from "./location-view.ts";
import { LostBackups } from "./lost-backups.ts";
import { lacksRecipients } from "./plain-uploads.ts";
import { UploadClaims } from "./upload-claims.ts";

export class Archiver implements BackupHealth {
  readonly #deps: ArchiverDeps;
  readonly #queue: ArchiveQueue;
  readonly #claims: UploadClaims;
  readonly #writer: ArchiveWriter;
  readonly #location: LocationView;
  readonly #lag: ArchiveLag;
  readonly #flush: ArchiveFlush;
  readonly #tasks: BackupTasks;
  readonly #losses: LostBackups;
  readonly #warnings: ArchiveWarnings;
  /** Why a backup is needed, and since when no node has made one or continued the archive. */
  #need: { readonly need: Need; readonly end: Point | null; readonly since: number } | null = null;
  /** When the upload of a part began that is running beside the ticks. */
  #appendingSince: number | null = null;
  #peerAppendedAt = 0;

  constructor(deps: ArchiverDeps) {
    this.#deps = deps;
    this.#queue = new ArchiveQueue(deps);
    this.#claims = new UploadClaims(deps);
    this.#writer = new ArchiveWriter(this.#queue, this.#claims, deps);
    this.#location = new LocationView(deps);
    const archive = { queue: this.#queue, writer: this.#writer, location: this.#location };
    this.#lag = new ArchiveLag(archive, deps);
    this.#flush = new ArchiveFlush({ ...archive, tick: () => this.#tick() }, deps);
    this.#tasks = new BackupTasks(deps);
    this.#losses = new LostBackups(deps);
    this.#warnings = new ArchiveWarnings(deps);
  }

  /** Queues entries as they are applied. Asks for a tick when they fill a part. */
  follow(): void {
    const { source, settings, clock, signal } = this.#deps;
    const queue = this.#queue;
    // After a restart, only a listing can show that the old entries are archived.
    const listIfLagging = (): void => {
      const { isUntried } = this.#location;
      if (isUntried && queue.ageMs > settings.partMs) clock.defer(this.#deps.tickNow);
    };
    const collect = (): void => {
      if (signal.aborted) return;
      if (queue.collect()) clock.defer(this.#deps.tickNow);
      // A restarted node may just have reached the end of the archive.
      if (!queue.hasReleased) this.#releaseArchived();
      listIfLagging();
      source.node.whenReached(asIndex(queue.lastIndex + 1), collect);
    };
    if (settings.partMs === 0) return;
    collect();
    void this.#lag.start().then(listIfLagging);
    this.#flush.trustUpTo(queue.lastIndex);
  }

  get last(): LastBackup | null {
    const newest = this.#location.current?.survey.backups.at(-1);
    if (newest === undefined) return null;
    return { at: newest.at, bytes: newest.bytes, to: this.#deps.target.text };
  }

  get continuesFrom(): number | null {
    const { settings, source } = this.#deps;
    const isBarred = source.isQuarantined() || this.#location.current?.lacksRecipients === true;
    return settings.partMs === 0 || isBarred ? null : this.#queue.droppedIndex;
  }

  get uploadClaim(): UploadClaim | null {
    return this.#claims.announced;
  }

  get lagMs(): number | null {
    return this.#lag.ms;
  }

  get restorableAgeMs(): number | null {
    return this.#lag.restorableAgeMs;
  }

  get archivedIndex(): number | null {
    return this.continuesFrom === null ? null : this.#lag.archivedIndex;
  }

  /** For the simulation. See `ArchiveQueue.validate`. */
  validate(): void {
    this.#queue.validate();
  }

  /** Archives now, whatever the rank, and checks for lost backups. See `ArchiveFlush.run`. */
  async flush(drained: Promise<void>, timeoutMs: number): Promise<void> {
    const { source, settings } = this.#deps;
    if (source.isQuarantined()) return;
    const survey = this.#location.current?.survey;
    const checked = survey && this.#losses.checkAtStop(survey, timeoutMs);
    if (settings.partMs > 0) await this.#flush.run(drained, timeoutMs);
    await checked;
  }

  /** Must be called every `tickMsOf`. An upload or prune continues after it has resolved. */
  async tick(): Promise<void> {
    if (!this.#flush.isStopping) await this.#tick();
  }

  /** Resolves to whether a stopping node has appended, and the next part is due. */
  async #tick(): Promise<boolean> {
    const { source, target, pause } = this.#deps;
    // A backup with a provisional id would never be pruned, and `quorate restore` would find
    // backups of two clusters.
    const cluster = source.clusterId();
    if (cluster === null || source.isQuarantined()) return false;
    const place = { target, cluster, pause };
    try {
      // A node that was behind the archive may have caught up since the last listing.
      this.#releaseArchived();
      if (!this.#isIdle) {
        this.#noteChanges(await this.#location.refresh((before) => this.#list(place, before)));
        this.#releaseArchived();
        this.#releaseUseless();
      }
      const isDue = await this.#act(place);
      if (!this.#flush.isStopping)
        await this.#warnings.checkForFork(place, this.#location.listed.survey);
      if (!this.#claims.hasFailed) this.#warnings.noteSuccess();
      return isDue;
    } catch (error) {
      this.#warnings.noteFailure(error);
      return false;
    } finally {
      if (this.#appendingSince === null) this.#claims.release();
    }
  }

  /** Whether this tick can skip the listing. */
  get #isIdle(): boolean {
    const { isSurveyDue, unreadableMs } = this.#location;
    if (isSurveyDue || unreadableMs > 0 || this.#queue.bytes > 0) return false;
    const situation = this.#situation;
    return !situation.isPruneDue && needOf(situation) === null;
  }

  /** Finds the end of the archive. First adds what the location lacks before that end. */
  async #list(place: ArchivePlace, before: View | null): Promise<View> {
    const { source, clock } = this.#deps;
    const listedAt = clock.now();
    const tail = await findTail(place, before?.gap?.after ?? before?.end ?? null);
    const listingMs = clock.now() - listedAt;
    const origin = tail.hasOrigin ? null : source.origin();
    if (origin !== null) await this.#writer.writeOrigin(place, origin);
    const context = { tail, listingMs, isStopping: this.#flush.isStopping };
    const isBarred = await lacksRecipients(place, tail, source);
    const gap = isBarred
      ? tail.gap
      : tail.gap && (await this.#writer.fillGap(place, tail.gap, context));
    const surveyed = await this.#location.surveyIfDue(place, tail, {
      isBackupAwaited: this.#need !== null && this.#need.need !== "backlog",
      isStopping: this.#flush.isStopping,
    });
    if (tail.end !== null) await this.#queue.find(tail.end.index);
    const isGapFinal = await this.#askAboutGap(tail);
    return {
      ...surveyed,
      ...tail,
      gap,
      listedAt,
      listingMs,
      isGapFinal,
      lacksRecipients: isBarred,
    };
  }

  /** Resolves to whether the gap is final. A peer that is closing it restarts the wait. */
  async #askAboutGap(tail: Tail): Promise<boolean> {
    const { source } = this.#deps;
    if (this.#flush.isStopping) return false;
    const { end } = tail;
    if (this.#hasDropped(end) && !(await source.mayPeerContinue(end.index))) return true;
    // A peer that has the missing entries may need many ticks for one part.
    if (this.#need?.need === "gap" && (await this.#claims.isPeerUploading(tail))) this.#need = null;
    return false;
  }

  /** Whether this node no longer has the entries after `end`. */
  #hasDropped(end: Point | null): end is Point {
    return end !== null && end.index < (this.continuesFrom ?? 0);
  }

  #noteChanges(before: View | null): void {
    const { end, survey } = this.#location.listed;
    if (end?.index !== before?.end?.index) {
      // The listing may show this node's own part before its upload has returned.
      if (this.#appendingSince === null) this.#peerAppendedAt = this.#deps.clock.now();
      this.#claims.notePeerProgress();
    }
    if (before === null) return;
    // A running member continues the archive, so it is from this log.
    if ((end?.index ?? 0) > (before.end?.index ?? 0)) this.#flush.trustUpTo(Infinity);
    this.#losses.compare(before.survey, survey);
  }

  /** Lets the queue and the log drop the entries that the archive has. */
  #releaseArchived(): void {
    const view = this.#location.current;
    if (view === null || view.end === null || this.#writer.lacks(view.end)) return;
    this.#flush.trustUpTo(Infinity);
    if (view.gap === null) this.#queue.release(view.end.index);
  }

  /** If only a new backup can continue the archive, a node that makes none needs no old entries. */
  #releaseUseless(): void {
    const { source } = this.#deps;
    const { end } = this.#location.listed;
    if ((end === null || this.#hasDropped(end)) && source.rank() === null)
      source.wal.retainFrom(this.#queue.lastIndex + 1);
  }

  async #act(place: ArchivePlace): Promise<boolean> {
    const situation = this.#situation;
    const step = nextStep(situation, this.#noteNeed(situation));
    switch (step.kind) {
      case "wait":
        return false;
      case "append":
        if (situation.isStopping) return this.#append(place, step.after);
        void this.#appendBesideTicks(place, step.after);
        return false;
      case "prune":
        this.#tasks.beginPrune(place);
        return this.#act(place);
      case "backUp": {
        const view = (): View => this.#location.listed;
        const job = { place, queue: this.#queue, writer: this.#writer, view };
        this.#tasks.beginBackup({ ...job, ...this.#flush.hooksFor(step.need) }, step.need);
        return this.#act(place);
      }
    }
  }

  /** On a slow link, a part takes many ticks, in which a backup may become due. */
  async #appendBesideTicks(place: ArchivePlace, after: Point): Promise<void> {
    const { clock, tickNow } = this.#deps;
    this.#appendingSince = clock.now();
    try {
      if (await this.#append(place, after)) clock.defer(tickNow);
      else this.#claims.release();
    } catch (error) {
      this.#warnings.noteFailure(error);
    } finally {
      this.#appendingSince = null;
    }
  }

  /** Resolves to whether it has appended, and the next part is due. */
  async #append(place: ArchivePlace, after: Point): Promise<boolean> {
    const tail = this.#location.listed;
    const context = { tail, listingMs: tail.listingMs, isStopping: this.#flush.isStopping };
    const { lastIndex } = this.#queue;
    const fullBytes = partBytesOf(this.#deps.settings);
    const isSmall = this.#claims.partBytes < fullBytes;
    const end = await this.#writer.append(place, after, context);
    const listedEnd = this.#location.listed.end;
    if (end === null || listedEnd === null || comparePoints(listedEnd, after) < 0) return false;
    // A peer that has stored most of this part meanwhile is not much slower. A trial stores less.
    if (listedEnd.offset - after.offset > (end.offset - after.offset) / 2)
      this.#claims.respectAll();
    if (comparePoints(listedEnd, end) > 0) {
      this.#claims.notePeerProgress();
      return this.#flush.isStopping;
    }
    this.#location.extendTo(end);
    if (end.index > listedEnd.index) this.#flush.trustUpTo(Infinity);
    this.#releaseArchived();
    // After a trial, which has no claim, the next tick decides whether this node takes over.
    const isTrial = !context.isStopping && !this.#claims.isClaiming;
    return ((isSmall || isTrial) && end.index < lastIndex) || this.#queue.bytes >= fullBytes;
  }

  get #situation(): Situation {
    const { source, settings, clock } = this.#deps;
    const view = this.#location.listed;
    const newest = view.survey.backups.at(-1);
    const { isStopping, hasFinalBackup } = this.#flush;
    const tasks = this.#tasks.state;
    return {
      ...tasks,
      settings,
      survey: view.survey,
      end: view.end,
      hasGap: this.#writer.lacks(view.end) || view.gap !== null,
      isGapFinal: view.isGapFinal,
      peersIdleMs: clock.now() - this.#peerAppendedAt,
      queue: this.#queue,
      stateBytes: source.store.heldBytes,
      offsetAtBase: view.offsetAtBase,
      appendingMs: this.#appendingSince === null ? null : clock.now() - this.#appendingSince,
      hasAppendFailed: this.#claims.hasFailed,
      lacksRecipients: view.lacksRecipients,
      rank: view.lacksRecipients ? null : source.rank(),
      voters: source.voters(),
      backupAgeMs: newest === undefined ? null : backupAgeMs(view, newest, clock),
      isBackingOff: tasks.isBackingOff && !isStopping,
      isStopping,
      hasFinalBackup,
    };
  }

  /** Logs what is wrong, and returns for how long a backup has been needed. */
  #noteNeed(situation: Situation): number {
    const { clock } = this.#deps;
    const need = needOf(situation);
    const end = situation.hasGap ? situation.end : (situation.survey.base?.label ?? null);
    const isSame = this.#need?.need === need && this.#need.end?.index === end?.index;
    // This node has had its turn if its own backup began the generation. Its peers fill the gap.
    const hasTurn = need === "first" && (situation.task === "backUp" || situation.isBackingOff);
    if (!isSame) this.#need = need && { need, end, since: hasTurn ? -Infinity : clock.now() };
    if (need === null && situation.task === null) this.#tasks.resetBackoff();
    const neededMs = clock.now() - (this.#need?.since ?? clock.now());
    this.#warnings.checkBackups(situation, need, neededMs);
    return neededMs;
  }
}
