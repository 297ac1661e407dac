/**
 * Decides a member's next step in the swap from etcd, from its own status and those of the members
 * that respond. docs/DESIGN-NOTES.md#converting-etcds-data has the safety argument.
 *
 * 1. Report. Each member publishes the term and index of its last log entry, and the membership at
 *    that entry.
 * 2. Prepare. Once all voters respond, the one with the most up-to-date log applies all of it to
 *    its database, and sends the result to the others. Uncommitted entries take effect too, which
 *    is allowed because no client learned their outcome. Only one member's password hashes survive,
 *    so the differing salts of etcd 3.4 do no harm.
 * 3. Retire. Once all voters have that state on disk, each makes etcd unable to start. It does so
 *    only if its own log is not ahead of the state.
 * 4. Serve. A member starts Raft once a majority of the voters has retired.
 *
 * Every step is saved before it is published. An outdated report cannot lose a write. If etcd has
 * committed more entries, every majority includes a member with a newer log, so the members repeat
 * step 2. Learners, and a minority of voters that never started, get the data later through Raft.
 *
 * A member acts only on responses from the peer URLs in etcd's log, and accepts a file only if it
 * has the hash in such a response. A report has no keys or secrets. Any caller that passes peer TLS
 * and knows etcd's cluster id can read it.
 */
import { majority } from "../../../core/raft/quorum.ts";
import type { LogPosition, SwapPlan, MemberReport, SwapMember, SwapStatus } from "./status.ts";

export type SwapStep =
  /** This member has the most up-to-date log, and builds the initial state. */
  | { readonly type: "build"; readonly term: number }
  /** Send the state that this member has built to the members that lack it. */
  | { readonly type: "send"; readonly plan: SwapPlan; readonly members: readonly string[] }
  | { readonly type: "receive"; readonly plan: SwapPlan }
  /** Retire etcd's files. This is the point of no return. */
  | { readonly type: "retire" }
  | { readonly type: "start" }
  /** The cluster has started without this member, which will receive the data through Raft. */
  | { readonly type: "follow"; readonly plan: SwapPlan }
  /** Wait for the listed members. */
  | { readonly type: "wait"; readonly why: WaitReason; readonly members: readonly string[] }
  | { readonly type: "refuse"; readonly why: RefusalReason; readonly member: string };

/**
 * `absent`: the members do not respond. `busy`: they have not finished a step. `otherData`: they
 * already serve a state that this member has not agreed to.
 */
export type WaitReason = "absent" | "busy" | "otherData";
export type RefusalReason = "failed" | "differs" | "incomplete" | "removed";

/** Compares log positions as Raft does. The result is positive if `a` is more up to date. */
export function comparePositions(a: LogPosition, b: LogPosition): number {
  return a.term - b.term || a.index - b.index;
}

/**
 * The members that must take part: all voters, except a minority that has never started. etcd gives
 * a member its name at the first start.
 */
function participantsOf(members: readonly SwapMember[]): string[] {
  const voters = members.filter(({ isLearner }) => !isLearner);
  const started = voters.filter(({ name }) => name !== "");
  return (started.length >= majority(voters.length) ? started : voters).map(({ id }) => id);
}

/**
 * Returns this member's next step. `peers` are the current statuses of the other members of the
 * same etcd cluster.
 */
export function nextSwapStep(own: SwapStatus, peers: readonly SwapStatus[]): SwapStep {
  const running = peers.filter(({ stage }) => stage === "running");
  const established = running[0]?.plan ?? null;
  if (established !== null) return stepInRunningCluster(own, established, running.map(idOf));

  const all = [own, ...peers];
  const candidates = all.map(({ report }) => report).filter(isCandidate);
  const best = candidates.toSorted(byPreference)[0];
  const required = participantsOf((best ?? own.report).members);
  const involved = all.filter((each) => each === own || required.includes(idOf(each)));
  const refusal = refusalIn(own, involved);
  if (refusal !== null) return refusal;

  if (best === undefined) return { type: "wait", why: "absent", members: absentOf(required, all) };
  const plan = all
    .flatMap((each) => (each.plan === null ? [] : [each.plan]))
    .filter((each) => comparePositions(each.last, best.last) >= 0 && !isWithdrawn(each, all))
    .toSorted((a, b) => comparePositions(b.last, a.last) || (a.cluster < b.cluster ? -1 : 1))[0];
  if (plan !== undefined) return stepInPlan(own, plan, all);

  const absent = absentOf(required, all);
  if (absent.length > 0) return { type: "wait", why: "absent", members: absent };
  if (!best.isComplete) return { type: "refuse", why: "incomplete", member: best.memberId };
  if (best !== own.report) return { type: "wait", why: "busy", members: [best.memberId] };
  return { type: "build", term: Math.max(...candidates.map(({ term }) => term)) };
}

