/**
 * Selects a timeline in a backup location, by backup name, cluster id or lineage.
 *
 * A revision that two clusters have used, after `--keep-revisions`, selects the new cluster, unless
 * a backup of the old one is named. `history --from` also reads the writes that a restore has
 * discarded. `undo --from` reads the timeline of the running cluster, and warns if the location has
 * only another cluster's files.
 */
import { statSync } from "node:fs";
import { basename, dirname } from "node:path";
import { AmbiguousArgumentError, OperatorError } from "../../lib/operator-error.ts";
import { archiveFolder } from "../layout/archive-format.ts";
import type { ReadBackupOptions, RestorePoint } from "./backup-content.ts";
import { explained } from "./backup-file.ts";
import type { PlacedBackup } from "../layout/backup-order.ts";
import { flagOf } from "./decryption.ts";
import { isS3, openTarget, splitObject } from "../targets/open-target.ts";
import { parseBackupName, pathOf } from "../targets/target.ts";
import {
  describeTimeline,
  headsOf,
  lineOf,
  listTimelines,
  newestOf,
  relativesOf,
  type Timeline,
} from "../layout/timelines.ts";

/** The tolerated clock skew: a backup's name has the time of the machine that made it. */
const CLOCK_SKEW_MS = 60_000;

/** Rejects with OperatorError. */
export function timelinesIn(location: string): Promise<readonly Timeline[]> {
  return explained(location, async () => listTimelines(await openTarget(location)));
}

/**
 * Selects in the location `from`, or in the one that contains the scheduled backup `from`. Returns
 * null for any other file, and for a location without backups. Rejects with OperatorError.
 */
export function findTimeline(
  from: string,
  options: ReadBackupOptions,
  list = timelinesIn,
): Promise<Timeline | null> {
  return explained(from, async () => {
    const mayBeLocation = from !== "-" && (isS3(from) || statSync(from).isDirectory());
    const [folder, name] = isS3(from) ? splitObject(from) : [dirname(from), basename(from)];
    if (parseBackupName(name, 0) === null)
      return mayBeLocation ? selectTimeline(await list(from), { from }, options) : null;
    const all = await list(folder).catch((error: Error) => {
      if (options.to !== undefined) throw error;
      // The file alone can be read without the permission to list its neighbors.
      options.onWarning?.(`the location may have later writes than ${name}: ${error.message}`);
      return [];
    });
    return selectTimeline(all, { from, name }, options);
  });
}

/**
 * Selects the timeline with the backup `name`, or else the end of the only line of restores. Warns
 * about the data that this leaves out. Rejects with OperatorError.
 */
export async function selectTimeline(
  all: readonly Timeline[],
  { from, name }: { readonly from: string; readonly name?: string },
  options: ReadBackupOptions,
): Promise<Timeline | null> {
  const { cluster, to, onWarning = () => {} } = options;
  const isNamed = (backup: PlacedBackup): boolean => backup.name === name;
  const timeline =
    name === undefined
      ? await onlyHead(all, from, options)
      : all.find(({ backups }) => backups.some(isNamed));
  if (timeline === undefined) return null;
  const named = timeline.backups.find(isNamed);
  const backup = named ?? newestOf(timeline);
  if (cluster !== undefined && cluster !== timeline.cluster)
    onWarning(
      `${from} has the data of cluster ${timeline.cluster}, and this is cluster ${cluster}`,
    );
  const files = [...timeline.listing.parts, ...timeline.backups];
  const skipsArchive = to === undefined && (named !== undefined || !options.defaultsToLatest);
  if (skipsArchive && files.some(({ index }) => index > backup.index)) {
    const flag = flagOf("to", options);
    const advice = `for them, restore or undo with ${flag} latest, a time or a revision`;
    onWarning(`the log archive has later writes than ${backup.name}: ${advice}`);
  }
  const earlier = timeline.parent?.timeline;
  if (earlier?.cluster === timeline.cluster) {
    const file = pathOf(earlier.target, newestOf(earlier).name);
    onWarning(`this cluster may have been rolled back: for the writes before that, use ${file}`);
  }
  if (named === undefined) return timeline;
  for (const other of headsOf(relativesOf(timeline)).filter((each) => each !== timeline))
    onWarning(`the location also has the writes of ${describeTimeline(other)}`);
  return { ...timeline, named };
}

async function onlyHead(
  all: readonly Timeline[],
  from: string,
  { cluster, to, ignored = [] }: ReadBackupOptions,
): Promise<Timeline | undefined> {
  const own = all.filter((each) => each.cluster === cluster);
  const allowed = all.filter((each) => !ignored.includes(each.cluster));
  if (allowed.length === 0 && all.length > 0)
    throw new OperatorError(`--ignore-backups lists all clusters in ${from}: leave one to restore`);
  const heads = headsOf(own.length > 0 ? own : allowed);
  if (heads.length > 1) throw forkError(from, await byLastUse(heads), to);
  // Without a label, only its date tells where a backup belongs.
  const newest = heads[0]?.backups.at(-1);
  if (newest?.label === null && newest.at > Date.now() + CLOCK_SKEW_MS) {
    throw new OperatorError(
      `${newest.name} in ${from} is from the future, so a clock was wrong, and it may not be the ` +
        "newest: specify the backup to restore",
    );
  }
  return heads[0];
}

/**
 * Puts the timeline that was written last first. Two clusters share no log, and a date of a backup
 * can be hours old or wrong, so the location's own clock orders them.
 */
async function byLastUse(heads: readonly Timeline[]): Promise<readonly Timeline[]> {
  const usedAt = new Map<string, number>();
  for (const head of heads) {
    const { target, cluster, listing } = head;
    const { name, at } = newestOf(head);
    const parts = listing.parts.slice(-1).map((part) => `${archiveFolder(cluster)}/${part.name}`);
    const times = await Promise.all(
      [name, ...parts].map((each) => target.storedAt(each).catch(() => null)),
    );
    usedAt.set(cluster, Math.max(usedAt.get(cluster) ?? 0, ...times.map((time) => time ?? at)));
  }
  const timeOf = ({ cluster }: Timeline): number => usedAt.get(cluster) ?? 0;
  return heads.toSorted(
    (one, other) =>
      timeOf(other) - timeOf(one) || newestOf(other).generation - newestOf(one).generation,
  );
}

function forkError(
  from: string,
  heads: readonly Timeline[],
  to: RestorePoint = "latest",
): OperatorError {
  const isEarlier = ({ at, label }: PlacedBackup): boolean =>
    to === "latest" || ("at" in to ? at <= +to.at : (label?.revision ?? 0) <= to.revision);
  const choices = heads.map((head, position) => {
    const label = describeTimeline(head) + (position === 0 ? ", which was in use last" : "");
    const choice = {
      label,
      value: pathOf(head.target, newestOf(head).name),
      cluster: head.cluster,
    };
    if (lineOf(head).some(({ backups }) => backups.some(isEarlier))) return choice;
    return { ...choice, label: `the latest state of ${label}, as it begins later`, to: "latest" };
  });
  return new AmbiguousArgumentError(
    `${from} has ${heads.length} timelines, and none continues the others: name a backup of one`,
    { argument: from, choices },
  );
}
