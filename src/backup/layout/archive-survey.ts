/**
 * Finds out from the names and sizes of a location's files what can be restored from it.
 *
 * A node cannot decrypt the files. So its survey follows the parts from the newest sealed backup to
 * the end. A missing or short file, or other recipients, lead to a full backup.
 */
import {
  AFTER_PARTS,
  archiveFolder,
  byDate,
  comparePoints,
  HEADER_BYTES,
  beginsFork,
  type Label,
  type Listing,
  type Point,
  parseListing,
  sortKeyOf,
} from "./archive-format.ts";
import { inLogOrder, type PlacedBackup } from "./backup-order.ts";
import {
  type BackupTarget,
  backupName,
  clusterIdOfBackup,
  NAMES_PER_SLICE,
  type StoredBackup,
} from "../targets/target.ts";
import {
  describeTimeline,
  headsOf,
  lineOf,
  listTimelines,
  newestOf,
  type Timeline,
} from "./timelines.ts";

/** The archive of one cluster, as a node reads it. */
export interface ArchivePlace {
  readonly target: BackupTarget;
  readonly cluster: string;
  /** Lets other work run between slices. */
  readonly pause: () => Promise<void>;
}

export interface Survey {
  /** The backups that have their full size, in the order of the log. */
  readonly backups: readonly PlacedBackup[];
  /** The backup from which the latest state is restored. */
  readonly base: PlacedBackup | null;
  /** Whether the base may be encrypted to other recipients than this node's. */
  readonly hasOtherRecipients: boolean;
  /** Whether parts after the base are missing or truncated. */
  readonly hasHole: boolean;
  /** Describes a missing or truncated file that the latest state needs; null if there is none. */
  readonly damage: string | null;
  /** Whether a node has begun a backup after the base. It may have failed since. */
  readonly isBackupPending: boolean;
  /** Whether there are backups of another cluster, or of another log of this one. */
  readonly isShared: boolean;
}

export interface Gap {
  readonly after: Point;
  readonly until: number;
}

/** The end of an archive. */
export interface Tail {
  /** The last point of the newest generation; null if the archive is empty. */
  readonly end: Point | null;
  /** The entries that the previous generation lacks to reach the newest; null if there are none. */
  readonly gap: Gap | null;
  /** Changes whenever a backup begins or is complete. */
  readonly backupNames: string;
  /** The name of the newest label, or else of the folder. Other locations have other labels. */
  readonly lastLabel: string;
  readonly hasOrigin: boolean;
  /** See `lastRecipientsOf`. */
  readonly lastRecipients: string | null;
}

/** Lists only the files from the `known` end on, unless that end has vanished. */
export async function findTail(place: ArchivePlace, known: Point | null): Promise<Tail> {
  const { parts, labels, seals, starts, origin } = await list(
    place,
    known === null ? "" : sortKeyOf(known),
  );
  const end = endOf({ parts, labels }, Number.POSITIVE_INFINITY);
  if (known !== null && (end === null || comparePoints(end, known) < 0))
    return findTail(place, null);
  await place.pause();
  const names = labels.map(({ name, at }) => `${name} ${seals.get(at)?.length}`);
  const newest = end?.generation ?? 0;
  const until = labels.find(({ generation }) => generation === newest)?.index ?? 0;
  // The previous generation's end is listed only if the listing began before the newest one.
  const isListed = (known?.generation ?? 0) < newest;
  const after = isListed && !beginsFork(starts, newest) ? endOf({ parts, labels }, newest) : null;
  const gap = after !== null && after.index < until ? { after, until } : null;
  const lastLabel = labels.at(-1)?.name ?? archiveFolder(place.cluster);
  return {
    end,
    gap,
    backupNames: names.join(),
    lastLabel,
    hasOrigin: origin !== null,
    lastRecipients: lastRecipientsOf({ labels, seals }),
  };
}

