/**
 * Rebuilds the state at a time or revision from a full backup and the log archive after it.
 *
 * A state in a gap of the archive is refused, and so is a time that a wrong clock has made
 * ambiguous. For a time after the end of the archive, a restore takes the last state and warns. An
 * undo refuses such a time, because it could delete keys that existed then.
 */
import { type LogRange, WallClocks } from "../../core/kv/mvcc/wall-clocks.ts";
import type { KvStore } from "../../core/kv/store.ts";
import { MalformedError, NewerFormatError } from "../../lib/bytes.ts";
import { formatTime } from "../../lib/time.nodejs.ts";
import { OperatorError } from "../../lib/operator-error.ts";
import { ambiguityMessage } from "../../service/history.ts";
import {
  isInDoubtfulJump,
  isOneLog,
  joinClocks,
  type LogClocks,
  readClocks,
} from "./archive-clocks.ts";
import {
  archiveFolder,
  beginsFork,
  byDate,
  comparePoints,
  type EntryId,
  type Label,
  type Place,
  type Start,
} from "../layout/archive-format.ts";
import type { BackupContent, ReadBackupOptions } from "./backup-content.ts";
import type { PlacedBackup } from "../layout/backup-order.ts";
import { flagOf, type Identities, identitiesOf } from "./decryption.ts";
import { applyPart, loadState, type ReplayState as State } from "./log-replay.ts";
import { type ReadPart, readPartsAfter } from "./part-reader.ts";
import { pathOf } from "../targets/target.ts";
import { beginningOf, type Timeline } from "../layout/timelines.ts";

export interface Replayed extends Required<Omit<BackupContent, "close">> {
  readonly store: KvStore;
}

/** The requested state precedes a timeline. */
export class TooEarlyError extends OperatorError {}

/** The requested state. The latest one has no time, and an infinite revision and index. */
export interface Goal {
  readonly time: number | null;
  readonly revision: number;
  readonly index: number;
}

export class Replay {
  readonly #timeline: Timeline;
  readonly #goal: Goal;
  readonly #options: ReadBackupOptions;
  readonly #identities: Identities;
  /** The clocks from the last loaded backup to the end of the archive. */
  #clocks: WallClocks | undefined;
  /** The same clocks, with the log that they are from. */
  #later: LogClocks | null = null;
  /** The clocks of the named backup, if there are other generations to compare with it. */
  #named: LogClocks | null = null;
  /** The generations that turned out to have another log than the named backup. */
  readonly #foreign = new Set<number>();
  /** Why the newest backup that was tried could not be used, or null. */
  #failure: OperatorError | null = null;
  #oldest = "";
  #replayedBytes = 0;

  constructor(timeline: Timeline, goal: Goal, options: ReadBackupOptions) {
    this.#timeline = timeline;
    this.#goal = goal;
    this.#options = options;
    this.#identities = identitiesOf(options);
  }

  async run(): Promise<Replayed> {
    const { backups, named } = this.#timeline;
    if (named !== undefined && backups[0]?.generation !== backups.at(-1)?.generation)
      this.#named = await this.#load(named).then((state) => state && this.#clocksOf(state));
    for (const backup of this.#candidates()) {
      const replayed = await this.#replayFrom(backup);
      if (replayed !== null) return replayed;
    }
    throw (
      this.#failure ??
      new TooEarlyError(
        `${this.#name} does not reach back that far: it begins with ${this.#oldest}${this.#hint}`,
      )
    );
  }

