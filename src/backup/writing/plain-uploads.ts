/**
 * Keeps a node without `--backup-recipient` from writing to a location that is encrypted.
 *
 * Before its first backup, a cluster goes by the newest backup of any cluster in the location.
 */
import { AFTER_PARTS } from "../layout/archive-format.ts";
import { type ArchivePlace, lastRecipientsOf, list, type Tail } from "../layout/archive-survey.ts";
import { clusterIdOfBackup } from "../targets/target.ts";
import type { BackupSource } from "./archiver-deps.ts";

/**
 * Whether this node must upload nothing, because it lacks the recipients that a member or the
 * newest backup has. Before its first backup, a cluster goes by that of another, such as the one
 * that it was restored from.
 */
export async function lacksRecipients(
  place: ArchivePlace,
  tail: Tail,
  source: Pick<BackupSource, "fetchReports" | "isEncryptedByPeer">,
): Promise<boolean> {
  if (place.target.recipients !== "none") return false;
  if (tail.lastRecipients !== null)
    return tail.lastRecipients !== "none" || source.isEncryptedByPeer();
  await source.fetchReports();
  return source.isEncryptedByPeer() || isNewestEncrypted(place);
}

async function isNewestEncrypted(place: ArchivePlace): Promise<boolean> {
  const backups = await place.target.list();
  const newest = backups.toSorted((one, other) => one.at - other.at).at(-1);
  if (newest === undefined) return false;
  try {
    const listing = await list({ ...place, cluster: clusterIdOfBackup(newest) }, AFTER_PARTS);
    return (lastRecipientsOf(listing) ?? "none") !== "none";
  } catch (error) {
    // Another user's archive must not stop this node's backups.
    if ((error as NodeJS.ErrnoException).code === "EACCES") return false;
    throw error;
  }
}
