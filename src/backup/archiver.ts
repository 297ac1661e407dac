/**
 * Runs the backups and the log archive of a node. In each tick, it lists the location, asks
 * `nextStep` what to do, and does that. It has no clock, timer or file of its own, so that the
 * simulator can run it.
 */
import { Readable } from "node:stream";
import type { RaftNode } from "../core/driver/node.ts";
import type { KvStore } from "../core/kv/store.ts";
import { asIndex } from "../core/raft/types.ts";
import { AssertionError, assert, must } from "../lib/assert.ts";
import type { Clock } from "../lib/clock.ts";
import type { Log } from "../lib/log.ts";
import { internalCall } from "../net/request/call.ts";
import type { Backup, BackupHealth, Backups, LastBackup } from "../service/backups.ts";
import {
  archiveFolder,
  type EntryId,
  encodePart,
  fingerprintOf,
  labelName,
  type Origin,
  type Point,
  partName,
  sealName,
  startName,
} from "./archive-format.ts";
import { flushArchive, type Progress } from "./archive-flush.ts";
import { prune } from "./archive-pruning.ts";
import { ArchiveQueue, type LogSource } from "./archive-queue.ts";
import {
  type BackupSettings,
  hasBase,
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
import { unusedSecond, uploadBackup } from "./backup-upload.ts";
import { type BackupTarget, backupName, reasonOf, type StoredBackup } from "./target.ts";
import { originMarksOf } from "./timelines.ts";

/** The longest delay before a backup is attempted again. */
const RETRY_MS = 5 * 60_000;
/** The timeout for the read barrier. It need not outlast an election, as a failure is retried. */
const BEGIN_TIMEOUT_MS = 30_000;

/** What the archiver needs from its node. */
export interface BackupSource {
  readonly core: LogSource;
  readonly node: Pick<RaftNode<unknown>, "whenReached">;
  readonly store: Pick<KvStore, "digest" | "revision" | "bumpRevision">;
  readonly backups: Pick<Backups, "begin">;
  /** See `backupRankOf`. */
  rank(): number | null;
  /** The number of voters. */
  voters(): number;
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
  tickNow(): void;
  /** Fires at shutdown. */
  readonly signal: AbortSignal;
}

export class Archiver implements BackupHealth {
  readonly #deps: ArchiverDeps;
  readonly #queue: ArchiveQueue;
  readonly #startedAt: number;
  #view: View | null = null;
  /** Why a backup is needed, and since when no node has made one or continued the archive. */
  #need: { readonly need: Need; readonly end: Point | null; readonly since: number } | null = null;
  /** When the first listing began that has failed or is still running. */
  #unansweredSince: number | null = null;
  /** The last generation that differed from this node's log. The queue may drop the evidence. */
  #foreignGeneration: number | null = null;
  #task: Situation["task"] = null;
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
    this.#queue = new ArchiveQueue(deps.settings.queueBytesMax, deps.clock);
    this.#startedAt = deps.clock.now();
  }

  /** Queues entries as they are applied. Asks for a tick when they fill a part. */
  follow(): void {
    const { source, settings, clock, signal } = this.#deps;
    const queue = this.#queue;
    let bytesAtTick = 0;
    const collect = (): void => {
      if (signal.aborted) return;
      queue.collect(source.core, source.store.revision);
      source.node.whenReached(asIndex(queue.lastIndex + 1), collect);
      bytesAtTick = Math.min(bytesAtTick, queue.bytes);
      if (queue.bytes < bytesAtTick + partBytesOf(settings)) return;
      bytesAtTick = queue.bytes;
      clock.defer(() => this.#deps.tickNow());
    };
    if (settings.partMs > 0) collect();
  }

  get last(): LastBackup | null {
    const newest = this.#view?.survey.backups.at(-1);
    if (newest === undefined) return null;
    return { at: newest.at, bytes: newest.bytes, to: this.#deps.target.text };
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
    const endsEarly = this.#lacks(view.end) && (view.end?.index ?? 0) < this.#queue.lastIndex;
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
    const base = {
      index: this.#lastBackupIndex,
      revision: view?.survey.base?.label?.revision ?? 1,
    };
    if (view === null || !hasBase(view) || view.survey.hasHole) return base;
    const end = view.end?.index ?? 0;
    // Without a leader, a node cannot catch up with an archive that its peers have continued.
    const isBehind = end > this.#queue.lastIndex && this.#deps.source.rank() === null;
    const index = Math.max(base.index, isBehind || !this.#lacks(view.end) ? end : 0);
    return { index, revision: Math.max(base.revision, this.#queue.releasedRevision) };
  }

  /** Must be called every `tickMsOf`. An upload or prune continues after it has resolved. */
  async tick(): Promise<void> {
    if (!this.#isStopping) await this.#tick();
  }

  async #tick(): Promise<void> {
    const { source, target, clock, log, pause } = this.#deps;
    // A backup with a provisional id would never be pruned, and `quorate restore` would find
    // backups of two clusters.
    const cluster = source.clusterId();
    if (cluster === null || source.isQuarantined()) return;
    const place = { target, cluster, pause };
    try {
      this.#unansweredSince ??= clock.now();
      if (!this.#isIdle) await this.#look(place);
      this.#unansweredSince = null;
      await this.#act(place);
      await this.#checkForFork(place);
      if (this.#warned.delete("target")) log.info(`${target.text} is reachable again`);
    } catch (error) {
      if (!this.#isFailure(error)) return;
      const text = `backup to ${target.text} failed: ${reasonOf(error)}; retrying`;
      if (!this.#warned.has("target")) this.#warnOnce("target", text);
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

  async #act(place: ArchivePlace): Promise<void> {
    const situation = this.#situationIn(must(this.#view, "no listing"));
    const step = nextStep(situation, this.#noteNeed(situation));
    switch (step.kind) {
      case "wait":
        return;
      case "append": {
        const end = await this.#append(place, step.after);
        return this.#setView({ ...must(this.#view, "no listing"), end });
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
      hasGap: this.#lacks(view.end),
      queue: this.#queue,
      rank: source.rank(),
      voters: source.voters(),
      backupAgeMs: newest === undefined ? null : this.#ageOf(view, newest),
      hasDivergence: source.divergences() > this.#coveredDivergences,
      task: this.#task,
      isPruneDue: this.#isPruneDue,
      isBackingOff: clock.now() < this.#backoff.until && !this.#isStopping,
      isStopping: this.#isStopping,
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
    const tail = await findTail(place, before?.end ?? null);
    const origin = tail.hasOrigin ? null : source.origin();
    if (origin !== null) {
      const others = (await timelinesAt(place)).filter(({ cluster }) => cluster !== place.cluster);
      for (const mark of originMarksOf(origin, others)) await this.#write(place, mark, []);
    }
    // The node that began a generation lacked some entries. This one may still have them.
    const { gap } = tail;
    if (gap !== null && !this.#lacks(gap.after) && this.#queue.lastIndex > gap.after.index) {
      const { index } = await this.#append(place, gap.after);
      // The later entries are needed to continue the new generation.
      this.#queue.release(Math.min(index, gap.until));
    }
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
    // The first tick of a stop may run beside a regular one, whose result is then newer.
    if (this.#view === before) this.#setView(view);
  }

  #setView(view: View): void {
    this.#view = view;
    if (view.end !== null && !this.#lacks(view.end)) this.#queue.release(view.end.index);
  }

  /** Archives the entries after `after`, and resolves to the new end. */
  async #append(place: ArchivePlace, after: Point): Promise<Point> {
    this.#queue.release(after.index);
    const entries = [...this.#queue.entries];
    const last = must(entries.at(-1), "nothing to archive");
    assert(entries[0]?.index === after.index + 1, "a part would leave a hole");
    const part = {
      generation: after.generation,
      first: after.index + 1,
      index: last.index,
      offset: after.offset + this.#queue.sizeUpTo(last.index),
      fingerprint: this.#fingerprint(last),
    };
    await this.#write(place, partName(part), encodePart(entries, this.#deps.source.store.digest));
    return part;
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
      const { name, bytes } = await this.#upload(place);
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
  async #upload(place: ArchivePlace): Promise<StoredBackup> {
    const { source, target, settings, clock, signal } = this.#deps;
    const rank = source.rank() ?? 0;
    const at = await unusedSecond(this.#deps, this.#view?.backupNames ?? "");
    const name = backupName(place.cluster, at);
    // The listing must precede the read barrier: only then is an unknown end a real gap.
    const { end } = must(this.#view, "no listing");
    const read = { consistency: "linearizable", maxStaleMs: null, minRevision: null } as const;
    const call = { ...internalCall(BEGIN_TIMEOUT_MS, clock), ...read };
    const backup = await source.backups.begin(call);
    try {
      for (const mark of this.#marksOf(backup, { at, end })) await this.#write(place, mark, []);
      const bytes = await uploadBackup({
        backup,
        name,
        target,
        clock,
        signal,
        replacedBytesMax: settings.queueBytesMax,
        isConfirmed: () => source.isConfirmed(backup.commands),
        objection() {
          if (source.isQuarantined()) return "this node's state has diverged";
          return (source.rank() ?? rank) > rank ? "another node has taken over the backup" : null;
        },
      });
      if (this.#isStopping) this.#lastBackupIndex = backup.position?.index ?? 0;
      await this.#write(place, sealName({ at, bytes, recipients: target.recipients }), []);
      return { name, at, bytes };
    } finally {
      backup.release();
    }
  }

  /**
   * The names of the files that precede a backup. It starts a new generation, unless this node can
   * continue the archive from `end`.
   */
  #marksOf(backup: Backup, { at, end }: { at: number; end: Point | null }): readonly string[] {
    const position = must(backup.position, "a backup without a log position");
    const { index } = position;
    const label = {
      index,
      fingerprint: this.#fingerprint(position),
      at,
      revision: backup.revision,
    };
    const newest = this.#view?.end ?? end;
    const from = [newest, end].find((each) => each !== null && !this.#lacks(each));
    if (from) {
      const offset = from.offset + this.#queue.sizeUpTo(index);
      return [labelName({ ...label, generation: from.generation, offset })];
    }
    const generation = (newest?.generation ?? 0) + 1;
    // The backup has all committed entries, so an archive that ends later is from another log.
    const isFork =
      end?.generation === generation - 1 &&
      (end.index > index || end.generation === this.#foreignGeneration);
    return [startName({ generation, isFork }), labelName({ ...label, generation, offset: 0 })];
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

  #write({ target, cluster }: ArchivePlace, name: string, pieces: Iterable<Buffer>): Promise<void> {
    const source = Readable.from(pieces, { objectMode: false });
    return target.write(`${archiveFolder(cluster)}/${name}`, source, this.#deps.signal);
  }

  /** Whether the archive ends with an entry that this node does not have. */
  #lacks(end: Point | null): boolean {
    if (end === null) return false;
    const own = this.#deps.settings.partMs === 0 ? null : this.#queue.idAt(end.index);
    if (own === null) return true;
    const isForeign = this.#fingerprint(own) !== end.fingerprint;
    if (isForeign) this.#foreignGeneration = end.generation;
    return isForeign;
  }

  #fingerprint(entry: EntryId): string {
    return fingerprintOf(entry, this.#deps.source.store.bumpRevision);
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
