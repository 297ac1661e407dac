/**
 * Preload this with `node --import` to kill a process when its parent exits. The IPC channel closes
 * however the parent exits, even on kill -9. The parameter `delete` in the URL of this module names
 * a folder to delete first.
 */
import { rmSync } from "node:fs";

const folder = new URL(import.meta.url).searchParams.get("delete");

function exit(): void {
  try {
    // Other nodes may still be writing to the folder.
    if (folder !== null) rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
  } finally {
    process.kill(process.pid, "SIGKILL");
  }
}

process.on("disconnect", exit);
process.channel?.unref();
// The parent may have exited before this module was loaded.
if (process.connected === false) exit();
