/**
 * The limit on open files and connections of this process (`ulimit -n`). If it is low, fewer
 * clients can connect, so that descriptors are left for the other nodes and the disk.
 */

export interface ConnectionLimits {
  /** More connections are accepted, but only to answer that there are too many. */
  readonly clients: number;
  readonly peers: number;
}

/** How many the node itself needs, for peers, the log and snapshots. */
const OWN_FILES = 1_024;

/** Reduces the wanted limits to what `filesMax` open files allow. */
export function affordable(wanted: ConnectionLimits, filesMax: number): ConnectionLimits {
  const left = filesMax - Math.min(OWN_FILES, filesMax / 2);
  // One in ten is for connections that are refused.
  const clients = Math.floor(left * 0.9) - 8;
  return {
    clients: Math.max(1, Math.min(wanted.clients, clients)),
    peers: Math.min(wanted.peers, Math.floor(filesMax / 4)),
  };
}

/** How many files this process may have open. */
export function filesMax(): number {
  // Otherwise the report resolves the names of all connected hosts.
  const report = Object.assign(process.report, { excludeNetwork: true });
  const { userLimits } = report.getReport() as {
    readonly userLimits?: { readonly open_files?: { readonly soft: number | "unlimited" } };
  };
  const soft = userLimits?.open_files?.soft;
  return typeof soft === "number" ? soft : Number.POSITIVE_INFINITY;
}

/** A warning if fewer clients can connect than wanted. */
export function fewFilesLine(wanted: ConnectionLimits, files: number): string | null {
  const { clients } = affordable(wanted, files);
  if (clients >= wanted.clients) return null;
  return (
    `this process is limited to ${files} open files, so it accepts ${clients} client ` +
    `connections instead of ${wanted.clients}. Raise the limit (ulimit -n, LimitNOFILE) if you ` +
    "need more"
  );
}
