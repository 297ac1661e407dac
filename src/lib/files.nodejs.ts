/** File operations that the server and the command line share. */
import { closeSync, fsyncSync, openSync, type PathLike } from "node:fs";
import { open } from "node:fs/promises";

/** Syncs a directory, so that files created or renamed in it survive a power failure. */
export async function syncDirectory(path: PathLike): Promise<void> {
  const directory = await open(path, "r");
  try {
    await directory.sync();
  } finally {
    await directory.close();
  }
}

/** Makes a file, or the entries of a directory, durable. Blocks until then. */
export function syncPath(path: string): void {
  const fd = openSync(path, "r");
  try {
    fsyncSync(fd);
  } finally {
    closeSync(fd);
  }
}
