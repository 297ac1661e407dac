/** Generates the schedule of membership changes and leadership transfers from a seed. */
import type { Prng } from "../../support/prng.ts";
import type { SwarmOptions } from "./options.ts";
import {
  type FollowUpFault,
  type ChangeRequest,
  type TransferRequest,
  drawLeaderFault,
  LEADERS_MAX,
  type MemberAction,
  nameCount,
  type ScheduledFault,
} from "./schedule.ts";

/** Weighted toward joins and removals. The other types are manual operator actions. */
const MEMBER_ACTION_TYPES: readonly MemberAction["type"][] = [
  "join",
  "join",
  "join",
  "add",
  "promote",
  "promote",
  "demote",
  "remove",
  "remove",
  "remove",
  "move",
];

export function drawChanges(random: Prng, options: SwarmOptions): ScheduledFault[] {
  const { changeEveryMs, transferEveryMs, lastsMs } = options.trouble;
  const changes = timesWithin(random, changeEveryMs, lastsMs).map((at): ScheduledFault => {
    return { when: { at }, trouble: { kind: "change", ...drawChange(random, options) } };
  });
  const transfers = timesWithin(random, transferEveryMs, lastsMs).map((at): ScheduledFault => {
    return { when: { at }, trouble: { kind: "transfer", ...drawTransfer(random, options) } };
  });
  return [...changes, ...transfers, ...drawEarlyChanges(random, options)];
}

/** Schedules membership changes right after an election, before the term has a commit. */
function drawEarlyChanges(random: Prng, options: SwarmOptions): ScheduledFault[] {
  const schedule: ScheduledFault[] = [];
  if (options.trouble.changeEveryMs === 0 || !random.chance(50)) return schedule;
  for (let leader = 1; leader <= LEADERS_MAX; leader++) {
    if (!random.chance(30)) continue;
    const afterMs = random.between(0, 4 * options.delayMaxMs + options.diskMaxMs);
    const trouble = { kind: "leader changes members", wishes: drawMemberActions(random) } as const;
    schedule.push({ when: { leader, afterMs }, trouble });
  }
  return schedule;
}

function timesWithin(random: Prng, everyMs: number, lastsMs: number): number[] {
  const times: number[] = [];
  if (everyMs === 0) return times;
  const next = () => random.between(1, 2 * everyMs);
  for (let at = next(); at < lastsMs; at += next()) times.push(at);
  return times;
}

function drawChange(random: Prng, options: SwarmOptions): ChangeRequest {
  const asked = drawTargetNode(random, options);
  const wishes = drawMemberActions(random);
  // The approximate duration of one step of a membership change.
  const soonMs = 4 * options.delayMaxMs + 2 * options.diskMaxMs;
  return { asked, wishes, after: drawFollowUpFault(random, options, soonMs) };
}

function drawTransfer(random: Prng, options: SwarmOptions): TransferRequest {
  const to = random.chance(30) ? null : random.below(nameCount(options));
  const asked = drawTargetNode(random, options);
  // The fault hits the old leader before it can learn of the target's election.
  return { asked, to, after: drawFollowUpFault(random, options, options.delayMaxMs) };
}

function drawFollowUpFault(
  random: Prng,
  options: SwarmOptions,
  soonMs: number,
): FollowUpFault | null {
  if (!options.trouble.crashes || !random.chance(25)) return null;
  return { afterMs: random.between(0, soonMs), trouble: drawLeaderFault(random, options) };
}

function drawTargetNode(random: Prng, options: SwarmOptions): number | null {
  return random.chance(75) ? null : random.below(nameCount(options));
}

function drawMemberActions(random: Prng): readonly MemberAction[] {
  if (random.chance(10)) return [{ type: "replace all", pick: 0 }];
  const count = random.pick([1, 1, 1, 2, 3]);
  return Array.from({ length: count }, () => ({
    type: random.pick(MEMBER_ACTION_TYPES),
    pick: random.below(1_000),
  }));
}
