/** Removes old full backups, and the files of the log archive that only they have needed. */
import type { BackupRetention } from "../../service/backup-retention.ts";
import { archiveFolder, byDate, comparePoints, type Listing } from "../layout/archive-format.ts";
import { type ArchivePlace, list, placeBackups, soundBackups } from "../layout/archive-survey.ts";
import type { PlacedBackup } from "../layout/backup-order.ts";
import { reasonOf } from "../targets/target.ts";

/** The oldest of the whole `backups` that is kept. A wrong date never keeps an older one. */
function oldestKept(
  backups: readonly PlacedBackup[],
  { keep, periodMs }: BackupRetention,
): PlacedBackup | undefined {
  const newest = backups.at(-1)?.at ?? 0;
  const isOld = ({ at }: PlacedBackup): boolean => periodMs === 0 || at <= newest - periodMs;
  const counted = spacedPositions(backups, periodMs / keep / 2);
  return backups[backups.slice(0, counted[keep - 1] ?? 0).findLastIndex(isOld) + 1];
}

/**
 * The positions of the backups that count toward `keep`, newest first. Backups in quick succession
 * count once, or those after a long outage would displace all from before it.
 */
function spacedPositions(backups: readonly PlacedBackup[], spacingMs: number): readonly number[] {
  const positions: number[] = [];
  let countedAt = Number.POSITIVE_INFINITY;
  for (const [position, { at }] of [...backups.entries()].reverse()) {
    if (Math.abs(countedAt - at) < spacingMs) continue;
    positions.push(position);
    countedAt = at;
  }
  return positions;
}

/** Removes what none of the `retentions` keeps. Calls `warn` if a backup cannot be removed. */
export async function prune(
  place: ArchivePlace,
  retentions: readonly BackupRetention[],
  { signal, warn }: { readonly signal: AbortSignal; readonly warn: (line: string) => void },
): Promise<void> {
  const { target, cluster } = place;
  const listing = await list(place, "");
  const all = await placeBackups(place, await target.list(), listing.labels);
  const sound = soundBackups(all, listing.seals);
  const oldest = retentions.map((retention) => oldestKept(sound, retention));
  const kept = sound.find((backup) => oldest.includes(backup));
  if (kept === undefined) return;
  const position = all.indexOf(kept);
  const remaining = all.slice(position);
  for (const backup of all.slice(0, position)) {
    await target.remove(backup.name).catch((error: unknown) => {
      warn(`cannot remove the old backup ${target.text}/${backup.name}: ${reasonOf(error)}`);
      remaining.push(backup);
    });
  }
  for (const { name } of obsoleteFiles(listing, kept, remaining)) {
    signal.throwIfAborted();
    await target.remove(`${archiveFolder(cluster)}/${name}`);
  }
}

/** Labels come last, so that an interrupted prune leaves an archive that can be continued. */
function* obsoleteFiles(
  { parts, labels, seals, starts }: Listing,
  kept: PlacedBackup,
  remaining: readonly PlacedBackup[],
): Generator<{ readonly name: string }> {
  for (const part of parts) {
    if (comparePoints(part, kept) > 0) break;
    yield part;
  }
  const stored = byDate(remaining);
  const old = labels.filter((label) => {
    // A backup without a label has the position of an earlier one, which must therefore stay.
    const order = comparePoints(label, kept) || label.at - (kept.label?.at ?? 0);
    return order < 0 && !stored.has(label.at);
  });
  for (const { at } of old) yield* seals.get(at) ?? [];
  yield* old;
  // Without its start, a generation could be taken for the continuation of a backup that is left.
  const first = remaining.reduce((min, each) => Math.min(min, each.generation), kept.generation);
  yield* starts.filter(({ generation }) => generation < first);
}
