/**
 * Divides the files of a location into timelines, and finds out which one continues which. It reads
 * only names, so it needs no secret key. See docs/BACKUPS.md#timelines.
 *
 * Two checks detect a rollback of all volumes:
 * - A node checks that it has committed the archive's last entry. Its log may no longer reach back
 *   that far, as after an outage of the location. It then records only a gap.
 * - A replay compares the logged clocks on both sides of a gap.
 *
 * A restored cluster has an origin: a file that names its parent, the timeline that it was restored
 * from. The restore saves the origin in the data directory, and the node later copies it to the
 * location. So a restore needs no write access, and a rehearsal leaves no trace.
 *
 * The origin also has the parent's last position. If the parent grows beyond it, both clusters have
 * kept running. The files cannot show which one is the real one, so a restore refuses to choose.
 *
 * A rollback goes undetected if it has lost only unarchived writes, or about a second at a gap.
 */
import { must } from "../../lib/assert.ts";
import { formatTime } from "../../lib/time.nodejs.ts";
import {
  archiveFolder,
  beginsFork,
  type Listing,
  type Origin,
  originName,
  type Place,
  parseListing,
  sightingName,
} from "./archive-format.ts";
import { inLogOrder, type PlacedBackup } from "./backup-order.ts";
import { type BackupTarget, clusterIdOfBackup } from "../targets/target.ts";

/** The files that come from one log. A restore begins a timeline, and so does a rollback. */
export interface Timeline {
  readonly target: BackupTarget;
  readonly cluster: string;
  /** At least one, in the order of the log. */
  readonly backups: readonly PlacedBackup[];
  readonly listing: Listing;
  /** All timelines of the target. */
  readonly all: readonly Timeline[];
  /** Whether its log has replaced an earlier one of the same cluster. */
  readonly isFork: boolean;
  readonly parent: Parent | null;
  /** The backup by which the user has chosen the timeline. */
  readonly named?: PlacedBackup;
}

/** The timeline that another one was restored from. */
export interface Parent {
  readonly timeline: Timeline;
  /** Revisions up to this one are looked up in the parent. The child may have reused later ones. */
  readonly lastRevision: number;
  /** False if the parent went on after the restore, so that either may be the current one. */
  readonly hasEnded: boolean;
}

/** The origin of a restore from a file that names no cluster, such as a snapshot of etcd. */
export const UNKNOWN_CLUSTER = "unknown";

type Draft = { -readonly [Field in keyof Timeline]: Timeline[Field] };

/** Lists all timelines of a target. A parent precedes its children. */
export async function listTimelines(
  target: BackupTarget,
  list = async (cluster: string): Promise<Listing> =>
    parseListing(await target.names(archiveFolder(cluster), "")),
): Promise<readonly Timeline[]> {
  const all: Draft[] = [];
  for (const [cluster, stored] of Map.groupBy(await target.list(), clusterIdOfBackup)) {
    const listing = await list(cluster);
    all.push(...split({ target, cluster, listing, backups: inLogOrder(stored, listing.labels) }));
  }
  for (const timeline of all) {
    timeline.all = all;
    timeline.parent ??= findParent(timeline, all);
  }
  return all.sort((one, other) => lineOf(one).length - lineOf(other).length);
}

