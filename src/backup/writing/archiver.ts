/**
 * Runs the backups and the log archive of a node. In each tick, it lists the location, asks
 * `nextStep` what to do, and does that. It has no clock, timer or file of its own, so that the
 * simulator can run it.
 */
import { asIndex } from "../../core/raft/types.ts";
import { AssertionError, assert, must } from "../../lib/assert.ts";
import type { BackupHealth, LastBackup, UploadClaim } from "../../service/backups.ts";
import { comparePoints, type Point } from "../layout/archive-format.ts";
import { flushArchive, type Progress } from "./archive-flush.ts";
import { ArchiveLag } from "./archive-lag.ts";
import { prune } from "./archive-pruning.ts";
import { ArchiveQueue } from "./archive-queue.ts";
import {
  hasBase,
  isUrgent,
  NEEDS,
  type Need,
  needOf,
  nextStep,
  partBytesOf,
  patienceMs,
  type Situation,
  surveyMsOf,
  tickMsOf,
} from "./archive-steps.ts";
import {
  type ArchivePlace,
  backupAgeMs,
  findFork,
  findTail,
  timelinesAt,
  type View,
  viewOf,
} from "../layout/archive-survey.ts";
import { ArchiveWriter } from "./archive-writer.ts";
import type { ArchiverDeps } from "./archiver-deps.ts";
import { makeFullBackup } from "./full-backup.ts";
import { LostBackups } from "./lost-backups.ts";
import { reasonOf } from "../targets/target.ts";
import { originMarksOf } from "../layout/timelines.ts";
import { UploadClaims } from "./upload-claims.ts";

/** The longest delay before a backup is attempted again. */
const RETRY_MS = 5 * 60_000;

export class Archiver implements BackupHealth {
  readonly #deps: ArchiverDeps;
  readonly #queue: ArchiveQueue;
  readonly #claims: UploadClaims;
  readonly #writer: ArchiveWriter;
  readonly #lag: ArchiveLag;
  readonly #losses: LostBackups;
  readonly #startedAt: number;
  /** The last applied entry at the start. */
  #startIndex = 0;
  #view: View | null = null;
  /** Whether a running member has been seen to continue the archive, or this one could. */
  #isOwnArchive = false;
  /** Why a backup is needed, and since when no node has made one or continued the archive. */
  #need: { readonly need: Need; readonly end: Point | null; readonly since: number } | null = null;
  /** When the first listing began that has failed or is still running. */
  #unansweredSince: number | null = null;
  #task: Situation["task"] = null;
  /** When the upload of a part began that is running beside the ticks. */
  #appendingSince: number | null = null;
  #isGapFinal = false;
  #peerAppendedAt = 0;
  #isPruneDue = false;
  #prunedAt: number | null = null;
  #isStopping = false;
  /** The last entry of a backup that ended during the stop, which has no time to list it. */
  #lastBackupIndex = 0;
  #hasFinalBackup = false;
  #forkCheckedAt = Number.NEGATIVE_INFINITY;
  #backoff = { delayMs: 0, until: 0 };
  /** The value of `divergences` when this node last began a backup that then succeeded. */
  #coveredDivergences = 0;
  /** The warnings whose cause persists, so that each is logged once. */
  readonly #warned = new Map<string, string>();

