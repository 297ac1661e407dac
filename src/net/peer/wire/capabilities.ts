/**
 * The additions to the peer protocol that an older release would reject. A node lists those that it
 * supports in its response headers when it accepts a stream. Unlike a new command format, a
 * capability stores nothing, so a member can still be downgraded.
 *
 * Never send `quorate-lock-fence`. If all members send it, 0.9.0 deletes the key of a failed `Lock`
 * or `Campaign` at any later time, which can release a lock.
 */
const HEADERS = {
  /** Cluster time in Raft messages. */
  clusterTime: "quorate-times",
  /** The confirmation in a request for a read index. */
  readConfirmation: "quorate-read-confirmation",
  /** The peer reports how much of a stream it has read: see PROGRESS. */
  progress: "quorate-reports-progress",
  /** The Raft message `resigned`, and `isCongested` in the response to a heartbeat. */
  resignation: "quorate-resignation",
  /** `promise` in the response to a heartbeat. */
  leasePromise: "quorate-lease-promise",
  /** The peer has a queue of writes, and follows the rules of resignation that belong to it. */
  writeQueue: "quorate-write-queue",
} as const;

export type Capability = keyof typeof HEADERS;
export type Capabilities = ReadonlySet<Capability>;

export const NO_CAPABILITIES: Capabilities = new Set();

/** The header lines that announce all capabilities. */
export const CAPABILITY_HEADERS: string = Object.values(HEADERS)
  .map((header) => `${header}: 1\r\n`)
  .join("");

export function parseCapabilities(headers: Readonly<Record<string, unknown>>): Capabilities {
  const all = Object.keys(HEADERS) as Capability[];
  return new Set(all.filter((capability) => HEADERS[capability] in headers));
}