/** The recipients of the newest complete backup, or null if there is none. */
export function lastRecipientsOf({
  labels,
  seals,
}: Pick<Listing, "labels" | "seals">): string | null {
  const newest = labels.findLast(({ at }) => seals.has(at));
  return newest === undefined ? null : (seals.get(newest.at)?.[0]?.recipients ?? null);
}

/** The last point of the newest generation before `limit`. */
function endOf({ parts, labels }: Pick<Listing, "parts" | "labels">, limit: number): Point | null {
  const isBefore = ({ generation }: Point): boolean => generation < limit;
  const last = parts.findLast(isBefore);
  const generation = Math.max(last?.generation ?? 0, labels.findLast(isBefore)?.generation ?? 0);
  const start = labels.find((label) => label.generation === generation) ?? null;
  return last?.generation === generation ? last : start;
}

export async function survey(
  place: ArchivePlace,
  knownDamage: string | null = null,
): Promise<Survey> {
  const { target, cluster } = place;
  // A seal is written after its backup, so it is listed first.
  const { labels, seals, starts } = await list(place, AFTER_PARTS);
  const files = await target.list();
  const all = await placeBackups(place, files, labels);
  const backups = soundBackups(all, seals);
  const sealsOf = ({ at }: Pick<Label, "at">) => seals.get(at) ?? [];
  // A backup lacks its seal for a moment, or if an earlier release made it.
  const base =
    backups.findLast((each) => each.label !== null && sealsOf(each).length > 0) ??
    backups.at(-1) ??
    null;
  const later = labels.filter((label) => isAfter(label, base));
  const lost = later.findLast((label) => sealsOf(label).length > 0);
  const [seal] = base === null ? [] : sealsOf(base);
  const hasOtherRecipients = base !== null && (seal?.recipients ?? "none") !== target.recipients;
  // The encryption to other recipients adds an unknown number of bytes to each part.
  const bytesMin = (bytes: number) => (hasOtherRecipients ? bytes : target.storedBytes(bytes));
  const hole = base?.label ? await findHole(place, base.label, bytesMin) : null;
  const stored = byDate(all);
  // A truncated backup looks whole once its seal is lost too, so only a sealed one ends a damage.
  const otherDamage = hole ?? (base !== null && seal === undefined ? knownDamage : null);
  return {
    backups,
    base,
    hasOtherRecipients,
    hasHole: hole !== null,
    damage:
      lost === undefined ? otherDamage : `${backupName(cluster, lost.at)} is missing or truncated`,
    isBackupPending: later.some(({ at }) => !stored.has(at)),
    isShared: files.length > all.length || starts.some((start) => start.isFork),
  };
}

/** Another user's archive counts as empty, or it would stop this node's backups. */
export function timelinesAt(
  place: ArchivePlace,
  listOne = (each: ArchivePlace): Promise<Listing> => list(each, ""),
): Promise<readonly Timeline[]> {
  return listTimelines(place.target, (cluster) =>
    listOne({ ...place, cluster }).catch((error: NodeJS.ErrnoException) => {
      if (error.code !== "EACCES") throw error;
      return parseListing([]);
    }),
  );
}

/** Describes the other timelines that a restore could take for the current one, or returns null. */
export async function findFork(
  place: ArchivePlace,
  ignored: readonly string[],
): Promise<string | null> {
  // The parts since its last backup show where a cluster ends.
  const all = await timelinesAt(place, async (other) => {
    const { labels, seals } = await list(other, AFTER_PARTS);
    const last = labels.findLast(({ at }) => seals.has(at));
    return list(other, last === undefined ? "" : sortKeyOf(last));
  });
  const own = all.filter(({ cluster }) => cluster === place.cluster);
  const generation = Math.max(...own.map((each) => newestOf(each).generation));
  const others = headsOf(all.filter(({ cluster }) => !ignored.includes(cluster))).filter(
    (each) => !own.includes(each) || newestOf(each).generation < generation,
  );
  if (own.length === 0 || others.length === 0) return null;
  return (
    `${place.target.text} has a fork, so a restore needs the name of a backup to select this ` +
    `cluster. The other side is ${others.map(describeTimeline).join(" and ")}. ` +
    adviseOnFork(own, others)
  );
}

