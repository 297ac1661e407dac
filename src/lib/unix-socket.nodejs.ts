/** Reaches Unix sockets, whose addresses are much shorter than the paths of other files. */
import { closeSync, existsSync, mkdtempSync, openSync, rmSync, symlinkSync } from "node:fs";
import { connect } from "node:net";
import { basename, dirname, join, resolve } from "node:path";

/** The limit on macOS. Linux allows four more bytes. */
const ADDRESS_BYTES_MAX = 103;

/**
 * Calls `use` with an address for the socket file at `path`. The address is valid only until `use`
 * settles, so a server that listens there must remove its file by `path`.
 */
export async function withSocketAddress<Result>(
  path: string,
  use: (address: string) => Promise<Result>,
): Promise<Result> {
  if (Buffer.byteLength(path) <= ADDRESS_BYTES_MAX) return use(path);
  if (process.platform === "linux" && existsSync("/proc/self/fd")) {
    const directory = openSync(dirname(path), "r");
    return use(`/proc/self/fd/${directory}/${basename(path)}`).finally(() => closeSync(directory));
  }
  // TMPDIR may itself be too long.
  const links = mkdtempSync("/tmp/quorate-");
  try {
    symlinkSync(resolve(dirname(path)), join(links, "to"));
    return await use(join(links, "to", basename(path)));
  } finally {
    rmSync(links, { recursive: true });
  }
}

/** Any error other than ECONNREFUSED or ENOENT counts as listening, to be safe. */
export function isListening(address: string): Promise<boolean> {
  return new Promise((done) => {
    const socket = connect(address);
    socket.once("connect", () => {
      socket.destroy();
      done(true);
    });
    socket.once("error", (error: NodeJS.ErrnoException) => {
      done(error.code !== "ECONNREFUSED" && error.code !== "ENOENT");
    });
  });
}
