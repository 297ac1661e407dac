/** Reads an etcd snapshot so that it can be restored like a Quorate backup. */
import { inSlices, type OpenFile, readSnapshot } from "../../etcd/files/files.ts";
import type { ClusterTime } from "../../core/raft/types.ts";
import type { BackupContent, ReadBackupOptions } from "./backup-content.ts";
import { ETCD_POSITION } from "./backup-content.ts";

/**
 * Checks the whole file. Values are read from it again when the state is written, so they are never
 * in memory together. Rejects with MalformedError or UnsupportedError.
 */
export async function readEtcdBackup(
  source: OpenFile,
  { onProgress, onWarning }: ReadBackupOptions,
): Promise<Omit<BackupContent, "file">> {
  try {
    const database = await inSlices(readSnapshot(source), (bytes) =>
      onProgress?.("checked", bytes),
    );
    for (const warning of database.warnings) onWarning?.(warning);
    const digest = await inSlices(database.digest(), (bytes) => onProgress?.("hashed", bytes));
    const { revision, compactRevision, liveKeys } = database.keys;
    const freeze = () => ({ chunks: () => database.chunks(digest), release() {} });
    return {
      meta: { ...ETCD_POSITION, time: database.time as ClusterTime },
      store: { revision, compactRevision, liveKeys, digest: digest.toString("hex"), freeze },
      close: () => source.close(),
    };
  } catch (error) {
    source.close();
    throw error;
  }
}
