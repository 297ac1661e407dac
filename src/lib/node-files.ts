/** File operations that the server and the command line share. */
import { open } from "node:fs/promises";

/** Makes the new name of a file in this directory survive a power failure. */
export async function syncDirectory(path: string): Promise<void> {
  const directory = await open(path, "r");
  try {
    await directory.sync();
  } finally {
    await directory.close();
  }
}
