/** Maintains the lock on the data directory of a running node. */
import { createLockSocket, type LockEntry } from "../core/storage/lock.nodejs.ts";
import type { NodeComponents } from "./components.ts";
import type { Context } from "./context.ts";

const FORMAT_CHECK_INTERVAL_MS = 1_000;

/**
 * The first build of 0.1.0 ignores `flock`, but refuses data beyond command format 1. An existing
 * directory therefore also gets a lock socket while it has that format.
 *
 * Returns a function that removes the lock's entries. Call it just before the process exits.
 */
export function holdLock(
  { disk, self, store }: NodeComponents,
  { config, jobs }: Context,
): () => void {
  let socket: LockEntry | null = null;
  const mayBeOld = self.joined && !config.convertsEtcdData;
  const job = jobs.every("the lock socket", FORMAT_CHECK_INTERVAL_MS, async () => {
    if (mayBeOld && store.format === 1) {
      socket ??= await createLockSocket(config.dataDir);
    } else {
      socket?.remove();
      job.cancel();
    }
  });
  return () => {
    socket?.remove();
    disk.lock.entry.remove();
  };
}
