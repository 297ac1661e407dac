/** Rebuilds the state at a time or revision from a full backup and the log archive after it. */
import { buffer } from "node:stream/consumers";
import { KvStore } from "../core/kv/store.ts";
import { AssertionError, must } from "../lib/assert.ts";
import { MalformedError, NewerFormatError } from "../lib/bytes.ts";
import { formatTime } from "../lib/node-time.ts";
import { OperatorError } from "../lib/operator-error.ts";
import {
  archiveFolder,
  comparePoints,
  decodePart,
  type EntryId,
  type Listing,
  type Part,
  parseListing,
} from "./archive-format.ts";
import type { BackupContent, ReadBackupOptions, RestorePoint } from "./backup-content.ts";
import { explained, type Location, readSource } from "./backup-file.ts";
import { Identities } from "./decryption.ts";
import { clusterIdOfBackup, reasonOf, type StoredBackup } from "./target.ts";

/** Parts are downloaded ahead within these limits, as each takes a round trip. */
const AHEAD = { parts: 8, bytes: 32 * 1024 * 1024 };

export interface Replayed extends BackupContent {
  readonly store: KvStore;
  /** The time of the state in Unix milliseconds, or null if the cluster recorded no times. */
  readonly time: number | null;
}

/** Rebuilds the state at `to`. Rejects with an OperatorError that says what can be restored. */
export async function replay(
  location: Location,
  to: RestorePoint,
  options: ReadBackupOptions,
): Promise<Replayed> {
  if (to !== "latest" && "at" in to && to.at.getTime() > Date.now()) {
    throw new OperatorError(`${formatTime(to.at.getTime())} is in the future: use --to latest`);
  }
  const { target, backups } = location;
  const folder = archiveFolder(clusterIdOfBackup(backups[0]));
  const names = await explained(`${target.text}/${folder}`, () => target.names(folder, ""));
  return new Replay({ ...location, folder, listing: parseListing(names) }, to, options).run();
}

interface Archive extends Location {
  readonly folder: string;
  readonly listing: Listing;
}

/** A state that is being rebuilt. */
interface State {
  readonly backup: StoredBackup;
  readonly store: KvStore;
  meta: EntryId;
}

class Replay {
  readonly #archive: Archive;
  readonly #options: ReadBackupOptions;
  readonly #identities: Identities;
  /** The time and the revision at which the replay stops. At least one of them is infinite. */
  readonly #time: number;
  readonly #revision: number;

  constructor(archive: Archive, to: RestorePoint, options: ReadBackupOptions) {
    this.#archive = archive;
    this.#options = options;
    this.#identities = new Identities(options.identityFile);
    const limits: { at?: Date; revision?: number } = to === "latest" ? {} : to;
    this.#time = limits.at?.getTime() ?? Number.POSITIVE_INFINITY;
    this.#revision = limits.revision ?? Number.POSITIVE_INFINITY;
  }