function adviseOnFork(own: readonly Timeline[], others: readonly Timeline[]): string {
  const line = own.flatMap(lineOf);
  // A retired cluster's parent would take its place, unless this cluster still continues it.
  const retired = others
    .filter((other) => !own.includes(other))
    .flatMap((other) =>
      lineOf(other).filter((each) => line.includes(other) || !line.includes(each)),
    );
  if (retired.length === 0)
    return "It is from before a rollback, and ends when its backups are pruned";
  const prefixes = [...new Set(retired.map(({ cluster }) => `quorate-${cluster}`))].join(" or ");
  return `If it is abandoned, move the files that begin with ${prefixes} to another place`;
}

/**
 * The backups that count for the schedule and for pruning. One that follows all labels only by its
 * date does not, because a wrong date would make it the newest for a long time.
 */
export function soundBackups(
  all: readonly PlacedBackup[],
  seals: Listing["seals"],
): readonly PlacedBackup[] {
  const whole = all.filter((backup) => isWhole(backup, seals));
  const last = whole.findLastIndex(({ label }) => label !== null);
  return last < 0 ? whole : whole.slice(0, last + 1);
}

export function isWhole({ at, bytes }: PlacedBackup, seals: Listing["seals"]): boolean {
  const own = seals.get(at) ?? [];
  return own.length === 0 ? bytes > 0 : own.some((seal) => seal.bytes === bytes);
}

function isAfter(label: Label, base: PlacedBackup | null): boolean {
  return base === null || (comparePoints(label, base) || label.at - base.at) > 0;
}

/** Follows the parts from a backup to the end of its generation, and describes the first hole. */
async function findHole(
  place: ArchivePlace,
  base: Label,
  bytesMin: (plainBytes: number) => number,
): Promise<string | null> {
  const { target, cluster, pause } = place;
  const [first] = (await list(place, sortKeyOf({ ...base, index: base.index + 1 }))).parts;
  if (first?.generation !== base.generation) return null;
  // The size of a part follows from its offset and that of its predecessor.
  const from = sortKeyOf({ ...base, index: Math.min(base.index, first.first - 1) });
  const sizes = await target.sizes(archiveFolder(cluster), from);
  const { parts } = await parseListing([...sizes.keys()], pause);
  const offsets = new Map(base.offset === 0 ? [[base.index, 0]] : []);
  let [reached, last] = [base.index, base.index];
  for (const [at, part] of parts.entries()) {
    if (at % NAMES_PER_SLICE === 0) await pause();
    if (part.generation !== base.generation) break;
    // The predecessor of the first part may be pruned. The base then gives a lower bound.
    const bound = part.first <= base.index + 1 && base.offset > 0 ? base.offset : part.offset;
    const entryBytes = Math.max(1, part.offset - (offsets.get(part.first - 1) ?? bound));
    const isWholePart = (sizes.get(part.name) ?? 0) >= bytesMin(HEADER_BYTES + entryBytes);
    if (isWholePart && part.first <= reached + 1) reached = Math.max(reached, part.index);
    offsets.set(part.index, part.offset);
    last = Math.max(last, part.index);
  }
  return reached === last ? null : `the part with log entry ${reached + 1} is missing or truncated`;
}

/** Selects this cluster's among the backups of a location, and orders them. */
export async function placeBackups(
  { cluster, pause }: ArchivePlace,
  files: readonly StoredBackup[],
  labels: readonly Label[],
): Promise<readonly PlacedBackup[]> {
  const stored = files.filter((backup) => clusterIdOfBackup(backup) === cluster);
  await pause();
  const backups = inLogOrder(stored, labels);
  await pause();
  return backups;
}

export async function list(place: ArchivePlace, after: string): Promise<Listing> {
  return parseListing(await place.target.names(archiveFolder(place.cluster), after), place.pause);
}
