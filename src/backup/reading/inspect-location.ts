/** Verifies all files of one timeline in a `--backup-to` location, and finds what they restore. */
import { KvStore } from "../../core/kv/store.ts";
import { OperatorError } from "../../lib/operator-error.ts";
import {
  beginsFork,
  byDate,
  comparePoints,
  type Listing,
  type Part,
  type Place,
} from "../layout/archive-format.ts";
import { isWhole } from "../layout/archive-survey.ts";
import { readStored } from "./backup-file.ts";
import { type PlacedBackup, placeOf } from "../layout/backup-order.ts";
import { type Identities, MissingKeyError } from "./decryption.ts";
import { partsAfter, readParts } from "./part-reader.ts";
import { isDamage, reachOf } from "./replay.ts";
import { replay } from "./replay-line.ts";
import { backupName, reasonOf } from "../targets/target.ts";
import { beginningOf, type Timeline } from "../layout/timelines.ts";

/** A state in the location. Its fields are null if they are in files that cannot be read. */
export interface Moment {
  readonly revision: number | null;
  /** Unix milliseconds. */
  readonly time: number | null;
}

export interface CheckedBackup extends PlacedBackup, Moment {
  readonly status: "intact" | "damaged" | "encrypted";
}

/** Every state from `from` to `to` can be restored. Between two periods, there is a gap. */
export interface Period {
  readonly from: Moment;
  readonly to: Moment;
  /** Whether the location has later entries, which this period does not reach. */
  readonly isBeforeGap: boolean;
}

export interface LocationReport {
  readonly backups: readonly CheckedBackup[];
  readonly periods: readonly Period[];
  readonly damage: readonly string[];
  /** The number of files whose contents were not verified, for lack of a secret key. */
  readonly encrypted: number;
}

/** Rejects with OperatorError if a file cannot be read for another reason than its contents. */
export function inspectLocation(
  timeline: Timeline,
  identities: Identities,
  onProgress: (files: number) => void,
): Promise<LocationReport> {
  return new Inspection(timeline, identities, onProgress).run();
}

class Inspection {
  readonly #timeline: Timeline;
  readonly #identities: Identities;
  readonly #onProgress: (files: number) => void;
  readonly #damage: string[] = [];
  /** The names of the files that cannot be decrypted. */
  readonly #encrypted = new Set<string>();
  #files = 0;

  constructor(timeline: Timeline, identities: Identities, onProgress: (files: number) => void) {
    this.#timeline = timeline;
    this.#identities = identities;
    this.#onProgress = onProgress;
  }

