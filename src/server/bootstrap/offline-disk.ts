/** Locked access to a data directory whose node is not running. */
import { type NodeDisk, openNodeDisk } from "../../core/storage/disk.nodejs.ts";
import { StorageError } from "../../core/storage/storage-error.ts";

/**
 * Creates the directory if necessary, and locks it while `work` runs. Rejects with StorageError if
 * a node is using the directory, or if the disk fails.
 */
export async function withLockedDisk<Result>(
  path: string,
  work: (disk: NodeDisk) => Promise<Result>,
): Promise<Result> {
  const failure = Promise.withResolvers<never>();
  const fail = (error: Error, what: string) => {
    failure.reject(new StorageError(what, { cause: error }));
  };
  const disk = await openNodeDisk({ path, fail });
  try {
    // After a disk failure, the promise from `work` never settles.
    return await Promise.race([work(disk), failure.promise]);
  } finally {
    await disk.close();
  }
}

/** Resolves when `step` calls `done`. */
export function waitUntilDurable(step: (done: () => void) => void): Promise<void> {
  return new Promise(step);
}
