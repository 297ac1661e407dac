/**
 * Decides whether a large request still makes progress.
 *
 * The client sees only how fast its socket takes the body. It does not see the megabytes that wait
 * in buffers, or the replication between members. During those, it asks whether the node is ready.
 * A ready node does not prove that the request's own connection is alive, so it counts only for as
 * long as the size of the request can explain.
 */
import { isPendingAfter } from "./attempts.ts";
import { recentNow } from "../clock.ts";
import type { Upload } from "./upload.ts";

/** The interval of the checks, as a fraction of `silenceMs`. A probe has the rest to respond. */
const CHECK_SHARE = 1 / 3;
/** The slowest link, 256 kbit/s, that explains why a complete upload has no response yet. */
const SLOWEST_BYTES_PER_MS = 32;

export interface ProgressWatch {
  readonly upload: Upload;
  /** Whether the node of the attempt reaches a quorum now. */
  readonly isNodeReady: () => Promise<boolean>;
  /** How long the upload may stand still while the node is not known to be ready. */
  readonly silenceMs: number;
  /** How long an incomplete upload may stand still at a ready node. Its connection may be dead. */
  readonly standstillMs: number;
}

/** Resolves to whether the attempt stalls before it succeeds. Rejects if it fails first. */
export async function stalls(attempt: Promise<unknown>, watch: ProgressWatch): Promise<boolean> {
  const { upload, isNodeReady, silenceMs, standstillMs } = watch;
  const checkMs = silenceMs * CHECK_SHARE;
  const inTransitMs = Math.max(silenceMs, upload.length / SLOWEST_BYTES_PER_MS);
  let readyAt = Number.NEGATIVE_INFINITY;
  const stallsAt = (): number => {
    const silentAt = Math.max(upload.progressAt, readyAt) + silenceMs;
    return Math.min(silentAt, upload.progressAt + (upload.isComplete ? inTransitMs : standstillMs));
  };
  const probe = async (): Promise<void> => {
    if (await isNodeReady()) readyAt = recentNow();
  };
  while (await isPendingAfter(attempt, Math.max(0, Math.min(checkMs, stallsAt() - recentNow())))) {
    if (recentNow() >= stallsAt()) return true;
    if (recentNow() - upload.progressAt >= checkMs / 2) void probe();
  }
  return false;
}
