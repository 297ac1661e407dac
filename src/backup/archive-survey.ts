/** Finds out from the names and sizes of a location's files what can be restored from it. */
import {
  AFTER_PARTS,
  archiveFolder,
  byDate,
  comparePoints,
  HEADER_BYTES,
  type Label,
  type Listing,
  NAMES_PER_SLICE,
  type Point,
  parseListing,
  sortKeyOf,
} from "./archive-format.ts";
import { inLogOrder, type PlacedBackup } from "./backup-order.ts";
import { type BackupTarget, backupName, backupsOf } from "./target.ts";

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
}

/** The end of an archive. */
export interface Tail {
  /** The last point of the newest generation; null if the archive is empty. */
  readonly end: Point | null;
  /** Changes whenever a backup begins or is complete. */
  readonly backupNames: string;
  readonly hasOrigin: boolean;
}

/** Lists only the files from the `known` end on, unless that end has vanished. */
export async function findTail(place: ArchivePlace, known: Point | null): Promise<Tail> {
  const { parts, labels, seals, origin } = await list(
    place,
    known === null ? "" : sortKeyOf(known),
  );
  const last = parts.at(-1);
  const generation = Math.max(last?.generation ?? 0, labels.at(-1)?.generation ?? 0);
  const start = labels.find((label) => label.generation === generation) ?? null;
  const end = last?.generation === generation ? last : start;
  if (known !== null && (end === null || comparePoints(end, known) < 0))
    return findTail(place, null);
  await place.pause();
  const names = labels.map(({ name, at }) => `${name} ${seals.get(at)?.length}`);
  return { end, backupNames: names.join(), hasOrigin: origin !== null };
}

export async function survey(place: ArchivePlace): Promise<Survey> {
  const { target, cluster } = place;
  // A seal is written after its backup, so it is listed first.
  const { labels, seals } = await list(place, AFTER_PARTS);
  const all = await listBackups(place, labels);
  const backups = soundBackups(all, seals);
  const sealsOf = ({ at }: Pick<Label, "at">) => seals.get(at) ?? [];
  // A backup lacks its seal for a moment, or if an earlier release made it.
  const base =
    backups.findLast((each) => each.label !== null && sealsOf(each).length > 0) ??
    backups.at(-1) ??
    null;
  const later = labels.filter((label) => isAfter(label, base));
  const lost = later.findLast((label) => sealsOf(label).length > 0);
  const hole = base?.label ? await findHole(place, base.label) : null;
  const [seal] = base === null ? [] : sealsOf(base);
  const stored = byDate(all);
  return {
    backups,
    base,
    hasOtherRecipients: base !== null && (seal?.recipients ?? "none") !== target.recipients,
    hasHole: hole !== null,
    damage: lost === undefined ? hole : `${backupName(cluster, lost.at)} is missing or truncated`,
    isBackupPending: later.some(({ at }) => !stored.has(at)),
  };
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
async function findHole(place: ArchivePlace, base: Label): Promise<string | null> {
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
    const isWholePart =
      (sizes.get(part.name) ?? 0) >= target.storedBytes(HEADER_BYTES + entryBytes);
    if (isWholePart && part.first <= reached + 1) reached = Math.max(reached, part.index);
    offsets.set(part.index, part.offset);
    last = Math.max(last, part.index);
  }
  return reached === last ? null : `the part with log entry ${reached + 1} is missing or truncated`;
}

export async function listBackups(
  { target, cluster, pause }: ArchivePlace,
  labels: readonly Label[],
): Promise<readonly PlacedBackup[]> {
  const stored = await backupsOf(target, cluster);
  await pause();
  const backups = inLogOrder(stored, labels);
  await pause();
  return backups;
}

export async function list(place: ArchivePlace, after: string): Promise<Listing> {
  return parseListing(await place.target.names(archiveFolder(place.cluster), after), place.pause);
}
