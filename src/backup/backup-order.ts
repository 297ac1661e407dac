/** Orders full backups by their position in the log. Their dates may come from wrong clocks. */
import { comparePoints, type Label, type Place } from "./archive-format.ts";
import type { StoredBackup } from "./target.ts";

export interface PlacedBackup extends StoredBackup, Place {
  /** Null if the label is lost, or an earlier release made the backup without an archive. */
  readonly label: Label | null;
}

/** Returns the oldest first. A backup without a label follows the last one with an earlier date. */
export function inLogOrder(
  backups: readonly StoredBackup[],
  labels: readonly Label[],
): readonly PlacedBackup[] {
  const placed = backups.map((backup) => {
    const label = labels.find(({ at }) => at === backup.at) ?? null;
    const { generation = 0, index = 0 } =
      label ?? labels.findLast(({ at }) => at < backup.at) ?? {};
    return { ...backup, label, generation, index };
  });
  return placed.sort((one, other) => comparePoints(one, other) || one.at - other.at);
}
