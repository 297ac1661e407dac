/** Rebuilds the state at a time or revision from a full backup and the log archive after it. */
import { type LogRange, WallClocks } from "../core/kv/mvcc/wall-clocks.ts";
import { KvStore } from "../core/kv/store.ts";
import { AssertionError } from "../lib/assert.ts";
import { MalformedError, NewerFormatError } from "../lib/bytes.ts";
import { formatExactTime, formatTime } from "../lib/node-time.ts";
import { OperatorError } from "../lib/operator-error.ts";
import { ambiguityMessage } from "../service/history.ts";
import { joinClocks } from "./archive-clocks.ts";
import { archiveFolder, comparePoints, type EntryId, type Place } from "./archive-format.ts";
import type { BackupContent, ReadBackupOptions, RestorePoint } from "./backup-content.ts";
import { explained, type Location, readSource } from "./backup-file.ts";
import type { PlacedBackup } from "./backup-order.ts";
import { Identities } from "./decryption.ts";
import { type ReadPart, readParts } from "./part-reader.ts";

/** A revision in this range may be a Unix time in seconds, from 2001 to 2096. */
const UNIX_SECONDS = { min: 1e9, max: 4e9 };

export interface Replayed extends BackupContent {
  readonly store: KvStore;
  /** When the revision was written, in Unix milliseconds; null if that was not recorded. */
  readonly time: number | null;
  /** If the archive ends before the requested time, says where. Later writes may have been lost. */
  readonly earlyEnd: string | null;
}

interface ReplayOptions extends ReadBackupOptions {
  /** The keys of `identityFile`, if it was read already. It may be a pipe. */
  readonly identities?: Identities;
}

/** Rebuilds the state at `to`. Rejects with an OperatorError that says what can be restored. */
export async function replay(
  location: Location,
  to: RestorePoint,
  options: ReplayOptions,
): Promise<Replayed> {
  const { at, revision = Number.POSITIVE_INFINITY }: { at?: Date; revision?: number } =
    to === "latest" ? {} : to;
  const time = at?.getTime() ?? null;
  if (time !== null && time > Date.now()) {
    throw new OperatorError(`${formatExactTime(time)} is in the future: use an earlier time`);
  }
  try {
    return await new Replay(location, { time, revision }, options).run();
  } catch (error) {
    const mayBeTime = revision >= UNIX_SECONDS.min && revision < UNIX_SECONDS.max;
    if (mayBeTime && error instanceof OperatorError)
      error.message += `. A number is a revision: for a Unix time, use --to @${revision}`;
    throw error;
  }
}

/** The requested state. The latest one has no time, and an infinite revision. */
interface Goal {
  readonly time: number | null;
  readonly revision: number;
}

/** A state that is being rebuilt. */
interface State {
  readonly backup: PlacedBackup;
  readonly generation: number;
  readonly store: KvStore;
  meta: EntryId;
  /** Whether the digest of any part has matched, which shows that the backup is sound. */
  isConfirmed: boolean;
  /** The refusal for a part whose digest did not match, unless a later part's has matched since. */
  mismatch: OperatorError | null;
  /** Why the next part cannot be read, or null. */
  problem: string | null;
}

class Replay {
  readonly #location: Location;
  readonly #goal: Goal;
  readonly #options: ReadBackupOptions;
  readonly #identities: Identities;
  /** The clocks from the last loaded backup to the end of the archive. */
  #clocks = new WallClocks();
  /** Distinguishes clusters that have one id, because they were restored from one backup. */
  #bumpRevision: number | null = null;
  /** The generations of such other clusters. */
  readonly #foreign = new Set<number>();
  /** Backups without a label whose contents are older than their date says. */
  readonly #misdated = new Set<PlacedBackup>();
  /** Why the newest backup that was tried could not be used, or null. */
  #failure: OperatorError | null = null;
  #oldest = "";
  #replayedBytes = 0;

  constructor(location: Location, goal: Goal, options: ReplayOptions) {
    this.#location = location;
    this.#goal = goal;
    this.#options = options;
    this.#identities = options.identities ?? new Identities(options.identityFile);
  }

  async run(): Promise<Replayed> {
    const { target, backups, named, isShared } = this.#location;
    if (named !== undefined && backups[0]?.generation !== backups.at(-1)?.generation)
      this.#bumpRevision = await this.#bumpRevisionOf(named);
    for (const backup of backups.filter((_, at) => this.#mayFit(at)).reverse()) {
      const replayed = await this.#replayFrom(backup);
      if (replayed !== null) return replayed;
    }
    const others = isShared ? ". To use another cluster's backups there, name one of them" : "";
    throw (
      this.#failure ??
      new OperatorError(
        `${target.text} does not reach back that far: it begins with ${this.#oldest}${others}`,
      )
    );
  }

  async #bumpRevisionOf(backup: PlacedBackup): Promise<number | null> {
    return (await this.#load(backup))?.store.bumpRevision ?? null;
  }

  /** Whether a backup is worth loading. Only its contents tell whether it precedes the goal. */
  #mayFit(at: number): boolean {
    const [backup, ...later] = this.#location.backups.slice(at);
    const { time, revision } = this.#goal;
    // An idle cluster had the state of its oldest backup earlier, too.
    if (backup === undefined || at === 0) return true;
    if (time === null) return (backup.label?.revision ?? 0) <= revision;
    // The newest backup has the latest clocks. A date after that of a later backup is wrong.
    return backup.at <= time || later.length === 0 || later.some((each) => each.at < backup.at);
  }