  async run(): Promise<LocationReport> {
    const { listing, cluster, backups: listed } = this.#timeline;
    const backups: CheckedBackup[] = [];
    for (const backup of listed) backups.push(await this.#checkBackup(backup));
    backups.sort(comparePoints);
    // Whatever precedes the oldest backup is being pruned.
    const [oldest = { generation: 0, index: 0 }] = backups;
    const stored = byDate(listed);
    for (const label of listing.labels.filter((each) => comparePoints(each, oldest) > 0)) {
      if (listing.seals.has(label.at) && !stored.has(label.at))
        this.#damage.push(`${backupName(cluster, label.at)} is missing`);
    }
    const parts = await this.#usableParts(
      listing.parts.filter(
        (part) => part.generation > oldest.generation || part.index > oldest.index,
      ),
    );
    const periods: Period[] = [];
    for (let rest = backups.filter(({ status }) => status !== "damaged"); rest[0] !== undefined; ) {
      const chain = chainFrom(rest[0], { ...listing, parts });
      periods.push(await this.#periodOf(rest[0], chain));
      const end = endOf(rest[0], chain, listing);
      rest = rest.slice(1).filter((later) => chain.length === 0 || comparePoints(later, end) > 0);
    }
    return { backups, periods, damage: this.#damage, encrypted: this.#encrypted.size };
  }

  async #checkBackup(backup: PlacedBackup): Promise<CheckedBackup> {
    const { target, listing } = this.#timeline;
    const file = `${target.text}/${backup.name}`;
    const known = { ...backup, revision: backup.label?.revision ?? null, time: backup.at };
    try {
      const { store, meta } = await readStored(target, backup, { identities: this.#identities });
      const time = store instanceof KvStore ? this.#timeOf(store) : null;
      const place = placeOf(backup, meta.index, listing);
      return { ...backup, ...place, revision: store.revision, time, status: "intact" };
    } catch (error) {
      const isEncrypted = error instanceof MissingKeyError;
      if (!isEncrypted && !isDamage(error)) throw error;
      if (isEncrypted && isWhole(backup, listing.seals)) {
        this.#encrypted.add(backup.name);
        return { ...known, status: "encrypted" };
      }
      const why = isEncrypted ? "its size has changed" : reasonOf(error.cause);
      this.#damage.push(`${file} is damaged or incomplete (${why})`);
      return { ...known, status: "damaged" };
    } finally {
      this.#onProgress(++this.#files);
    }
  }

  async #usableParts(parts: readonly Part[]): Promise<readonly Part[]> {
    const usable: Part[] = [];
    for await (const { part, problem } of readParts(this.#timeline, parts, this.#identities)) {
      this.#onProgress(++this.#files);
      if (problem instanceof MissingKeyError) this.#encrypted.add(part.name);
      else if (problem !== null && !isDamage(problem)) throw problem;
      if (isDamage(problem)) this.#damage.push(problem.message);
      else usable.push(part);
    }
    return usable;
  }

  async #periodOf(from: CheckedBackup, chain: readonly Part[]): Promise<Period> {
    const { listing, backups } = this.#timeline;
    const end = endOf(from, chain, listing);
    const later = listing.parts.find((part) => comparePoints(part, end) > 0);
    if (later?.generation === end.generation && later.first > end.index + 1)
      this.#damage.push(`the log entries ${end.index + 1} to ${later.first - 1} are missing`);
    const isBeforeGap = later !== undefined || backups.some((each) => comparePoints(each, end) > 0);
    const isReadable = [from, ...chain].every(({ name }) => !this.#encrypted.has(name));
    const unknown = { revision: null, time: null };
    const to = chain.length === 0 ? from : isReadable ? await this.#replay(from, chain) : unknown;
    return { from, to, isBeforeGap };
  }

  /** Replays a whole period, which verifies the state digest in each of its parts. */
  async #replay(backup: PlacedBackup, parts: readonly Part[]): Promise<Moment> {
    const all = this.#timeline.listing;
    const end = endOf(backup, parts, all);
    // Labels and overlapping parts can show that two generations have one log. Without its seal, a
    // label does not make the replay expect another backup.
    const own = all.parts.filter(
      (part) => part.generation <= end.generation && part.index <= end.index,
    );
    const listing = { ...all, parts: own, starts: [], seals: new Map() };
    const period = { ...this.#timeline, backups: [backup], listing, parent: null };
    try {
      const { store } = await replay(period, "latest", { identities: this.#identities });
      return { revision: store.revision, time: this.#timeOf(store) };
    } catch (error) {
      if (!(error instanceof OperatorError)) throw error;
      this.#damage.push(error.message);
      return { revision: null, time: null };
    }
  }

  /** The time of the last command, which may be later than that of the last revision. */
  #timeOf(store: KvStore): number | null {
    const time = store.times.clocks.timeAt(reachOf(store));
    return time && Math.max(time, beginningOf(this.#timeline, store.revision));
  }
}

/** The parts that continue a backup without a hole. */
function chainFrom(backup: PlacedBackup, listing: Listing): readonly Part[] {
  const chain: Part[] = [];
  for (const part of partsAfter(listing, backup)) {
    const { index } = chain.at(-1) ?? backup;
    if (part.first <= index + 1 && part.index > index) chain.push(part);
  }
  return chain;
}

/** The end of a chain, in the last generation that has begun by then. */
function endOf(backup: Place, chain: readonly Part[], { labels, starts }: Listing): Place {
  const { index } = chain.at(-1) ?? backup;
  const begun = labels.filter(
    (each) => each.index <= index && !beginsFork(starts, each.generation),
  );
  const places = chain.length === 0 ? [] : [...chain, ...begun];
  return {
    generation: places.reduce((max, each) => Math.max(max, each.generation), backup.generation),
    index,
  };
}
