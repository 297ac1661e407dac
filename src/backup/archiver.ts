/**
 * Runs the backups and the log archive of a node. In each tick, it lists the location, asks
 * `nextStep` what to do, and does that. It has no clock, timer or file of its own, so that the
 * simulator can run it.
 */
import type { RaftNode } from "../core/driver/node.ts";
import type { KvStore } from "../core/kv/store.ts";
import { asIndex } from "../core/raft/types.ts";
import { AssertionError, assert, must } from "../lib/assert.ts";
import type { Clock } from "../lib/clock.ts";
import type { Log } from "../lib/log.ts";
import { internalCall } from "../net/request/call.ts";
import type { BackupHealth, Backups, LastBackup } from "../service/backups.ts";
import { type Origin, type Point, sealName } from "./archive-format.ts";
import { flushArchive, type Progress } from "./archive-flush.ts";
import { prune } from "./archive-pruning.ts";
import { ArchiveQueue, type LogSource } from "./archive-queue.ts";
import {
  type BackupSettings,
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
  findFork,
  findTail,
  timelinesAt,
  type View,
  viewOf,
} from "./archive-survey.ts";
import { ArchiveWriter } from "./archive-writer.ts";
import { unusedSecond, uploadBackup } from "./backup-upload.ts";
import { type BackupTarget, backupName, reasonOf, type StoredBackup } from "./target.ts";
import { originMarksOf } from "./timelines.ts";

/** The longest delay before a backup is attempted again. */
const RETRY_MS = 5 * 60_000;
/** The timeout for the read barrier. It need not outlast an election, as a failure is retried. */
const BEGIN_TIMEOUT_MS = 30_000;

/** What the archiver needs from its node. */
export interface BackupSource extends LogSource {
  readonly node: Pick<RaftNode<unknown>, "whenReached">;
  readonly store: LogSource["store"] & Pick<KvStore, "listen">;
  readonly backups: Pick<Backups, "begin">;
  /** The timeout of a call to a member. */
  readonly peerMs: number;
  /** See `backupRankOf`. */
  rank(): number | null;
  /** The number of voters. */
  voters(): number;
  /** Whether another member responds, and may have the entries after `index`. */
  mayPeerContinue(index: number): Promise<boolean>;
  /** The cluster id, or null until the cluster's first command has set it. */
  clusterId(): string | null;
  /** The cluster that this one was restored from, if the restore ran on this node. */
  origin(): Origin | null;
  isQuarantined(): boolean;
  /** Whether a majority has had this node's state digest after this many commands. */
  isConfirmed(commands: number): boolean;
  /** How often this node, as the leader, has seen a member diverge. */
  divergences(): number;
}

export interface ArchiverDeps {
  readonly source: BackupSource;
  readonly target: BackupTarget;
  readonly settings: BackupSettings;
  readonly clock: Clock;
  /** Returns Unix milliseconds. It only names backups, and tells their age after a restart. */
  readonly wallClock: () => number;
  readonly log: Log;
  /** Resolves when the next slice of long work may run. */
  readonly pause: () => Promise<void>;
  /** Asks for a tick before the next regular one. */
  readonly tickNow: () => void;
  /** Fires at shutdown. */
  readonly signal: AbortSignal;
}

export class Archiver implements BackupHealth {
  readonly #deps: ArchiverDeps;
  readonly #queue: ArchiveQueue;
  readonly #writer: ArchiveWriter;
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
  #isGapFinal = false;
  #peerAppendedAt = 0;
  #isPruneDue = false;
  #isStopping = false;
  /** The last entry of a backup that ended during the stop, which has no time to list it. */
  #lastBackupIndex = 0;
  #forkCheckedAt = Number.NEGATIVE_INFINITY;
  #backoff = { delayMs: 0, until: 0 };
  /** The value of `divergences` when this node last began a backup that then succeeded. */
  #coveredDivergences = 0;
  /** The warnings whose cause persists, so that each is logged once. */
  readonly #warned = new Map<string, string>();

  constructor(deps: ArchiverDeps) {
    this.#deps = deps;
    this.#queue = new ArchiveQueue(deps);
    this.#writer = new ArchiveWriter(this.#queue, deps);
    this.#startedAt = deps.clock.now();
  }

