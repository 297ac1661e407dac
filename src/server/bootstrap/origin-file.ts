/**
 * Keeps the origin of a restored cluster in its data directory. The node copies it to its backup
 * location, so a restore needs no write access there, and a rehearsal leaves no trace.
 */
import { type Origin, originName, parseOrigin } from "../../backup/layout/archive-format.ts";
import type { BackupContent } from "../../backup/reading/backup-content.ts";
import { lastIndexOf, newestOf, UNKNOWN_CLUSTER } from "../../backup/layout/timelines.ts";
import { FIXED_RULES } from "../../core/kv/rules.ts";
import { KvStore } from "../../core/kv/store.ts";
import { type Disk, replaceFile } from "../../core/storage/disk.ts";
import { byteString } from "../../lib/bytes.ts";
import { ORIGIN_FILE } from "./directory/file-names.ts";
import { waitUntilDurable } from "./offline-disk.ts";

export function originOf(
  { timeline, store, meta }: BackupContent,
  keepsRevisions: boolean,
): Origin {
  const revision = keepsRevisions ? store.revision : lastSkippedRevision(store.revision);
  if (timeline !== undefined) {
    const { generation } = newestOf(timeline);
    const index = Math.max(lastIndexOf(timeline), meta.index);
    return { cluster: timeline.cluster, generation, index, revision };
  }
  const ids = store instanceof KvStore ? store.clusterIds : null;
  return { cluster: ids?.drawn ?? UNKNOWN_CLUSTER, generation: 0, index: meta.index, revision };
}

/** The last revision that a bump from `revision` certainly skips. */
export function lastSkippedRevision(revision: number): number {
  return revision + FIXED_RULES.bumpMin - 1;
}

export function writeOrigin(disk: Disk, origin: Origin): Promise<void> {
  const file = { name: ORIGIN_FILE, bytes: Buffer.from(`${originName(origin)}\n`) };
  return waitUntilDurable((done) => replaceFile(disk, file, done));
}

/** Returns null if the file is missing or damaged. A later restore then sees a fork. */
export function readOrigin(disk: Disk): Origin | null {
  if (!disk.list().includes(ORIGIN_FILE)) return null;
  return parseOrigin(byteString(disk.read(ORIGIN_FILE)).trim());
}
