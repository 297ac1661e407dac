/**
 * Rejects terms, indexes and times that no node of this cluster can have reached. Terms and cluster
 * time never decrease, so a cluster that accepted a value near the maximum would soon halt. The
 * limits are relative to a sample of this node's state that is up to a minute old, so many small
 * increments cannot bypass them either.
 */
import { unreachable } from "../../lib/assert.ts";
import type { Core } from "./core.ts";
import type { Message } from "./message.ts";
import type { ClusterTime } from "./types.ts";

/** How far a message may be ahead of this node. Falling this far behind would take centuries. */
const TERMS_AHEAD_MAX = 2 ** 32;
const ENTRIES_AHEAD_MAX = 2 ** 40;
const MS_AHEAD_MAX = 2 ** 40;

/** Returns why a message is implausible, or null if it is plausible. */
export function implausibleReason(core: Core, m: Message): string | null {
  if (m.term > core.baseline.term + TERMS_AHEAD_MAX) return "a term that is too far ahead";
  if ("time" in m && m.time !== undefined && isTimeTooHigh(core, m.time)) return TIME_TOO_HIGH;
  switch (m.type) {
    case "append":
      if (m.prevTerm > m.term) return "an entry of a later term than its leader's";
      if (isIndexTooHigh(core, m.prevIndex) || isIndexTooHigh(core, m.commit))
        return INDEX_TOO_HIGH;
      return m.entries.some(({ time }) => isTimeTooHigh(core, time)) ? TIME_TOO_HIGH : null;
    case "snapshot":
      if (m.meta.term > m.term) return "a snapshot of a later term than its leader's";
      if (isIndexTooHigh(core, m.meta.index)) return INDEX_TOO_HIGH;
      return isTimeTooHigh(core, m.meta.time) ? TIME_TOO_HIGH : null;
    case "heartbeat":
    case "commit":
      return isIndexTooHigh(core, m.commit) ? INDEX_TOO_HIGH : null;
    case "vote":
    case "preVote":
      return m.lastTerm > m.term ? "an entry of a later term than its candidate's" : null;
    case "appended":
    case "appendedNonVoting":
    case "appendRejected":
    case "heartbeatResponse":
    case "voteResponse":
    case "preVoteResponse":
    case "recoveryRequest":
    case "timeoutNow":
    case "higherTerm":
      return null;
    default:
      return unreachable(m);
  }
}

const INDEX_TOO_HIGH = "an index that is too far ahead";
const TIME_TOO_HIGH = "a time that is too far ahead";

function isIndexTooHigh({ baseline }: Core, index: number): boolean {
  return index > baseline.index + ENTRIES_AHEAD_MAX;
}

function isTimeTooHigh({ baseline }: Core, time: ClusterTime): boolean {
  return time > baseline.time + MS_AHEAD_MAX;
}
