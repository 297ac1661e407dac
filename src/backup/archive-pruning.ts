/** Finds the files of a log archive that no full backup needs any more. */
import { archiveFolder, comparePoints, parseListing } from "./archive-format.ts";
import type { BackupTarget, StoredBackup } from "./target.ts";

/** `kept` are all remaining backups of the cluster. Returns paths, with the labels last. */
export async function obsoleteFiles(
  target: BackupTarget,
  cluster: string,
  kept: readonly StoredBackup[],
): Promise<readonly string[]> {
  if (kept.length === 0) return [];
  const folder = archiveFolder(cluster);
  const { parts, labels } = parseListing(await target.names(folder, ""));
  const oldest = Math.min(...kept.map(({ at }) => at));
  // A backup by an earlier release has no label, and relies on the one before it.
  const from = Math.max(...labels.map(({ at }) => at).filter((at) => at <= oldest));
  const start = labels.find(({ at }) => at >= from);
  if (start === undefined) return [];
  const obsolete = [
    ...parts.filter((part) => comparePoints(part, start) <= 0),
    ...labels.filter(({ at }) => at < from),
  ];
  return obsolete.map(({ name }) => `${folder}/${name}`);
}
