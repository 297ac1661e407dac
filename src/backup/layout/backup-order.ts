/**
 * Orders full backups by their position in the log. Their dates may come from wrong clocks.
 *
 * A date only gives the age of a backup, and decides which one a restore tries first.
 */
import { byDate, comparePoints, type Label, type Listing, type Place } from "./archive-format.ts";
import type { StoredBackup } from "../targets/target.ts";

export interface PlacedBackup extends StoredBackup, Place {
  /** Null if the label is lost, or an earlier release made the backup without an archive. */
  readonly label: Label | null;
}

/** Returns the oldest first. A backup without a label follows the last one with an earlier date. */
export function inLogOrder(
  backups: readonly StoredBackup[],
  labels: readonly Label[],
): readonly PlacedBackup[] {
  const labelsAt = byDate(labels);
  const earlier = labels.toSorted((one, other) => other.at - one.at);
  let furthest: Place = { generation: 0, index: 0 };
  const dated = backups.toSorted((one, other) => one.at - other.at);
  const placed = dated.map(({ name, at, bytes }) => {
    for (let next = earlier.at(-1); next !== undefined && next.at < at; next = earlier.at(-1)) {
      if (comparePoints(next, furthest) > 0) furthest = next;
      earlier.pop();
    }
    const label = labelsAt.get(at)?.[0] ?? null;
    const { generation, index } = label ?? furthest;
    return { name, at, bytes, label, generation, index };
  });
  return placed.sort((one, other) => comparePoints(one, other) || one.at - other.at);
}

/** The exact place of a backup, once its contents have shown that it ends with entry `index`. */
export function placeOf(backup: PlacedBackup, index: number, { labels, parts }: Listing): Place {
  // Two nodes that began a backup in the same second have left two labels.
  const { generation } = labels.findLast((each) => each.at === backup.at && each.index === index) ??
    parts.findLast((each) => each.first <= index + 1 && each.index > index) ??
    labels.findLast((each) => each.index <= index) ??
    parts.findLast((each) => each.index <= index) ?? { generation: 0 };
  return { generation, index };
}