/** Splits the files of one cluster where another log begins. */
function split(files: Pick<Timeline, "target" | "cluster" | "listing" | "backups">): Draft[] {
  const { listing } = files;
  const cuts = cutsOf(listing);
  const labeled = files.backups.filter(({ label }) => label !== null);
  // A backup that has lost its label could be from either side of a cut.
  const hasTwoLogs = listing.parts.some(({ generation }) => generation < (cuts.at(-1) ?? 0));
  if (hasTwoLogs && labeled.length === 0 && files.backups.length > 1) {
    const alone = { ...files, listing: { ...listing, parts: [] }, parent: null, isFork: false };
    return files.backups.map((backup) => ({ ...alone, backups: [backup], all: [] }));
  }
  const placed = cuts.length > 0 && labeled.length > 0 ? labeled : files.backups;
  const groups = [
    ...Map.groupBy(placed, (each) => cuts.findLast((cut) => cut <= each.generation) ?? 0),
  ];
  const timelines: Draft[] = [];
  for (const [at, [first, backups]] of groups.entries()) {
    // The files of a log without a backup stay in the timeline before it, and show as a gap there.
    const [next = Number.POSITIVE_INFINITY] = groups[at + 1] ?? [];
    const isOwn = ({ generation }: Pick<Place, "generation">): boolean =>
      generation >= first && generation < next;
    const [parts, labels] = [listing.parts.filter(isOwn), listing.labels.filter(isOwn)];
    const starts = listing.starts.filter(isOwn);
    const isFork = beginsFork(starts, first);
    const before = isFork ? undefined : timelines.at(-1);
    // An earlier release looked up revisions in all generations.
    const lastRevision = hadStartsBefore(listing, first) ? 0 : Infinity;
    const parent = before && { timeline: before, lastRevision, hasEnded: true };
    const own = { backups, listing: { ...listing, parts, labels, starts }, parent: parent ?? null };
    timelines.push({ ...files, ...own, isFork, all: [] });
  }
  return timelines;
}

/**
 * The generations that begin another log. Releases before 0.5.0 did not record that. In their
 * archives, a generation that repeats log indexes may be from another log. So may one that has lost
 * its start.
 */
function cutsOf(listing: Listing): readonly number[] {
  const { parts, labels, starts } = listing;
  // A fork may have lost its only label.
  const forks = starts.filter(({ isFork }) => isFork).map((start) => ({ ...start, index: 0 }));
  const generations = Map.groupBy([...labels, ...parts, ...forks], ({ generation }) => generation);
  const recorded = Map.groupBy(starts, ({ generation }) => generation);
  const cuts = [...generations].filter(([generation, [first]]) => {
    const isRepeated = ({ index }: Place): boolean => index > (first?.index ?? 0);
    const isFork = recorded.get(generation)?.some((start) => start.isFork);
    const hasPrevious = recorded.has(generation - 1) || generations.has(generation - 1);
    const isStartLost = hasPrevious && hadStartsBefore(listing, generation);
    return isFork ?? (isStartLost || generations.get(generation - 1)?.some(isRepeated));
  });
  return cuts.map(([generation]) => generation).sort((one, other) => one - other);
}

/** Whether the cluster recorded starts before a generation. Origins came with the same release. */
function hadStartsBefore({ starts, origin }: Listing, generation: number): boolean {
  return origin !== null || starts.some((start) => start.generation < generation);
}

function findParent(child: Timeline, all: readonly Timeline[]): Parent | null {
  const { origin, sighting } = child.listing;
  const timeline = origin && sourceOf(origin, all);
  if (!timeline || lineOf(timeline).includes(child)) return null;
  // An idle parent adds only backups. Before 0.6.0, only dates tell which of them are later.
  // A wrong date can cause a refusal, but no wrong choice.
  const hasLaterBackup = newestOf(timeline).at > ((sighting ?? child.backups[0])?.at ?? 0);
  const hasEnded = lastIndexOf(timeline) <= origin.index && !hasLaterBackup;
  // A guessed parent that goes on is more likely an unrelated cluster.
  if (!hasEnded && sighting?.isGuess === true) return null;
  return { timeline, lastRevision: origin.revision, hasEnded };
}

function sourceOf(origin: Origin, all: readonly Timeline[]): Timeline | undefined {
  const isSource = ({ generation }: Place): boolean => [0, generation].includes(origin.generation);
  return onlyOf(
    all.filter(({ cluster, backups }) => cluster === origin.cluster && backups.some(isSource)),
  );
}

function onlyOf(timelines: readonly Timeline[]): Timeline | undefined {
  return timelines.length === 1 ? timelines[0] : undefined;
}

