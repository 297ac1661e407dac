/** Decides whether the leader appends the commands that are proposed to it. */
import type { Core } from "./core.ts";
import { ENTRY_HEADER_BYTES } from "./entry.ts";
import { memberOf } from "./membership.ts";
import type { ProposalRefusal } from "./message.ts";
import type { Leader } from "./role.ts";
import { asIndex, type Position } from "./types.ts";

/** How much a new leader may append to a full log: many deletes plus one large write. */
const SPARE_BYTES_MAX = 2 * 1024 * 1024;
/** Urgent commands may use this multiple of the limits on unapplied entries. */
const URGENT_RATIO = 1.25;

interface Proposal {
  readonly count: number;
  /** The encoded size of its entries. */
  readonly bytes: number;
  readonly isUrgent: boolean;
}

/**
 * Appends all commands or none. Returns the position of the first one. Urgent commands renew or end
 * leases. They have a reserve beyond each limit, so that other commands cannot crowd them out.
 */
export function propose(
  core: Core,
  data: readonly Uint8Array[],
  isUrgent: boolean,
): Position | ProposalRefusal {
  // The log must not grow during a leadership transfer, so that the target can catch up.
  if (core.role.kind !== "leader" || core.role.transfer !== null) return "not_leader";
  // A leader that is being removed never learns whether entries after its removal are committed.
  if (memberOf(core.configuration, core.id) === undefined) return "not_leader";
  const bytes = data.reduce((sum, item) => sum + ENTRY_HEADER_BYTES + item.length, 0);
  const proposal = { count: data.length, bytes, isUrgent };
  if (isBusy(core, core.role, proposal)) return "busy";
  const first: Position = { index: asIndex(core.log.lastIndex + 1), term: core.term };
  for (const item of data) core.appendNew("command", item);
  core.role.proposedBytes += bytes;
  return first;
}

/**
 * Followers accept entries beyond the limit, so a new leader's log can exceed it. If its disk has
 * no space for a snapshot, only deletes can free space, and deletes are entries too. So a new
 * leader gets a small allowance beyond the limit.
 */
function isLogFull(core: Core, leader: Leader, { bytes, isUrgent }: Proposal): boolean {
  const { log, logBytesMax } = core;
  // No snapshot has to start before the log is half full, so a large entry could wait forever.
  if (!core.isLogHalfFull || log.bytes + bytes <= logBytesMax) return false;
  const spareBytes = Math.min(SPARE_BYTES_MAX, logBytesMax / 4);
  if (isUrgent && log.bytes + bytes <= logBytesMax + spareBytes) return false;
  return leader.proposedBytes + bytes > spareBytes;
}

function isBusy(core: Core, leader: Leader, proposal: Proposal): boolean {
  const { log, options } = core;
  const { count, bytes, isUrgent } = proposal;
  if (isLogFull(core, leader, proposal)) return true;
  const ratio = isUrgent ? URGENT_RATIO : 1;
  if (log.unappliedBytes + bytes > ratio * options.unappliedBytesMax) return true;
  return log.lastIndex - log.applied + count > ratio * options.unappliedEntriesMax;
}
