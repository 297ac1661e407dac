/** Finds the files of a log archive that no full backup needs any more. */
import { archiveFolder, comparePoints, parseListing } from "./archive-format.ts";
import type { BackupTarget, StoredBackup } from "./target.ts";

/**
 * Returns the paths of the archive files that can be deleted, with the labels last. `kept` lists
 * all remaining full backups of the cluster.
 */
export async function obsoleteFiles(
  target: BackupTarget,
  cluster: string,
  kept: readonly StoredBackup[],
): Promise<readonly string[]> {
  if (kept.length === 0) return [];
  const folder = archiveFolder(cluster);
  const { parts, labels } = await parseListing(await target.names(folder, ""));
  const oldest = Math.min(...kept.map(({ at }) => at));
  // A backup made by an earlier release has no label, so start at the closest earlier label.
  const from = Math.max(...labels.map(({ at }) => at).filter((at) => at <= oldest));
  const start = labels.find(({ at }) => at >= from);
  if (start === undefined) return [];
  const obsolete = [
    ...parts.filter((part) => comparePoints(part, start) <= 0),
    ...labels.filter(({ at }) => at < from),
  ];
  return obsolete.map(({ name }) => `${folder}/${name}`);
}
