/**
 * Rare states that the archive's simulation must reach. A single seed can pass without them, so a
 * long run that misses one fails.
 */
import { RareStateCounter } from "./rare-state-counter.ts";

const RARE = [
  "a diverged node was quarantined",
  "a backup began because of a divergence",
  "a backup began because of a gap",
  "a backup began because of a damaged file",
  "a backup began because of a backlog",
  "old files were pruned",
  "a burst exceeded the memory of a queue",
  "a backup protected the newest writes during a backlog",
  "a backlog ended while a member could not upload",
  "a member took over from one that was still uploading",
  "a node stopped without missing writes",
  "a stopping node warned of missing writes",
  "a cluster was restored from the location",
  "a cluster was restored from a single file",
  "a cluster was rolled back",
  "a rolled-back cluster marked its generation as a fork",
  "a restore was exact",
  "a restore was refused",
  "a restore met a fork",
  "a restore ended before the requested time",
] as const;

export type ArchiveState = (typeof RARE)[number];

export function newArchiveCounter(): RareStateCounter<ArchiveState> {
  return new RareStateCounter(RARE);
}
