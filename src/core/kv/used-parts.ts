/** Names the kinds of data that fill the quota, for the operator. */

/** The bytes that each kind of data counts against the quota. Their sum is `usedBytes`. */
export interface UsedParts {
  readonly keys: number;
  /** 0 unless the history counts. */
  readonly history: number;
  /** Includes the TTLs of keys, each of which is a lease. */
  readonly leases: number;
  /** Users, roles and tokens. */
  readonly users: number;
}

const PARTS: readonly (keyof UsedParts)[] = ["keys", "history", "leases", "users"];

const NAMES: Readonly<Record<keyof UsedParts, string>> = {
  keys: "keys",
  history: "history",
  leases: "leases and TTLs",
  users: "users, roles and tokens",
};

export function largestPart(parts: UsedParts): keyof UsedParts {
  return partsBySize(parts)[0] ?? "keys";
}

/** Names the parts that are not empty, largest first: `5 MB for history, 2 kB for keys`. */
export function describeParts(parts: UsedParts, formatBytes: (bytes: number) => string): string {
  return partsBySize(parts)
    .map((part) => `${formatBytes(parts[part])} for ${NAMES[part]}`)
    .join(", ");
}

function partsBySize(parts: UsedParts): (keyof UsedParts)[] {
  return PARTS.filter((part) => parts[part] > 0).sort((a, b) => parts[b] - parts[a]);
}