  /** Returns null if an older backup is needed. */
  async #replayFrom(backup: PlacedBackup): Promise<Replayed | null> {
    const state = await this.#load(backup);
    if (state === null || !this.#isOwnCluster(state)) return null;
    // A wrong date has placed a backup without a label after a newer one.
    if (backup.label === null && state.meta.index < backup.index) {
      this.#misdated.add(backup);
      return null;
    }
    const { store } = state;
    const range = await this.#rangeOfGoal(state);
    if (store.revision > this.#goal.revision || reachOf(store) >= range.from) {
      this.#oldest = describeState(store.revision, this.#timeOf(store));
      return null;
    }
    const outcome = await this.#advance(state, range);
    if (state.mismatch === null) return this.#finish(state, outcome);
    // The writer of that part may have diverged. If so, a later part confirms this replay.
    await this.#apply(state, () => state.mismatch === null);
    if (state.mismatch !== null && state.isConfirmed) throw state.mismatch;
    if (state.mismatch !== null) return this.#reject(state.mismatch, backup, "is not confirmed");
    store.clear();
    const again = await this.#load(backup);
    return again && this.#finish(again, await this.#advance(again, range));
  }

  /** Returns null if the backup is damaged. */
  async #load(backup: PlacedBackup): Promise<State | null> {
    const { target, listing } = this.#location;
    const file = `${target.text}/${backup.name}`;
    try {
      const bytes = await explained(file, () => target.read(backup.name));
      const { store, meta } = await readSource({ file, bytes }, this.#options, this.#identities);
      if (!(store instanceof KvStore)) throw new OperatorError(`${file} is a snapshot of etcd`);
      // Two nodes that began a backup in the same second have left two labels.
      const label = listing.labels.findLast((each) => {
        return each.at === backup.at && each.index === meta.index;
      });
      const next = listing.parts.find(({ first, index }) => {
        return first <= meta.index + 1 && index > meta.index;
      });
      const generation = label?.generation ?? (backup.generation || (next?.generation ?? 0));
      return { backup, generation, store, meta, isConfirmed: false, mismatch: null, problem: null };
    } catch (error) {
      if (isDamage(error)) return this.#reject(error, backup, "is damaged");
      throw error;
    }
  }