function stepInRunningCluster(
  own: SwapStatus,
  plan: SwapPlan,
  running: readonly string[],
): SwapStep {
  const id = idOf(own);
  if (hasPlan(own, plan)) return { type: own.stage === "prepared" ? "retire" : "start" };
  if (participantsOf(plan.members).includes(id)) {
    return { type: "wait", why: "otherData", members: running };
  }
  const isMember = plan.members.some((member) => member.id === id);
  return isMember ? { type: "follow", plan } : { type: "refuse", why: "removed", member: id };
}

function stepInPlan(own: SwapStatus, plan: SwapPlan, all: readonly SwapStatus[]): SwapStep {
  const participants = participantsOf(plan.members);
  const absent = absentOf(participants, all);
  const waitFor = (busy: readonly string[]): SwapStep =>
    absent.length > 0
      ? { type: "wait", why: "absent", members: absent }
      : { type: "wait", why: "busy", members: busy };
  if (!participants.includes(idOf(own))) return waitFor(participants);
  if (!hasPlan(own, plan)) {
    const canReceive = comparePositions(own.report.last, plan.last) <= 0;
    return canReceive && !absent.includes(plan.source) ? { type: "receive", plan } : waitFor([]);
  }
  const holders = all.filter((each) => hasPlan(each, plan));
  const retired = holders.filter(({ stage }) => stage === "retired");
  const unprepared = absentOf(participants, holders);
  if (own.stage === "retired") {
    const voters = plan.members.filter(({ isLearner }) => !isLearner);
    if (retired.length >= majority(voters.length)) return { type: "start" };
  } else if (unprepared.length === 0 || retired.length > 0) return { type: "retire" };
  const to = unprepared.filter((id) => !absent.includes(id));
  if (idOf(own) === plan.source && to.length > 0) return { type: "send", plan, members: to };
  return waitFor(to.length > 0 ? to : absentOf(participants, retired));
}

function refusalIn(own: SwapStatus, involved: readonly SwapStatus[]): SwapStep | null {
  for (const each of involved) {
    const member = idOf(each);
    if (contradicts(own.report, each.report) || contradicts(each.report, own.report)) {
      return { type: "refuse", why: "differs", member };
    }
  }
  const failed = involved.find(({ stage }) => stage === "failed");
  // A member whose etcd files are retired cannot fall back to etcd, so it keeps waiting.
  if (failed === undefined || own.stage === "retired") return null;
  return { type: "refuse", why: "failed", member: idOf(failed) };
}

/** Whether the two databases differ in a way that the same Raft log cannot explain. */
function contradicts(a: MemberReport, b: MemberReport): boolean {
  if (a.revision === b.revision) return a.keysHash !== b.keysHash;
  return a.revision > b.revision && a.applied <= b.applied;
}

/** Whether the plan's source member has abandoned it, so that nobody would send its state. */
function isWithdrawn(plan: SwapPlan, all: readonly SwapStatus[]): boolean {
  return all.some((each) => idOf(each) === plan.source && !hasPlan(each, plan));
}

function isCandidate({ members, memberId }: MemberReport): boolean {
  return participantsOf(members).includes(memberId);
}

/**
 * Orders members by how suitable they are to build the initial state: the most up-to-date log comes
 * first, and then the member with the least log left to replay.
 */
function byPreference(a: MemberReport, b: MemberReport): number {
  return (
    comparePositions(b.last, a.last) ||
    Number(b.isComplete) - Number(a.isComplete) ||
    b.applied - a.applied ||
    (a.memberId < b.memberId ? -1 : 1)
  );
}

function hasPlan(status: SwapStatus, { cluster }: SwapPlan): boolean {
  return status.plan?.cluster === cluster;
}

function absentOf(ids: readonly string[], present: readonly SwapStatus[]): string[] {
  return ids.filter((id) => !present.some((each) => idOf(each) === id));
}

function idOf({ report }: SwapStatus): string {
  return report.memberId;
}