  /** The backups worth loading, newest first. Only their contents tell which precede the goal. */
  *#candidates(): Generator<PlacedBackup> {
    const { backups } = this.#timeline;
    const { time, revision } = this.#goal;
    let earliest = Number.POSITIVE_INFINITY;
    for (const backup of backups.toReversed()) {
      // The newest backup has the latest clocks. A date after that of a later backup is wrong.
      const isNeeded = backup === backups.at(-1) || backup.at > earliest;
      const fits =
        time === null ? (backup.label?.revision ?? 0) <= revision : backup.at <= time || isNeeded;
      // An idle cluster had the state of its oldest backup earlier, too.
      if (fits || backup === backups[0]) yield backup;
      earliest = Math.min(earliest, backup.at);
    }
  }

  /** Returns null if an older backup is needed. */
  async #replayFrom(backup: PlacedBackup): Promise<Replayed | null> {
    const state = await this.#load(backup);
    if (state === null || (await this.#isForeign(state))) return null;
    const { store } = state;
    const range = await this.#rangeOfGoal(state);
    const writtenAt = this.#timeOf(store);
    const since = writtenAt && Math.max(writtenAt, beginningOf(this.#timeline, store.revision));
    this.#oldest = describeState(store.revision, since);
    if (store.revision > this.#goal.revision || this.#reachOf(store) >= range.from) return null;
    if (state.meta.index > this.#goal.index) return null;
    const outcome = await this.#advance(state, range);
    if ((this.#goal.time ?? Infinity) < beginningOf(this.#timeline, store.revision)) return null;
    if (state.mismatch === null) return this.#finish(state, outcome);
    // The writer of that part may have diverged. If so, a later part confirms this replay.
    await this.#apply(state, () => state.mismatch === null);
    if (state.mismatch !== null && state.isConfirmed) throw state.mismatch;
    if (state.mismatch !== null) return this.#reject(state.mismatch, backup, "is not confirmed");
    store.clear();
    const again = await this.#load(backup);
    return again && this.#finish(again, await this.#advance(again, range));
  }

  /** State format 7 does not record when its clock begins, but a later backup may. */
  #reachOf(store: KvStore): number {
    const next = this.#clocks?.logged.findLast(({ since }) => since === store.clusterTime + 1);
    const own = store.times.clocks.logged.at(-1);
    return next !== undefined && next.offset === own?.offset ? next.since : reachOf(store);
  }

  /** Returns null if the backup is damaged. */
  async #load(backup: PlacedBackup): Promise<State | null> {
    try {
      return await loadState(this.#timeline, backup, this.#options);
    } catch (error) {
      if (isDamage(error)) return this.#reject(error, backup, "is damaged");
      throw error;
    }
  }

  #reject(error: OperatorError, backup: PlacedBackup, why: string): null {
    const { target, backups } = this.#timeline;
    this.#failure ??= error;
    if (backup !== backups[0])
      this.#options.onWarning?.(`${target.text}/${backup.name} ${why}: trying an older one`);
    return null;
  }

  /** A named backup excludes other logs. Otherwise each stands for its time. */
  async #isForeign(state: State): Promise<boolean> {
    const [named, { generation }] = [this.#named, state];
    if (named === null || named.generation === generation) return false;
    if (!isOneLog(named, await this.#clocksOf(state, named.until))) this.#foreign.add(generation);
    return this.#foreign.has(generation);
  }

  #clocksOf(state: State, needed?: number): Promise<LogClocks> {
    return readClocks(state, this.#partsAfter(state), needed);
  }

  async #rangeOfGoal(state: State): Promise<LogRange> {
    const { time } = this.#goal;
    if (time === null) return { from: Number.POSITIVE_INFINITY, to: Number.POSITIVE_INFINITY };
    const later = this.#later;
    // Within a generation, parts are read only as far as the later clocks do not reach back.
    const needed = later?.generation === state.generation ? later.clocks[0]?.since : undefined;
    this.#later = joinClocks(await this.#clocksOf(state, needed), later);
    if (this.#later.clocks.length === 0) throw this.#noTimesError();
    this.#clocks = new WallClocks(this.#later.clocks);
    return this.#clocks.rangeOf(time);
  }

  /** Applies entries up to the goal. `first` is the revision where `range` begins. */
  async #advance(state: State, range: LogRange): Promise<{ isReached: boolean; first: number }> {
    const { store } = state;
    let first: number | null = null;
    const isAtGoal = () =>
      store.revision >= this.#goal.revision || state.meta.index >= this.#goal.index;
    const isStopped = await this.#apply(state, (next) => {
      const time = store.times.clocks.after(next.time);
      if (time >= range.from) first ??= store.revision;
      return isAtGoal() || time >= range.to;
    });
    const isReached = isStopped || isAtGoal() || reachOf(store) >= range.to;
    return { isReached, first: first ?? store.revision };
  }

  /** Applies entries until `isDone`, and then returns true. Returns false if none are left. */
  async #apply(state: State, isDone: (next: EntryId) => boolean): Promise<boolean> {
    for await (const read of this.#partsAfter(state)) {
      this.#options.onProgress?.("replayed", (this.#replayedBytes += read.bytes));
      for (const next of applyPart(state, read, `. ${this.#lastRestorable(state)}`))
        if (isDone(next)) return true;
    }
    return false;
  }

  #partsAfter(state: State): AsyncIterable<ReadPart> {
    return readPartsAfter(this.#timeline, state, this.#identities);
  }

  /** Throws OperatorError unless the state is the requested one, or the last of the archive. */
  #finish(state: State, { isReached, first }: { isReached: boolean; first: number }): Replayed {
    const { store, backup, meta, configuration } = state;
    const { target, named, listing } = this.#timeline;
    const { time, revision } = this.#goal;
    if (time !== null && store.times.oldest === null) throw this.#noTimesError();
    if (time !== null && first !== store.revision)
      throw new OperatorError(ambiguityMessage(time, { first, last: store.revision }));
    if (store.revision > revision)
      throw new OperatorError(`there was no revision ${revision}: use ${store.revision}`);
    // A backup has everything that was written before the time in its name.
    const end = isReached || time === backup.at ? null : this.#describeEnd(state);
    if (time !== null && this.#later !== null && isInDoubtfulJump(this.#later, time)) {
      throw new OperatorError(
        "the logged clock jumps over that time, and missing log entries hide whether the cluster " +
          `was down or the clock was wrong. ${this.#lastRestorable(state)}`,
      );
    }
    if (end !== null && Number.isFinite(revision))
      throw new OperatorError(`${end}: use that revision or an earlier one${this.#hint}`);
    if (end !== null && Number.isFinite(this.#goal.index))
      throw new OperatorError(`${end}, before the log entry ${this.#goal.index}${this.#hint}`);
    const begun = listing.labels.at(-1)?.revision ?? 0;
    if (end !== null && begun > store.revision)
      this.#options.onWarning?.(`${end}, but an unfinished backup had begun at revision ${begun}`);
    if (named !== undefined && named.generation !== state.generation) {
      this.#options.onWarning?.(
        `the log archive has a gap between ${named.name} and ${backup.name}: if the cluster's ` +
          "data was rolled back in that gap, they are from different timelines",
      );
    }
    return {
      file: pathOf(target, backup.name),
      timeline: this.#timeline,
      store,
      meta: { index: meta.index, term: meta.term, time: meta.time, configuration },
      time: this.#timeOf(store),
      earlyEnd: time === null ? null : end,
    };
  }

  /** Throws OperatorError if the replay has ended at a gap, and not at the end of the archive. */
  #describeEnd(state: State): string {
    const { store, lastGeneration, meta } = state;
    const here = { generation: lastGeneration, index: meta.index };
    const problem = state.problem?.message ?? this.#describeGap(state, here);
    const last = describeState(store.revision, this.#timeOf(store));
    if (problem === null) return `${this.#name} ends with ${last}`;
    const next = this.#timeline.backups.find((each) => comparePoints(each, here) > 0)?.label;
    const after = next ? `. The next is revision ${next.revision}` : "";
    throw new OperatorError(`${problem}. ${this.#lastRestorable(state)}${after}`);
  }

  /** Returns null if the location has nothing after `here`. */
  #describeGap({ backup, store }: State, here: Place): string | null {
    const { target, cluster, listing, backups } = this.#timeline;
    // The loss of a cluster can interrupt a backup. Its label then promises nothing, and the replay
    // may have found all entries of its generation in another one. Two backups that began in
    // the same second have one name, and only the one that was loaded exists.
    const stored = byDate(backups);
    const isInterrupted = ({ at }: Label): boolean =>
      at === backup.at || (!stored.has(at) && !listing.seals.has(at));
    const isMissed = ({ generation, index }: Place): boolean =>
      index > here.index ||
      (generation > here.generation && beginsFork(listing.starts, generation));
    const hasLostLabel = ({ generation, isFork }: Start): boolean =>
      isFork && !listing.labels.some((label) => label.generation === generation);
    const starts = [
      ...listing.parts.filter(isMissed).map((part) => ({ ...part, index: part.first - 1 })),
      ...backups.filter(({ label }) => label === null),
      ...listing.labels.filter((label) => !isInterrupted(label)),
      ...listing.starts.filter(hasLostLabel).map((start) => ({ ...start, index: 0 })),
    ];
    const [next] = starts
      .filter((each) => comparePoints(each, here) > 0 && !this.#foreign.has(each.generation))
      .sort(comparePoints);
    // Without a label, only its date tells where a backup is.
    const time = Math.max(store.times.clocks.timeAt(store.clusterTime) ?? 0, backup.at);
    const unlabeled = backups.filter((each) => each.index === 0);
    const { name } = next ?? unlabeled.find(({ at }) => at > time) ?? {};
    if (name === undefined) return null;
    const last = next?.index ?? 0;
    const entries = last > here.index ? `${here.index + 1} to ${last}` : `after ${here.index}`;
    const folder = `${target.text}/${archiveFolder(cluster)}`;
    return `${folder} lacks the log entries ${entries}, before ${name}`;
  }

  get #name(): string {
    const { target, cluster, all } = this.#timeline;
    return all.length > 1 ? `this timeline of cluster ${cluster} in ${target.text}` : target.text;
  }

  get #hint(): string {
    const text = ". To use another timeline there, name one of its backups";
    return this.#timeline.all.length > 1 ? text : "";
  }

  #lastRestorable({ store }: State): string {
    const last = describeState(store.revision, this.#timeOf(store));
    const flag = flagOf("to", this.#options);
    return `The last state before that is ${last}: use ${flag} ${store.revision}`;
  }

  /** The time of the store's revision, corrected by later clocks if they were read. */
  #timeOf({ times, revision }: KvStore): number | null {
    return times.timeOf(revision, this.#clocks);
  }

  #noTimesError(): OperatorError {
    const { text } = this.#timeline.target;
    return new TooEarlyError(`the cluster in ${text} did not record times yet: use a revision`);
  }
}

/** Whether reading a backup or a part failed because of its contents. */
export function isDamage(error: unknown): error is OperatorError {
  const cause = error instanceof OperatorError ? error.cause : null;
  return cause instanceof MalformedError && !(cause instanceof NewerFormatError);
}

/** The cluster time up to which a store knows what happened. */
export function reachOf({ times, clusterTime }: KvStore): number {
  return times.clocks.after(clusterTime);
}

export function describeState(revision: number, time: number | null): string {
  return `revision ${revision}${time === null ? "" : ` at ${formatTime(time)}`}`;
}
