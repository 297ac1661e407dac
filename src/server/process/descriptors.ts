/**
 * Fits the connection limits to the file descriptor limit (`ulimit -n`). Client connections are
 * limited first, to leave descriptors for peers and data files.
 */
import { unlessRefused } from "../../lib/system.nodejs.ts";

export interface ConnectionLimits {
  /** Connections beyond this limit are accepted only to send them an error. */
  readonly clients: number;
  readonly peers: number;
}

/** The descriptors reserved for peers, the WAL and snapshots. */
const RESERVED_FDS = 1_024;

/** Reduces the wanted limits to what `filesMax` open files allow. */
export function clampToFdLimit(wanted: ConnectionLimits, filesMax: number): ConnectionLimits {
  const left = filesMax - Math.min(RESERVED_FDS, filesMax / 2);
  // Leave a tenth for connections that are being refused.
  const clients = Math.floor(left * 0.9) - 8;
  return {
    clients: Math.max(1, Math.min(wanted.clients, clients)),
    peers: Math.min(wanted.peers, Math.floor(filesMax / 4)),
  };
}

/** How many files this process may have open. */
export function openFileLimit(): number {
  // Otherwise the report resolves the names of all connected hosts.
  const report = Object.assign(process.report, { excludeNetwork: true });
  const { userLimits } = (unlessRefused(() => report.getReport()) ?? {}) as {
    readonly userLimits?: { readonly open_files?: { readonly soft: number | "unlimited" } };
  };
  const soft = userLimits?.open_files?.soft;
  return typeof soft === "number" ? soft : Number.POSITIVE_INFINITY;
}

/** Returns a warning if the descriptor limit reduces the number of client connections. */
export function fdLimitWarning(wanted: ConnectionLimits, files: number): string | null {
  const { clients } = clampToFdLimit(wanted, files);
  if (clients >= wanted.clients) return null;
  return (
    `this process is limited to ${files} open files, so it accepts ${clients} client ` +
    `connections instead of ${wanted.clients}. Raise the limit (ulimit -n, LimitNOFILE) if you ` +
    "need more"
  );
}