  async run(): Promise<Replayed> {
    const state = await this.#loadBackup();
    const { store } = state;
    const { text } = this.#archive.target;
    const end = await this.#applyParts(state);
    if ((store.times.oldest ?? Number.POSITIVE_INFINITY) > this.#time) {
      throw new OperatorError(`the cluster in ${text} did not record times yet: use a revision`);
    }
    if (store.revision > this.#revision) {
      throw new OperatorError(`there was no revision ${this.#revision}: use ${store.revision}`);
    }
    if (end !== "reached") this.#endEarly(state, end.problem);
    const file = `${text}/${state.backup.name}`;
    const { index, term, time } = state.meta;
    // After an outage, the last command may be a leader's clock from after the wanted time.
    const last = timeOf(store);
    return { file, store, meta: { index, term, time }, time: last && Math.min(last, this.#time) };
  }

  /** Loads the newest intact backup that is not past the wanted state. */
  async #loadBackup(): Promise<State> {
    const { target, backups, listing } = this.#archive;
    const mayFit = ({ at }: StoredBackup): boolean => {
      const revisions = listing.labels
        .filter((each) => each.at === at)
        .map((each) => each.revision);
      const isLater = revisions.length > 0 && Math.min(...revisions) > this.#revision;
      return at <= this.#time && !isLater;
    };
    let damage: OperatorError | null = null;
    let oldest = "";
    // The oldest backup is tried even if it is newer than the requested time, because an idle
    // cluster had the same state earlier.
    for (const backup of backups.filter((each, at) => at === 0 || mayFit(each)).reverse()) {
      const file = `${target.text}/${backup.name}`;
      try {
        const bytes = await explained(file, () => target.read(backup.name));
        const { store, meta } = await readSource({ file, bytes }, this.#options, this.#identities);
        if (!(store instanceof KvStore)) throw new OperatorError(`${file} is a snapshot of etcd`);
        const time = timeOf(store);
        const fits = store.revision <= this.#revision && (time ?? backup.at) <= this.#time;
        if (fits) return { backup, store, meta };
        oldest = describe(store.revision, time);
      } catch (error) {
        if (!isDamage(error)) throw error;
        damage ??= error;
        if (backup !== backups[0])
          this.#options.onWarning?.(`${file} is damaged: trying an older one`);
      }
    }
    throw (
      damage ??
      new OperatorError(`${target.text} does not reach back that far: it begins with ${oldest}`)
    );
  }

  /**
   * Applies archive parts, and returns "reached" at the requested state. Any other result means
   * that the archive ended first, or has a problem.
   */
  async #applyParts(state: State): Promise<"reached" | { readonly problem: string | null }> {
    const { listing, target, folder } = this.#archive;
    const generation = this.#generationOf(state);
    const parts = listing.parts.filter(
      (part) => part.generation === generation && part.index > state.meta.index,
    );
    const download = this.#downloader(parts);
    let problem: string | null = null;
    let bytes = 0;
    for (const [at, part] of parts.entries()) {
      if (state.store.revision >= this.#revision) break;
      // Skip parts that are already applied or would leave a gap. Parts may overlap, so a later one
      // may still fit.
      if (part.first > state.meta.index + 1 || part.index <= state.meta.index) continue;
      const file = `${target.text}/${folder}/${part.name}`;
      let decoded: ReturnType<typeof decodePart>;
      try {
        const content = await download(at);
        decoded = decodePart(part, content);
        this.#options.onProgress?.("replayed", (bytes += content.length));
      } catch (error) {
        problem ??= problemOf(file, error);
        continue;
      }
      problem = null;
      if (this.#applyPart(state, decoded, file)) return "reached";
    }
    if (state.store.revision >= this.#revision) return "reached";
    return { problem: problem ?? this.#missing(state, generation) };
  }

  /** Applies the entries of one part. Returns true if the requested state was reached. */
  #applyPart(state: State, part: ReturnType<typeof decodePart>, file: string): boolean {
    const { store } = state;
    const advice = lastRestorable(state);
    try {
      for (const entry of part.entries) {
        if (entry.index <= state.meta.index) continue;
        if (store.revision >= this.#revision) return true;
        if (entry.kind === "command") {
          if ((store.times.timeOfNext(entry.time) ?? 0) > this.#time) return true;
          store.apply(entry.data, entry.time);
        }
        state.meta = entry;
      }
    } catch (cause) {
      if (!(cause instanceof AssertionError)) throw cause;
      throw new OperatorError(`cannot replay ${file}: ${cause.message}. ${advice}`, { cause });
    }
    if (store.digest === part.digest) return false;
    throw new OperatorError(`${file} does not lead to the state that it records. ${advice}`);
  }

  /**
   * Returns the archive generation of the state's backup. A backup made by an earlier release has
   * no label, and belongs to the generation of the previous backup.
   */
  #generationOf({ backup, meta }: State): number {
    const labels = this.#archive.listing.labels.filter(({ at }) => at <= backup.at);
    const own = labels.findLast(({ at, index }) => at === backup.at && index === meta.index);
    const next = this.#archive.listing.parts.find(({ first, index }) => {
      return first <= meta.index + 1 && index > meta.index;
    });
    return (own ?? labels.at(-1) ?? next)?.generation ?? 0;
  }

  /** Describes the gap after this state. Returns null if the location has nothing later. */
  #missing(state: State, generation: number): string | null {
    const { listing, target, folder, backups } = this.#archive;
    const { meta } = state;
    const here = { generation, index: meta.index };
    const starts = [
      ...listing.parts.map((part) => ({ ...part, index: part.first - 1 })),
      ...listing.labels,
    ];
    const [next] = starts.filter((each) => comparePoints(each, here) > 0).sort(comparePoints);
    // Without a label, as while the archive is off, only its time tells where a backup is.
    const time = lastTimeOf(state) ?? state.backup.at;
    const labeled = new Set(listing.labels.map(({ at }) => at));
    const later = next ?? backups.find(({ at }) => at > time && !labeled.has(at));
    if (later === undefined) return null;
    const last = next?.index ?? 0;
    const entries = last > meta.index ? `${meta.index + 1} to ${last}` : `after ${meta.index}`;
    return `${target.text}/${folder} lacks the log entries ${entries}, before ${later.name}`;
  }

  /**
   * Handles an archive that ends before the requested state. Throws OperatorError, unless the last
   * rebuilt state satisfies the request.
   */
  #endEarly(state: State, problem: string | null): void {
    const { store } = state;
    const time = lastTimeOf(state);
    const last = describe(store.revision, time);
    const isWithin = time !== null && this.#time < time + 1_000;
    if (problem !== null && !isWithin)
      throw new OperatorError(`${problem}. ${lastRestorable(state)}`);
    if (problem !== null) return this.#options.onWarning?.(`${problem}: stopped at ${last}`);
    const ends = `${this.#archive.target.text} ends with ${last}`;
    if (Number.isFinite(this.#revision)) throw new OperatorError(`${ends}: use --to latest`);
    if (Number.isFinite(this.#time)) this.#options.onWarning?.(`${ends}: any later write is lost`);
  }

  /** Returns a function that downloads and decrypts `parts[at]`, and prefetches the next parts. */
  #downloader(parts: readonly Part[]): (at: number) => Promise<Buffer> {
    const { target, folder } = this.#archive;
    const started = new Map<number, Promise<Buffer>>();
    const read = async ({ name }: Part) => {
      const path = `${folder}/${name}`;
      const bytes = await target.read(path);
      return buffer((await this.#identities.open(bytes, `${target.text}/${path}`)).pieces);
    };
    return (at) => {
      for (const passed of started.keys()) if (passed < at) started.delete(passed);
      const ahead = parts.slice(at, at + AHEAD.parts);
      const downloads = ahead
        .filter(({ offset }) => offset - (ahead[0]?.offset ?? 0) <= AHEAD.bytes)
        .map((part, more) => started.get(at + more) ?? read(part));
      for (const [more, download] of downloads.entries()) {
        started.set(at + more, download);
        // A failed prefetch is reported only when the replay reaches that part.
        download.catch(() => {});
      }
      return must(downloads[0], "no archive file to download");
    };
  }
}

/** Whether reading a backup failed because of its contents. */
export function isDamage(error: unknown): error is OperatorError {
  const cause = error instanceof OperatorError ? error.cause : null;
  return cause instanceof MalformedError && !(cause instanceof NewerFormatError);
}

function problemOf(file: string, error: unknown): string {
  if (error instanceof OperatorError) return error.message;
  const isDamaged = error instanceof MalformedError && !(error instanceof NewerFormatError);
  return isDamaged
    ? `${file} is damaged (${error.message})`
    : `cannot read ${file}: ${reasonOf(error)}`;
}

/** The time of the last command. */
export function timeOf(store: KvStore): number | null {
  return store.times.timeOfNext(store.clusterTime);
}

/**
 * The latest time at which this state is known to be current: that of its last command or, if the
 * cluster was idle, the start of its backup.
 */
function lastTimeOf({ store, backup }: State): number | null {
  const time = timeOf(store);
  return time === null ? null : Math.max(time, backup.at);
}

function describe(revision: number, time: number | null): string {
  return `revision ${revision}${time === null ? "" : ` at ${formatTime(time)}`}`;
}

function lastRestorable(state: State): string {
  const { revision } = state.store;
  const last = describe(revision, lastTimeOf(state));
  return `The last state before that is ${last}: use --to ${revision}`;
}