  /** Queues entries as they are applied. Asks for a tick when they fill a part. */
  follow(): void {
    const { source, settings, clock, signal } = this.#deps;
    const queue = this.#queue;
    const collect = (): void => {
      if (signal.aborted) return;
      if (queue.collect()) clock.defer(this.#deps.tickNow);
      source.node.whenReached(asIndex(queue.lastIndex + 1), collect);
    };
    if (settings.partMs > 0) collect();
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

  get lagMs(): number | null {
    const { settings, clock } = this.#deps;
    if (settings.partMs === 0) return null;
    return this.restorableAgeMs ?? Math.max(1, clock.now() - this.#startedAt);
  }

  get restorableAgeMs(): number | null {
    const view = this.#view;
    if (view === null || view.survey.base === null || view.survey.hasOtherRecipients) return null;
    // As after the loss of the last part, or an overflow of the queue.
    const endsEarly =
      this.#writer.lacks(view.end) && (view.end?.index ?? 0) < this.#queue.lastIndex;
    const hasArchive = this.#deps.settings.partMs > 0 && hasBase(view);
    const isUnbroken = hasArchive && !view.survey.hasHole && !endsEarly;
    const ageMs = isUnbroken ? this.#queue.ageMs : Math.max(1, this.#ageOf(view, view.survey.base));
    return Math.max(ageMs, this.#unreadableMs);
  }

  /** For how long listings have failed or hung. The files may be gone, even if nobody writes. */
  get #unreadableMs(): number {
    const { clock, settings } = this.#deps;
    const ms = clock.now() - (this.#unansweredSince ?? Number.POSITIVE_INFINITY);
    return this.#warned.has("target") || ms > surveyMsOf(settings) ? Math.max(0, ms) : 0;
  }

  /** Archives now, whatever the rank. See `flushArchive`. */
  async flush(drained: Promise<void>, timeoutMs: number): Promise<void> {
    const { source, settings, clock, log } = this.#deps;
    if (settings.partMs === 0 || source.isQuarantined()) return;
    this.#isStopping = true;
    const applied = () => ({ index: this.#queue.lastIndex, revision: source.store.revision });
    const steps = { applied, restorable: () => this.#restorable(), tick: () => this.#tick() };
    await flushArchive({ ...steps, clock, log, drained, timeoutMs });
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
    if (!this.#isStopping && (await this.#tick())) this.#deps.clock.defer(this.#deps.tickNow);
  }

  /** Resolves to whether it has appended, and the next part is full. */
  async #tick(): Promise<boolean> {
    const { source, target, settings, clock, log, pause } = this.#deps;
    // A backup with a provisional id would never be pruned, and `quorate restore` would find
    // backups of two clusters.
    const cluster = source.clusterId();
    if (cluster === null || source.isQuarantined()) return false;
    const place = { target, cluster, pause };
    try {
      this.#unansweredSince ??= clock.now();
      if (!this.#isIdle) await this.#look(place);
      this.#unansweredSince = null;
      const hasAppended = await this.#act(place);
      await this.#checkForFork(place);
      if (this.#warned.delete("target")) log.info(`${target.text} is reachable again`);
      return hasAppended && this.#queue.bytes >= partBytesOf(settings);
    } catch (error) {
      if (!this.#isFailure(error)) return false;
      const text = `backup to ${target.text} failed: ${reasonOf(error)}; retrying`;
      if (!this.#warned.has("target")) this.#warnOnce("target", text);
      return false;
    }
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

  /** Resolves to whether it has appended. */
  async #act(place: ArchivePlace): Promise<boolean> {
    const situation = this.#situationIn(must(this.#view, "no listing"));
    const step = nextStep(situation, this.#noteNeed(situation));
    switch (step.kind) {
      case "wait":
        return false;
      case "append": {
        const end = await this.#writer.append(place, step.after);
        this.#setView({ ...must(this.#view, "no listing"), end });
        return true;
      }
      case "prune":
        this.#begin("prune", () => this.#prune(place));
        return this.#act(place);
      case "backUp":
        this.#begin("backUp", () => this.#backUp(place, step.need));
        return this.#act(place);
    }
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
      rank: source.rank(),
      voters: source.voters(),
      backupAgeMs: newest === undefined ? null : this.#ageOf(view, newest),
      hasDivergence: source.divergences() > this.#coveredDivergences,
      task: this.#task,
      isPruneDue: this.#isPruneDue,
      isBackingOff: clock.now() < this.#backoff.until && !this.#isStopping,
      isStopping: this.#isStopping,
      hasFinalBackup: this.#lastBackupIndex > 0,
    };
  }

  /** Logs what is wrong, and returns for how long a backup has been needed. */
  #noteNeed(situation: Situation): number {
    const { clock, target } = this.#deps;
    const { survey: found, hasGap, task } = situation;
    const need = needOf(situation);
    const end = hasGap ? situation.end : null;
    const isSame = this.#need?.need === need && this.#need.end?.index === end?.index;
    if (!isSame) this.#need = need && { need, end, since: clock.now() };
    if (need === null && task === null) this.#backoff = { delayMs: 0, until: 0 };
    const neededMs = clock.now() - (this.#need?.since ?? clock.now());
    const isLeftToOthers = need !== null && need !== "gap" && need !== "divergence";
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
    if (tail.end?.index !== before?.end?.index) this.#peerAppendedAt = clock.now();
    const origin = tail.hasOrigin ? null : source.origin();
    if (origin !== null) {
      const others = (await timelinesAt(place)).filter(({ cluster }) => cluster !== place.cluster);
      for (const mark of originMarksOf(origin, others)) await this.#writer.write(place, mark);
    }
    const gap = tail.gap && (await this.#writer.fillGap(place, tail.gap));
    const isUnchanged =
      before?.backupNames === tail.backupNames &&
      clock.now() - before.surveyedAt < surveyMsOf(settings) &&
      this.#need === null;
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
    // The first tick of a stop may run beside a regular one, whose result is then newer.
    if (this.#view === before) this.#setView({ ...view, gap });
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
    try {
      const { name, bytes } = await this.#upload(place, need);
      [this.#coveredDivergences, this.#isPruneDue] = [divergences, true];
      log.info(`backup to ${target.text}: ${name} has ${bytes} bytes`);
    } catch (error) {
      if (!this.#isFailure(error)) return;
      const next = `retrying in ${Math.ceil(delayMs / 1_000)} s`;
      log.warn(`backup to ${target.text} failed: ${reasonOf(error)}; ${next}`);
    } finally {
      this.#backoff = { delayMs, until: clock.now() + delayMs };
    }
  }

  /** Writes a label, the backup and its seal, in that order. */
  async #upload(place: ArchivePlace, need: Need): Promise<StoredBackup> {
    const { source, target, settings, clock, log, signal } = this.#deps;
    const rank = source.rank() ?? 0;
    const at = await unusedSecond(this.#deps, this.#view?.backupNames ?? "");
    const name = backupName(place.cluster, at);
    // The listing must precede the read barrier: only then is an unknown end a real gap.
    const { end } = must(this.#view, "no listing");
    const read = { consistency: "linearizable", maxStaleMs: null, minRevision: null } as const;
    const call = { ...internalCall(BEGIN_TIMEOUT_MS, clock), ...read };
    const backup = await source.backups.begin(call);
    // After a snapshot from the leader, the consistency check says nothing about the earlier state.
    let isReplaced = false;
    const isConfirmed = (): boolean => !isReplaced && source.isConfirmed(backup.commands);
    const unsubscribe = source.store.listen((change) => {
      if (change === "restored") isReplaced = !isConfirmed();
    });
    try {
      const points = [backup.position, this.#view?.end];
      await Promise.all(points.map((each) => this.#queue.find(each?.index ?? Infinity)));
      const marks = this.#writer.marksOf(backup, { at, end, newest: this.#view?.end ?? end });
      for (const mark of marks) await this.#writer.write(place, mark);
      const bytes = await uploadBackup({
        backup,
        name,
        target,
        clock,
        signal,
        replacedBytesMax: settings.queueBytesMax,
        peerMs: source.peerMs,
        isConfirmed,
        isFinal: () => this.#isStopping && isUrgent(need),
        objection() {
          if (source.isQuarantined()) return "this node's state has diverged";
          if (isReplaced) return "a snapshot has replaced this node's state";
          return (source.rank() ?? rank) > rank ? "another node has taken over the backup" : null;
        },
      });
      if (!isConfirmed())
        log.warn(`no majority has confirmed the state in ${name} before the stop`);
      if (this.#isStopping) this.#lastBackupIndex = backup.position?.index ?? 0;
      await this.#writer.write(place, sealName({ at, bytes, recipients: target.recipients }));
      return { name, at, bytes };
    } finally {
      unsubscribe();
      backup.release();
    }
  }

  async #prune(place: ArchivePlace): Promise<void> {
    const { settings, target, signal, log } = this.#deps;
    const { keep, partMs, backupMs } = settings;
    const retention = { keep, periodMs: partMs === 0 ? 0 : keep * backupMs };
    this.#isPruneDue = false;
    try {
      await prune(place, retention, { signal, warn: (line) => log.warn(line) });
    } catch (error) {
      if (this.#isFailure(error)) log.warn(`cannot prune ${target.text}: ${reasonOf(error)}`);
    }
  }

  #ageOf({ madeAt }: View, { name }: StoredBackup): number {
    return this.#deps.clock.now() - must(madeAt.get(name), "a backup without an age");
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