  #reject(error: OperatorError, backup: PlacedBackup, why: string): null {
    const { target, backups } = this.#location;
    this.#failure ??= error;
    if (backup !== backups[0])
      this.#options.onWarning?.(`${target.text}/${backup.name} ${why}: trying an older one`);
    return null;
  }

  /** A named backup excludes the other clusters with its id. Otherwise each stands for its time. */
  #isOwnCluster({ store: { bumpRevision }, generation }: State): boolean {
    const isOther = bumpRevision !== (this.#bumpRevision ?? bumpRevision);
    if (isOther && this.#location.named !== undefined) {
      this.#foreign.add(generation);
      return false;
    }
    if (isOther) this.#clocks = new WallClocks();
    this.#bumpRevision = bumpRevision;
    return true;
  }

  async #rangeOfGoal(state: State): Promise<LogRange> {
    const { time } = this.#goal;
    if (time === null) return { from: Number.POSITIVE_INFINITY, to: Number.POSITIVE_INFINITY };
    const { index, time: clusterTime } = state.meta;
    const backup = { clocks: state.store.times.clocks.logged, index, time: clusterTime };
    const clocks = await joinClocks(backup, this.#partsAfter(state), this.#clocks.logged);
    if (clocks.length === 0) throw this.#noTimesError();
    this.#clocks = new WallClocks(clocks);
    return this.#clocks.rangeOf(time);
  }

  /** Applies entries up to the goal. `first` is the revision where `range` begins. */
  async #advance(state: State, range: LogRange): Promise<{ isReached: boolean; first: number }> {
    const { store } = state;
    let first: number | null = null;
    const isStopped = await this.#apply(state, (next) => {
      const time = store.times.clocks.after(next.time);
      if (time >= range.from) first ??= store.revision;
      return store.revision >= this.#goal.revision || time >= range.to;
    });
    const isReached =
      isStopped || store.revision >= this.#goal.revision || reachOf(store) >= range.to;
    return { isReached, first: first ?? store.revision };
  }

  /** Applies entries until `isDone`, and then returns true. Returns false if none are left. */
  async #apply(state: State, isDone: (next: EntryId) => boolean): Promise<boolean> {
    for await (const read of this.#partsAfter(state)) {
      const { part, problem, bytes } = read;
      // Skip parts that are already applied or would leave a gap. Parts may overlap, so a later one
      // may still fit.
      if (part.first > state.meta.index + 1 || part.index <= state.meta.index) continue;
      state.problem = problem === null ? null : (state.problem ?? problem.message);
      this.#options.onProgress?.("replayed", (this.#replayedBytes += bytes));
      if (problem === null && this.#applyPart(state, read, isDone)) return true;
    }
    return false;
  }

  #applyPart(state: State, read: ReadPart, isDone: (next: EntryId) => boolean): boolean {
    const { store } = state;
    const advice = this.#lastRestorable(state);
    try {
      for (const entry of read.entries) {
        if (entry.index <= state.meta.index) continue;
        if (isDone(entry)) return true;
        if (entry.kind === "command") store.apply(entry.data, entry.time);
        // A node frees compacted history in the background.
        store.purge(Number.POSITIVE_INFINITY);
        state.meta = entry;
      }
    } catch (cause) {
      if (!(cause instanceof AssertionError)) throw cause;
      throw new OperatorError(`cannot replay ${read.file}: ${cause.message}. ${advice}`, { cause });
    }
    if (store.digest === read.digest) [state.isConfirmed, state.mismatch] = [true, null];
    else {
      const text = `${read.file} does not lead to the state that it records. ${advice}`;
      state.mismatch ??= new OperatorError(text);
    }
    return false;
  }

  #partsAfter({ generation, meta }: State): AsyncIterable<ReadPart> {
    const { parts } = this.#location.listing;
    const after = parts.filter((part) => part.generation === generation && part.index > meta.index);
    return readParts(this.#location, after, this.#identities);
  }

  /** Throws OperatorError unless the state is the requested one, or the last of the archive. */
  #finish(state: State, { isReached, first }: { isReached: boolean; first: number }): Replayed {
    const { store, backup, meta } = state;
    const { target, named } = this.#location;
    const { time, revision } = this.#goal;
    if (time !== null && store.times.oldest === null) throw this.#noTimesError();
    if (time !== null && first !== store.revision)
      throw new OperatorError(ambiguityMessage(time, { first, last: store.revision }));
    if (store.revision > revision)
      throw new OperatorError(`there was no revision ${revision}: use ${store.revision}`);
    // A backup has everything that was written before the time in its name.
    const end = isReached || time === backup.at ? null : this.#describeEnd(state);
    if (end !== null && Number.isFinite(revision))
      throw new OperatorError(`${end}: use that revision or an earlier one`);
    if (named !== undefined && named.generation !== state.generation) {
      this.#options.onWarning?.(
        `the log archive has a gap between ${named.name} and ${backup.name}: if one backup was ` +
          "restored twice with --keep-revisions, they may be from different clusters",
      );
    }
    return {
      file: `${target.text}/${backup.name}`,
      store,
      meta: { index: meta.index, term: meta.term, time: meta.time },
      time: this.#timeOf(store),
      earlyEnd: time === null ? null : end,
    };
  }

  /** Throws OperatorError if the replay has ended at a gap, and not at the end of the archive. */
  #describeEnd(state: State): string {
    const { store, generation, meta } = state;
    const here = { generation, index: meta.index };
    const problem = state.problem ?? this.#describeGap(state, here);
    const last = describeState(store.revision, this.#timeOf(store));
    if (problem === null) return `${this.#location.target.text} ends with ${last}`;
    const next = this.#location.backups.find((each) => comparePoints(each, here) > 0)?.label;
    const after = next ? `. The next is revision ${next.revision}` : "";
    throw new OperatorError(`${problem}. ${this.#lastRestorable(state)}${after}`);
  }

  /** Returns null if the location has nothing after `here`. */
  #describeGap({ backup, store }: State, here: Place): string | null {
    const { target, cluster, listing, backups } = this.#location;
    const starts = [
      ...listing.parts.map((part) => ({ ...part, index: part.first - 1 })),
      ...listing.labels,
    ];
    const [next] = starts
      .filter((each) => comparePoints(each, here) > 0 && !this.#foreign.has(each.generation))
      .sort(comparePoints);
    // Without a label, only its date tells where a backup is.
    const time = Math.max(store.times.clocks.timeAt(store.clusterTime) ?? 0, backup.at);
    const unlabeled = backups.filter((each) => each.label === null && !this.#misdated.has(each));
    const { name } = next ?? unlabeled.find(({ at }) => at > time) ?? {};
    if (name === undefined) return null;
    const last = next?.index ?? 0;
    const entries = last > here.index ? `${here.index + 1} to ${last}` : `after ${here.index}`;
    const folder = `${target.text}/${archiveFolder(cluster)}`;
    return `${folder} lacks the log entries ${entries}, before ${name}`;
  }

  #lastRestorable({ store }: State): string {
    const last = describeState(store.revision, this.#timeOf(store));
    return `The last state before that is ${last}: use --to ${store.revision}`;
  }

  /** The time of the store's revision, corrected by later clocks if they were read. */
  #timeOf({ times, revision }: KvStore): number | null {
    return times.timeOf(revision, this.#goal.time === null ? times.clocks : this.#clocks);
  }

  #noTimesError(): OperatorError {
    const { text } = this.#location.target;
    return new OperatorError(`the cluster in ${text} did not record times yet: use a revision`);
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