  constructor(deps: ArchiverDeps) {
    this.#deps = deps;
    this.#queue = new ArchiveQueue(deps);
    this.#claims = new UploadClaims(deps);
    this.#writer = new ArchiveWriter(this.#queue, this.#claims, deps);
    const location = { view: () => this.#view, unreadableMs: () => this.#unreadableMs };
    this.#lag = new ArchiveLag({ ...location, queue: this.#queue, writer: this.#writer }, deps);
    this.#losses = new LostBackups(deps);
    this.#startedAt = deps.clock.now();
  }

  /** Queues entries as they are applied. Asks for a tick when they fill a part. */
  follow(): void {
    const { source, settings, clock, signal } = this.#deps;
    const queue = this.#queue;
    // After a restart, only a listing can show that the old entries are archived.
    const listIfLagging = (): void => {
      const isUntried = this.#view === null && this.#unansweredSince === null;
      if (isUntried && queue.ageMs > settings.partMs) clock.defer(this.#deps.tickNow);
    };
    const collect = (): void => {
      if (signal.aborted) return;
      if (queue.collect()) clock.defer(this.#deps.tickNow);
      // A restarted node may just have reached the end of the archive.
      if (!queue.hasReleased && this.#view !== null) this.#setView(this.#view);
      listIfLagging();
      source.node.whenReached(asIndex(queue.lastIndex + 1), collect);
    };
    if (settings.partMs === 0) return;
    collect();
    void this.#lag.start().then(listIfLagging);
    this.#startIndex = queue.lastIndex;
  }

  get last(): LastBackup | null {
    const newest = this.#view?.survey.backups.at(-1);
    if (newest === undefined) return null;
    return { at: newest.at, bytes: newest.bytes, to: this.#deps.target.text };
  }

  get continuesFrom(): number | null {
    const { settings, source } = this.#deps;
    return settings.partMs === 0 || source.isQuarantined() ? null : this.#queue.droppedIndex;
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

  get #unreadableMs(): number {
    const { clock, settings } = this.#deps;
    const ms = clock.now() - (this.#unansweredSince ?? Number.POSITIVE_INFINITY);
    return this.#warned.has("target") || ms > surveyMsOf(settings) ? Math.max(0, ms) : 0;
  }

  /** Archives now, whatever the rank, and checks for lost backups. See `flushArchive`. */
  async flush(drained: Promise<void>, timeoutMs: number): Promise<void> {
    const { source, settings, clock, log } = this.#deps;
    if (source.isQuarantined()) return;
    const survey = this.#view?.survey;
    const checked = survey && this.#losses.checkAtStop(survey, timeoutMs);
    if (settings.partMs === 0) return checked;
    this.#isStopping = true;
    const applied = () => ({ index: this.#queue.lastIndex, revision: source.store.revision });
    const steps = { applied, restorable: () => this.#restorable(), tick: () => this.#tick() };
    await flushArchive({ ...steps, clock, log, drained, timeoutMs });
    await checked;
  }

  #restorable(): Progress {
    const view = this.#view;
    // After a rollback of all disks, the archive is from another log. That matters for new writes.
    const isTrusted = this.#isOwnArchive || this.#queue.lastIndex === this.#startIndex;
    if (!isTrusted) return { index: this.#lastBackupIndex, revision: 1 };
    const base = {
      index: this.#lastBackupIndex,
      revision: view?.survey.base?.label?.revision ?? 1,
    };
    if (view === null || !hasBase(view) || view.survey.hasHole) return base;
    const end = view.end?.index ?? 0;
    // Without a leader, a node cannot catch up with an archive that its peers have continued.
    const isBehind = end > this.#queue.lastIndex && this.#deps.source.rank() === null;
    const index = isBehind || !this.#writer.lacks(view.end) ? end : base.index;
    const baseRevision = (view.survey.base?.index ?? 0) <= end ? base.revision : 1;
    return { index, revision: Math.max(baseRevision, this.#queue.releasedRevision) };
  }

  /** Must be called every `tickMsOf`. An upload or prune continues after it has resolved. */
  async tick(): Promise<void> {
    if (!this.#isStopping) await this.#tick();
  }

  /** Resolves to whether a stopping node has appended, and the next part is due. */
  async #tick(): Promise<boolean> {
    const { source, target, clock, log, pause } = this.#deps;
    // A backup with a provisional id would never be pruned, and `quorate restore` would find
    // backups of two clusters.
    const cluster = source.clusterId();
    if (cluster === null || source.isQuarantined()) return false;
    const place = { target, cluster, pause };
    try {
      this.#unansweredSince ??= clock.now();
      if (!this.#isIdle) await this.#look(place);
      this.#unansweredSince = null;
      const isDue = await this.#act(place);
      await this.#checkForFork(place);
      if (!this.#claims.hasFailed && this.#warned.delete("target"))
        log.info(`${target.text} is reachable again`);
      return isDue;
    } catch (error) {
      this.#noteFailure(error);
      return false;
    } finally {
      if (this.#appendingSince === null) this.#claims.release();
    }
  }

  #noteFailure(error: unknown): void {
    if (!this.#isFailure(error) || this.#warned.has("target")) return;
    const { text } = this.#deps.target;
    this.#warnOnce("target", `backup to ${text} failed: ${reasonOf(error)}; retrying`);
  }

  /** Whether this tick can skip the listing. */
  get #isIdle(): boolean {
    const { settings, clock } = this.#deps;
    const view = this.#view;
    if (view === null || clock.now() - view.surveyedAt >= surveyMsOf(settings)) return false;
    return this.#queue.bytes === 0 && !this.#isPruneDue && needOf(this.#situationIn(view)) === null;
  }

  async #checkForFork(place: ArchivePlace): Promise<void> {
    const { settings, clock } = this.#deps;
    if (this.#isStopping || clock.now() - this.#forkCheckedAt < surveyMsOf(settings)) return;
    if (this.#view?.survey.isShared !== true || this.#view.survey.base === null) return;
    this.#forkCheckedAt = clock.now();
    this.#warnOnce("fork", await findFork(place, settings.ignored ?? []));
  }

  async #act(place: ArchivePlace): Promise<boolean> {
    const situation = this.#situationIn(this.#listed);
    const step = nextStep(situation, this.#noteNeed(situation));
    switch (step.kind) {
      case "wait":
        return false;
      case "append":
        if (this.#isStopping) return this.#append(place, step.after);
        void this.#appendBesideTicks(place, step.after);
        return false;
      case "prune":
        this.#begin("prune", () => this.#prune(place));
        return this.#act(place);
      case "backUp":
        this.#begin("backUp", () => this.#backUp(place, step.need));
        return this.#act(place);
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
      this.#noteFailure(error);
    } finally {
      this.#appendingSince = null;
    }
  }

  /** Resolves to whether it has appended, and the next part is due. */
  async #append(place: ArchivePlace, after: Point): Promise<boolean> {
    const context = { tail: this.#listed, isStopping: this.#isStopping };
    const { lastIndex } = this.#queue;
    const fullBytes = partBytesOf(this.#deps.settings);
    const isSmall = this.#claims.partBytes < fullBytes;
    const end = await this.#writer.append(place, after, context);
    const listedEnd = this.#listed.end;
    if (end === null || listedEnd === null || comparePoints(listedEnd, after) < 0) return false;
    if (comparePoints(listedEnd, end) > 0) {
      this.#claims.notePeerProgress();
      return this.#isStopping;
    }
    this.#setView({ ...this.#listed, end });
    return (isSmall && end.index < lastIndex) || this.#queue.bytes >= fullBytes;
  }

  get #listed(): View {
    return must(this.#view, "no listing");
  }

  /** Also releases the entries that are archived. */
  #situationIn(view: View): Situation {
    const { source, settings, clock } = this.#deps;
    const newest = view.survey.backups.at(-1);
    // A node that was behind the archive may have caught up since the listing.
    this.#setView(view);
    return {
      settings,
      survey: view.survey,
      end: view.end,
      hasGap: this.#writer.lacks(view.end) || view.gap !== null,
      isGapFinal: this.#isGapFinal,
      peersIdleMs: clock.now() - this.#peerAppendedAt,
      queue: this.#queue,
      stateBytes: source.store.heldBytes,
      offsetAtBase: view.offsetAtBase,
      appendingMs: this.#appendingSince === null ? null : clock.now() - this.#appendingSince,
      hasAppendFailed: this.#claims.hasFailed,
      rank: source.rank(),
      voters: source.voters(),
      backupAgeMs: newest === undefined ? null : backupAgeMs(view, newest, clock),
      hasDivergence: source.divergences() > this.#coveredDivergences,
      task: this.#task,
      isPruneDue: this.#isPruneDue,
      isBackingOff: clock.now() < this.#backoff.until && !this.#isStopping,
      isStopping: this.#isStopping,
      hasFinalBackup: this.#hasFinalBackup,
    };
  }

  /** Logs what is wrong, and returns for how long a backup has been needed. */
  #noteNeed(situation: Situation): number {
    const { clock, target } = this.#deps;
    const { survey: found, hasGap, task } = situation;
    const need = needOf(situation);
    const end = hasGap ? situation.end : (found.base?.label ?? null);
    const isSame = this.#need?.need === need && this.#need.end?.index === end?.index;
    if (!isSame) this.#need = need && { need, end, since: clock.now() };
    if (need === null && task === null) this.#backoff = { delayMs: 0, until: 0 };
    const neededMs = clock.now() - (this.#need?.since ?? clock.now());
    const isLeftToOthers = need !== null && !["gap", "divergence", "backlog"].includes(need);
    const isNeglected = isLeftToOthers && neededMs >= patienceMs(situation, need);
    const isAlone = isNeglected && situation.rank !== 0 && !found.isBackupPending && task === null;
    const other = `the newest backup in ${target.text} may be for another --backup-recipient`;
    const alone = `no other member is making backups in ${target.text}: check their --backup-to`;
    this.#warnOnce("damage", found.damage && `in the backups in ${target.text}, ${found.damage}`);
    this.#warnOnce("recipients", found.hasOtherRecipients ? other : null);
    if (isAlone && !this.#isStopping) this.#warnOnce("alone", alone);
    return neededMs;
  }

  /** Finds the end of the archive. Surveys the location if that is due, or its backups changed. */
  async #look(place: ArchivePlace): Promise<void> {
    const { source, settings, clock } = this.#deps;
    const before = this.#view;
    const tail = await findTail(place, before?.gap?.after ?? before?.end ?? null);
    const origin = tail.hasOrigin ? null : source.origin();
    if (origin !== null) {
      const others = (await timelinesAt(place)).filter(({ cluster }) => cluster !== place.cluster);
      for (const mark of originMarksOf(origin, others)) await this.#writer.write(place, mark);
    }
    const context = { tail, isStopping: this.#isStopping };
    const gap = tail.gap && (await this.#writer.fillGap(place, tail.gap, context));
    const isUnchanged =
      before?.backupNames === tail.backupNames &&
      clock.now() - before.surveyedAt < surveyMsOf(settings) &&
      (this.#need === null || this.#need.need === "backlog");
    // A stopping node has no time for a survey, unless it cannot append without one.
    const isHurried = this.#isStopping && before?.survey.hasOtherRecipients === false;
    const isCurrent =
      before !== null && (isUnchanged || (isHurried && hasBase({ ...before, ...tail })));
    const view = isCurrent
      ? { ...before, ...tail }
      : await viewOf(place, { tail, before }, this.#deps);
    const end = view.end?.index ?? Number.POSITIVE_INFINITY;
    await this.#queue.find(end);
    const isDropped = end < (this.continuesFrom ?? 0);
    // Only a new backup can continue such an archive, and a node without a rank makes none.
    if ((view.end === null || isDropped) && source.rank() === null)
      source.wal.retainFrom(this.#queue.lastIndex + 1);
    this.#isGapFinal = isDropped && !this.#isStopping && !(await source.mayPeerContinue(end));
    // A peer that has the missing entries may need many ticks for one part.
    const isWaiting = this.#need?.need === "gap" && !this.#isGapFinal && !this.#isStopping;
    if (isWaiting && (await this.#claims.isPeerUploading(tail))) this.#need = null;
    // The first tick of a stop may run beside a regular one, whose result is then newer.
    if (this.#isStopping && this.#view !== before) return;
    // This node's own upload may have ended since the listing.
    const ownEnd = this.#view === before ? null : this.#listed.end;
    const isOutdated = ownEnd !== null && view.end !== null && comparePoints(ownEnd, view.end) > 0;
    const next = { ...view, gap, end: isOutdated ? ownEnd : view.end };
    this.#noteChanges(this.#view, next);
    this.#setView(next);
  }

  #noteChanges(before: View | null, view: View): void {
    const { clock } = this.#deps;
    if (view.end?.index !== before?.end?.index) {
      // The listing may show this node's own part before its upload has returned.
      if (this.#appendingSince === null) this.#peerAppendedAt = clock.now();
      this.#claims.notePeerProgress();
    }
    if (before !== null) this.#losses.compare(before.survey, view.survey);
  }

  #setView(view: View): void {
    const { end, gap } = view;
    const hasEnd = end !== null && !this.#writer.lacks(end);
    const hasGrown = this.#view !== null && (end?.index ?? 0) > (this.#view.end?.index ?? 0);
    this.#view = view;
    this.#isOwnArchive ||= hasEnd || hasGrown;
    if (hasEnd && gap === null) this.#queue.release(end.index);
  }

  /** Runs long work beside the ticks, so that the log is still archived. */
  #begin(task: "backUp" | "prune", work: () => Promise<void>): void {
    assert(this.#task === null, "two tasks of the archive at once");
    this.#task = task;
    void work().finally(() => {
      this.#task = null;
      if (this.#isPruneDue) this.#deps.tickNow();
    });
  }

  async #backUp(place: ArchivePlace, need: Need): Promise<void> {
    const { source, target, settings, clock, log } = this.#deps;
    const doubledMs = Math.max(2 * this.#backoff.delayMs, tickMsOf(settings));
    const delayMs = Math.min(doubledMs, RETRY_MS, settings.backupMs);
    const divergences = source.divergences();
    const level = need === "gap" || need === "divergence" ? "warn" : "info";
    if (need !== "regular") log[level](`making a full backup, because ${NEEDS[need]}`);
    const isBegunInStop = this.#isStopping;
    const job = {
      place,
      queue: this.#queue,
      writer: this.#writer,
      view: () => this.#listed,
      isFinal: () => this.#isStopping && isUrgent(need),
      onStored: (index: number) => {
        if (this.#isStopping) this.#lastBackupIndex = index;
        this.#hasFinalBackup = isBegunInStop;
      },
    };
    try {
      const { name, bytes } = await makeFullBackup(job, this.#deps);
      this.#coveredDivergences = divergences;
      // Pruning trusts dates. The many backups of a backlog must not multiply that risk.
      const unprunedMs = clock.now() - (this.#prunedAt ?? this.#startedAt);
      this.#isPruneDue = need !== "backlog" || unprunedMs >= settings.backupMs;
      log.info(`backup to ${target.text}: ${name} has ${bytes} bytes`);
    } catch (error) {
      if (!this.#isFailure(error)) return;
      const next = `retrying in ${Math.ceil(delayMs / 1_000)} s`;
      log.warn(`backup to ${target.text} failed: ${reasonOf(error)}; ${next}`);
    } finally {
      this.#backoff = { delayMs, until: clock.now() + delayMs };
    }
  }

  async #prune(place: ArchivePlace): Promise<void> {
    const { settings, target, signal, log } = this.#deps;
    const { keep, partMs, backupMs } = settings;
    const retention = { keep, periodMs: partMs === 0 ? 0 : keep * backupMs };
    this.#isPruneDue = false;
    this.#prunedAt = this.#deps.clock.now();
    try {
      await prune(place, retention, { signal, warn: (line) => log.warn(line) });
    } catch (error) {
      if (this.#isFailure(error)) log.warn(`cannot prune ${target.text}: ${reasonOf(error)}`);
    }
  }

  /** Returns false for an error that the shutdown has caused. Rethrows a bug. */
  #isFailure(error: unknown): boolean {
    if (error instanceof AssertionError) throw error;
    return !this.#deps.signal.aborted;
  }

  /** A `text` of null means that the cause has ended. */
  #warnOnce(cause: string, text: string | null): void {
    if (text === null) return void this.#warned.delete(cause);
    if (this.#warned.get(cause) !== text) this.#deps.log.warn(text);
    this.#warned.set(cause, text);
  }
}