/**
 * The files in which a restored cluster records its origin, given the timelines of `others`. They
 * say where the parent ends now, so it has been replaced unless it goes on beside its child.
 */
export function originMarksOf(origin: Origin, others: readonly Timeline[]): readonly string[] {
  const named = sourceOf(origin, others);
  // A file names no cluster, or possibly an ancestor of the one that made it.
  const isRelated = ({ cluster, listing }: Timeline): boolean =>
    [cluster, listing.origin?.cluster, UNKNOWN_CLUSTER].includes(origin.cluster);
  const heads = origin.generation === 0 ? headsOf(others) : [];
  const parent = onlyOf(heads.filter((head) => lineOf(head).some(isRelated))) ?? named;
  if (parent === undefined) return [originName(origin)];
  const { at, generation } = newestOf(parent);
  const isGuess = parent !== named;
  const index = Math.max(lastIndexOf(parent), isGuess ? 0 : origin.index);
  const seen = { ...origin, cluster: parent.cluster, generation, index };
  return [sightingName({ at, isGuess }), originName(seen)];
}

/** A timeline and those that it was restored from, oldest first. */
export function lineOf(timeline: Timeline): readonly Timeline[] {
  return timeline.parent === null ? [timeline] : [...lineOf(timeline.parent.timeline), timeline];
}

/** The timelines that go back to the same cluster as this one, which is among them. */
export function relativesOf(timeline: Timeline): readonly Timeline[] {
  const rootOf = (each: Timeline): string | undefined => lineOf(each)[0]?.cluster;
  return timeline.all.filter((each) => rootOf(each) === rootOf(timeline));
}

/**
 * The time before which `revision` may not have been current, or 0. The first state of a timeline
 * keeps the time of its last write, but the previous timeline may have later writes.
 */
export function beginningOf(
  { all, backups, cluster, listing, parent }: Timeline,
  revision: number,
): number {
  // A backup without a label may come first only because its date is wrong.
  const first = backups.find(({ label }) => label !== null) ?? backups[0];
  const { at = 0, generation, label } = first ?? {};
  // Once the earlier generations are pruned, nothing may show that a rollback has ended them.
  const mayFollowRollback = generation !== 1;
  // The origin may be lost, so any cluster with an earlier backup may be the predecessor.
  const isEarlier = (other: Timeline): boolean =>
    other.cluster !== cluster && other.backups.some((backup) => backup.at <= at);
  const mayHavePredecessor =
    mayFollowRollback || (parent ?? listing.origin) !== null || all.some(isEarlier);
  return mayHavePredecessor && revision <= (label?.revision ?? revision) ? at : 0;
}

/** Those of the timelines that none of the others has replaced. More than one is a fork. */
export function headsOf(timelines: readonly Timeline[]): readonly Timeline[] {
  const links = timelines.flatMap(lineOf).map(({ parent }) => parent);
  return timelines.filter((each) => !links.some((to) => to?.hasEnded && to.timeline === each));
}

export function newestOf({ backups }: Timeline): PlacedBackup {
  return must(backups.at(-1), "a timeline without a backup");
}

export function lastIndexOf({ listing: { parts, labels } }: Timeline): number {
  return [...parts, ...labels].reduce((last, { index }) => Math.max(last, index), 0);
}

export function describeTimeline(timeline: Timeline): string {
  const date = formatTime(newestOf(timeline).at);
  return `cluster ${timeline.cluster}${describeOrigin(timeline)} (last full backup: ${date})`;
}

/** Says how a timeline began, as a phrase that follows its cluster's id. May be empty. */
export function describeOrigin({ cluster, isFork, parent }: Timeline): string {
  if (isFork) return ", after a rollback of its data";
  if (parent === null) return "";
  const from = parent.timeline.cluster;
  return from === cluster ? ", after a gap or a rollback" : `, restored from ${from}`;
}
