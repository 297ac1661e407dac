/** Finds a time or revision in a timeline, or in those that it was restored from. */
import { formatExactTime } from "../../lib/time.nodejs.ts";
import { OperatorError } from "../../lib/operator-error.ts";
import { comparePoints } from "../layout/archive-format.ts";
import type { ReadBackupOptions, RestorePoint } from "./backup-content.ts";
import { readStored } from "./backup-file.ts";
import { type PlacedBackup, placeOf } from "../layout/backup-order.ts";
import { flagOf, identitiesOf } from "./decryption.ts";
import {
  describeState,
  type Goal,
  isDamage,
  Replay,
  type Replayed,
  TooEarlyError,
} from "./replay.ts";
import type { Timeline } from "../layout/timelines.ts";

/** A revision in this range may be a Unix time in seconds, from 2001 to 2096. */
const UNIX_SECONDS = { min: 1e9, max: 4e9 };

/** Rebuilds the state at `to`. Rejects with an OperatorError that says what can be restored. */
export async function replay(
  timeline: Timeline,
  to: RestorePoint,
  options: ReadBackupOptions,
): Promise<Replayed> {
  const { at, revision = Number.POSITIVE_INFINITY }: { at?: Date; revision?: number } =
    to === "latest" ? {} : to;
  const time = at?.getTime() ?? null;
  if (time !== null && time > Date.now()) {
    throw new OperatorError(`${formatExactTime(time)} is in the future: use an earlier time`);
  }
  try {
    const identities = identitiesOf(options);
    const goal = { time, revision, index: options.lastEntry ?? Number.POSITIVE_INFINITY };
    return await replayLine(timeline, goal, { ...options, identities });
  } catch (error) {
    const mayBeTime = revision >= UNIX_SECONDS.min && revision < UNIX_SECONDS.max;
    const flag = flagOf("to", options);
    if (mayBeTime && error instanceof OperatorError)
      error.message += `. A number is a revision: for a Unix time, use ${flag} @${revision}`;
    throw error;
  }
}

/** Each timeline in a line of restores has the states of the time in which its cluster ran. */
async function replayLine(
  timeline: Timeline,
  goal: Goal,
  options: ReadBackupOptions,
): Promise<Replayed> {
  const { parent, cluster, backups } = timeline;
  try {
    const backups = await placeByContents(timeline, options);
    return { ...(await new Replay({ ...timeline, backups }, goal, options).run()), timeline };
  } catch (error) {
    if (!(error instanceof TooEarlyError) || parent === null) throw error;
    if (goal.time === null && goal.revision > parent.lastRevision) throw error;
  }
  const replayed = await replayLine(parent.timeline, goal, options);
  const { file, store, time, earlyEnd } = replayed;
  if (earlyEnd === null && replayed.timeline === parent.timeline)
    options.onWarning?.(
      `that state is from the earlier timeline of cluster ${parent.timeline.cluster}`,
    );
  if (earlyEnd === null) return replayed;
  throw new OperatorError(
    `that time is in the gap before the first backup of cluster ${cluster}. The last state ` +
      `before that is ${describeState(store.revision, time)}: use ${file} ` +
      `with ${flagOf("to", options)} ${store.revision}. The next state is in ${backups[0]?.name}`,
  );
}

/** Reads the backups that have lost their labels, because their dates may be wrong. */
async function placeByContents(
  { target, backups, listing, named }: Timeline,
  options: ReadBackupOptions,
): Promise<readonly PlacedBackup[]> {
  const placed: PlacedBackup[] = [];
  for (const backup of backups) {
    // Those before the first label are from an earlier release, and can be many. They have no seal.
    const isAfterLabel =
      (backup.index > 0 || backup === named) && backups.some(({ label }) => label);
    const isLost = backup.label === null && (isAfterLabel || listing.seals.has(backup.at));
    try {
      const read = isLost && (await readStored(target, backup, options));
      placed.push(read ? { ...backup, ...placeOf(backup, read.meta.index, listing) } : backup);
    } catch (error) {
      if (!isDamage(error)) throw error;
      options.onWarning?.(`${target.text}/${backup.name} is damaged: trying another one`);
    }
  }
  return placed.sort(comparePoints);
}
