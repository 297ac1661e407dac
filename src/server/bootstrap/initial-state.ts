/** Initializes an empty data directory with an existing state, such as a backup. */
import { type NodeIdentity, writeIdentity } from "../../core/driver/identity.ts";
import type { Write } from "../../core/raft/message.ts";
import type { SnapshotMeta } from "../../core/raft/types.ts";
import type { Disk } from "../../core/storage/disk.ts";
import { type OpenStorage, openStorage } from "../../core/storage/open.ts";
import { StorageError } from "../../core/storage/storage-error.ts";
import { SEGMENT_BYTES_MAX } from "../config/sizing.ts";
import { waitUntilDurable } from "./offline-disk.ts";

export interface InitialState {
  readonly identity: NodeIdentity;
  readonly position: Omit<SnapshotMeta, "configuration">;
  readonly chunks: Iterator<Uint8Array>;
  /** The hard state and the log entries that follow the snapshot. */
  readonly log: Pick<Write, "hardState" | "entries">;
  /** Called with the bytes written so far. If it throws, the directory is left unfinished. */
  readonly onProgress?: (bytes: number) => void;
}

/**
 * Writes the snapshot, the log and the identity. The identity comes last, so that no node starts in
 * an unfinished directory. Rejects with StorageError if the disk is full, or with any error that
 * `chunks` throws.
 */
export async function writeInitialState(
  disk: Disk,
  dataDir: string,
  state: InitialState,
): Promise<void> {
  const { identity, position, log } = state;
  const meta = { ...position, configuration: identity.bootstrap };
  const storage = openStorage(disk, { segmentBytesMax: SEGMENT_BYTES_MAX });
  await saveInitialSnapshot(storage, dataDir, { ...state, meta });
  await waitUntilDurable((done) => storage.wal.write({ number: 0, reset: meta, ...log }, done));
  await waitUntilDurable((done) => writeIdentity(disk, identity, done));
}

/** Writes the state as a snapshot file. Rejects with the same errors as `writeInitialState`. */
export async function saveInitialSnapshot(
  storage: OpenStorage,
  dataDir: string,
  state: Pick<InitialState, "chunks" | "onProgress"> & { readonly meta: SnapshotMeta },
): Promise<void> {
  const { meta, onProgress } = state;
  const snapshot = await new Promise((resolve, reject) => {
    // The writer pulls chunks inside disk callbacks, where an exception would crash the process.
    const chunks = function* () {
      try {
        let bytes = 0;
        for (const chunk of { [Symbol.iterator]: () => state.chunks }) {
          bytes += chunk.length;
          onProgress?.(bytes);
          yield chunk;
        }
      } catch (error) {
        queueMicrotask(() => writer.abort());
        reject(error);
      }
    };
    const writer = storage.snapshots.save({ meta, chunks: chunks(), now: Date.now }, resolve);
  });
  if (snapshot === null) {
    throw new StorageError(
      `the disk of ${dataDir} has no space for the backup: make room, and begin again`,
    );
  }
}
