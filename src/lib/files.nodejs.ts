/** File operations that the server and the command line share. */
import { open } from "node:fs/promises";

/** Syncs a directory, so that files created or renamed in it survive a power failure. */
export async function syncDirectory(path: string): Promise<void> {
  const directory = await open(path, "r");
  try {
    await directory.sync();
  } finally {
    await directory.close();
  }
}
