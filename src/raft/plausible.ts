/**
 * Rejects terms, indexes and times that no node of this cluster can have reached. Terms and cluster
 * time never decrease, so a cluster that accepted a value near the maximum would soon halt. The
 * limits are relative to a sample of this node's state that is up to a minute old, so many small
 * increments cannot bypass them either.
 */
import { unreachable } from "../lib/assert.ts";
import type { Core } from "./core.ts";
import type { Message } from "./message.ts";
import type { ClusterTime } from "./types.ts";

/** An offline node would take centuries to fall this far behind. */
const TERMS_AHEAD_MAX = 2 ** 32;
const ENTRIES_AHEAD_MAX = 2 ** 40;
const MS_AHEAD_MAX = 2 ** 40;

/** Returns why a message is implausible, or null if it is plausible. */
export function whyImplausible(core: Core, m: Message): string | null {
  if (m.term > core.past.term + TERMS_AHEAD_MAX) return "a term that is too far ahead";
  switch (m.type) {
    case "append":
      if (m.prevTerm > m.term) return "an entry of a later term than its leader's";
      if (isFar(core, m.prevIndex) || isFar(core, m.commit)) return FAR_INDEX;
      return m.entries.some(({ time }) => isLate(core, time)) ? LATE : null;
    case "snapshot":
      if (m.meta.term > m.term) return "a snapshot of a later term than its leader's";
      if (isFar(core, m.meta.index)) return FAR_INDEX;
      return isLate(core, m.meta.time) ? LATE : null;
    case "heartbeat":
    case "commit":
      return isFar(core, m.commit) ? FAR_INDEX : null;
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

const FAR_INDEX = "an index that is too far ahead";
const LATE = "a time that is too far ahead";

function isFar({ past }: Core, index: number): boolean {
  return index > past.index + ENTRIES_AHEAD_MAX;
}

function isLate({ past }: Core, time: ClusterTime): boolean {
  return time > past.time + MS_AHEAD_MAX;
}
