/** `quorate member replace`: replaces a member as soon as the new one has caught up. */
import type { ClusterStatus, Member, MemberChanges } from "../client/index.ts";
import { QuorateError } from "../client/error.ts";
import { pause } from "../client/transport/retries.ts";
import { CommandError, EXIT, interruptible } from "./exit.ts";
import type { Session } from "./session.ts";
import { pluralize } from "./output/units.ts";

interface Replacement {
  readonly oldName: string;
  readonly newName: string;
}

/** How often the new member's progress is polled. */
const POLL_MS = 500;
/** Error codes that indicate a concurrent membership change, after which polling continues. */
const CONFLICT_CODES = new Set(["CONFIG_CHANGE_IN_PROGRESS", "INVALID_REQUEST"]);

/**
 * Waits until the new member has caught up, and prints its progress. Then promotes it and removes
 * the old member atomically. Rejects with Interrupted after Ctrl-C.
 */
export async function replaceMember(
  session: Session,
  replacement: Replacement,
): Promise<ClusterStatus> {
  const { client, warn } = session;
  if (replacement.oldName === replacement.newName) {
    const text = "the old and the new member must be different";
    throw new CommandError(text, EXIT.usage);
  }
  return interruptible(async (signal) => {
    let printed = "";
    for (;;) {
      const status = await client.cluster.status({ signal });
      const next = nextStep(status, replacement);
      if (typeof next !== "string") {
        const done = await tryOnce(session, next, signal);
        if (done !== null) return done;
      } else if (next !== printed) {
        warn(next);
        printed = next;
      }
      await pause(POLL_MS, signal);
    }
  });
}

/** Submits the change. Returns null if the membership has changed since it was read. */
async function tryOnce(
  { client }: Session,
  changes: MemberChanges,
  signal: AbortSignal,
): Promise<ClusterStatus | null> {
  try {
    return await client.cluster.change(changes, { signal });
  } catch (error) {
    if (error instanceof QuorateError && CONFLICT_CODES.has(error.code)) return null;
    throw error;
  }
}

/** Returns the change to submit, or a status message if the new member is not ready. */
function nextStep(
  { members }: ClusterStatus,
  { oldName, newName }: Replacement,
): MemberChanges | string {
  const found = requireMember(
    members,
    newName,
    `start it with --join, or see quorate member add --help`,
  );
  requireMember(members, oldName, "see quorate member list");
  if (found.role === "voter") return { remove: [oldName] };
  if (found.keepsUp === true) return { promote: [newName], remove: [oldName] };
  if (found.lag === null) return `waiting for the leader to report the lag of ${newName}`;
  if (found.matched === 0) return `waiting for ${newName} to be started`;
  return `waiting for ${newName}: it is ${pluralize(found.lag ?? 0, "entry", "entries")} behind`;
}

function requireMember(members: readonly Member[], name: string, advice: string): Member {
  const found = members.find((member) => member.name === name);
  if (found !== undefined) return found;
  throw new CommandError(`${name} is not a member: ${advice}`, EXIT.no);
}
