/**
 * Computes the configuration that results from a membership change (§6).
 *
 * A change of voters takes two log entries. The first holds a joint configuration, in which old and
 * new voters must agree. Once it is committed, the second holds only the new voters. A change of
 * learners takes one entry.
 */
import {
  sortedById,
  isJoint,
  isMemberAfterChange,
  isVoter,
  MEMBERS_MAX,
  memberOf,
} from "./membership.ts";
import { NO_PROFILE } from "./profile.ts";
import type { Configuration, Index, Member, NodeId, Profile } from "./types.ts";

/** A change to one member. All changes in a request are applied atomically. */
export type MemberChange =
  /** Adds a learner, or sets the incarnation of a member that was announced without one. */
  | (NewMember & { readonly type: "add"; readonly isJoining: boolean })
  /**
   * Assigns this id and incarnation to the member that was added at `peerUrl` before it started.
   */
  | (NewMember & { readonly type: "claim" })
  | (MemberRef & { readonly type: "promote" })
  /** Makes a voter a learner. */
  | (MemberRef & { readonly type: "demote" })
  | (MemberRef & { readonly type: "remove" })
  /** Changes the peer URL. The profile lists all new peer URLs. */
  | (MemberRef & { readonly type: "move"; readonly peerUrl: string })
  /** Publishes the member's name and URLs from the profile. */
  | { readonly type: "describe"; readonly id: NodeId; readonly profile?: Profile };

type NewMember = Pick<Member, "id" | "peerUrl" | "incarnation" | "profile">;

interface MemberRef {
  readonly id: NodeId;
  /** The change is refused unless the member has the `memberId` of this profile. */
  readonly profile?: Profile;
}

/** Why a change is invalid for this configuration. `id` is the first offending member. */
export interface ChangeProblem {
  readonly problem:
    | "exists"
    | "url_taken"
    | "unknown"
    | "not_learner"
    | "not_voter"
    | "named_twice"
    | "no_voters"
    | "too_many";
  readonly id: NodeId | null;
}

/**
 * The configuration once all changes are complete. `at` is the index of the entry that will start
 * them. `config` must not be joint.
 */
export function configurationAfter(
  config: Configuration,
  changes: readonly MemberChange[],
  at: Index,
): Configuration | ChangeProblem {
  const twice = changes.find(({ id }, i) => changes.findIndex((c) => c.id === id) !== i);
  if (twice !== undefined) return { problem: "named_twice", id: twice.id };
  let next = config;
  for (const change of changes) {
    const result = applyChange(next, change, at);
    if ("problem" in result) return result;
    next = result;
  }
  // Checked after all changes, as two members may swap their URLs.
  const taken = changes.find((change) => change.type === "move" && isTaken(next, change));
  if (taken !== undefined) return { problem: "url_taken", id: taken.id };
  if (next.voters.length === 0) return { problem: "no_voters", id: null };
  // A joint configuration has more members: voters that leave stay until the change has ended.
  const memberCount = nextConfiguration(config, next).members.length;
  if (memberCount > MEMBERS_MAX) return { problem: "too_many", id: null };
  return next;
}

/** The first configuration to append on the way to `target`: a joint one, or `target` itself. */
export function nextConfiguration(config: Configuration, target: Configuration): Configuration {
  const isSame = config.voters.join() === target.voters.join();
  if (isSame) return target;
  // A learner that leaves has no vote, so it is removed at once.
  const isGone = ({ id }: Member) => memberOf(target, id) === undefined;
  const gone = config.members.filter((member) => isVoter(config, member.id) && isGone(member));
  return {
    ...target,
    outgoing: config.voters,
    members: sortedById([...target.members, ...gone]),
  };
}

/** The configuration to append when the joint one is committed. */
export function leaveJoint(config: Configuration): Configuration {
  const { voters, learners, members } = config;
  const staying = members.filter(({ id }) => isMemberAfterChange(config, id));
  return { voters, outgoing: [], learners, members: staying };
}

/** Whether the configuration already reflects the change. */
export function isChangeApplied(config: Configuration, change: MemberChange): boolean {
  if (isJoint(config)) return false;
  const member = memberOf(config, change.id);
  switch (change.type) {
    case "add":
      return member !== undefined && isAddedBy(config, member, change);
    case "claim":
      return member?.incarnation === change.incarnation;
    case "promote":
      return isTargetOf(member, change) && config.voters.includes(change.id);
    case "demote":
      return isTargetOf(member, change) && config.learners.includes(change.id);
    case "remove":
      return false;
    case "move":
      return isTargetOf(member, change) && areEqual(member, withPeerUrl(member, change));
    case "describe":
      return member !== undefined && areEqual(member, withProfile(member, change.profile));
  }
}

/** Whether the member was added ahead of its first start, and no node has joined as it yet. */
export function isUnstartedMember(
  config: Configuration,
  { id, incarnation, epoch }: Member,
): boolean {
  return incarnation === "" && epoch > 0 && config.learners.includes(id);
}

export function peerUrlsOf({ peerUrl, profile }: Pick<Member, "peerUrl" | "profile">) {
  return profile?.peerUrls.includes(peerUrl) ? profile.peerUrls : [peerUrl];
}

function isTargetOf(member: Member | undefined, { profile }: MemberRef): member is Member {
  if (member === undefined) return false;
  return profile === undefined || profile.memberId === (member.profile?.memberId ?? "");
}

function areEqual(one: Member, other: Member): boolean {
  const textOf = ({ peerUrl, profile = NO_PROFILE }: Member) => {
    return JSON.stringify([peerUrl, profile.name, profile.peerUrls, profile.clientUrls]);
  };
  return textOf(one) === textOf(other);
}

function withPeerUrl(member: Member, change: Pick<Member, "peerUrl" | "profile">): Member {
  const { peerUrl, profile: { peerUrls } = NO_PROFILE } = change;
  const needsProfile = member.profile !== undefined || peerUrls.length > 1;
  const profile = { ...NO_PROFILE, ...member.profile, peerUrls };
  return { ...member, peerUrl, ...(needsProfile && { profile }) };
}

/**
 * Returns the member with its newly published profile. The member id does not change, and neither
 * do peer URLs that an operator has set.
 */
function withProfile(member: Member, given = NO_PROFILE): Member {
  const { memberId, peerUrls: known } = member.profile ?? NO_PROFILE;
  const isFirst = known.length === 0 && given.peerUrls.includes(member.peerUrl);
  return { ...member, profile: { ...given, memberId, peerUrls: isFirst ? given.peerUrls : known } };
}

function isAddedBy(
  config: Configuration,
  member: Member,
  { peerUrl, incarnation, isJoining }: Extract<MemberChange, { type: "add" }>,
): boolean {
  if (member.peerUrl !== peerUrl || member.incarnation !== incarnation) return false;
  // An add without an incarnation counts as applied only if an identical member was already added
  // and has not started.
  return (
    incarnation !== "" || (isUnstartedMember(config, member) && member.isJoining === isJoining)
  );
}

function applyChange(
  config: Configuration,
  change: MemberChange,
  at: Index,
): Configuration | ChangeProblem {
  const { id } = change;
  const member = memberOf(config, id);
  if (change.type === "add" || change.type === "claim") return addMember(config, change, at);
  if (member !== undefined && change.type === "describe") {
    return withMember(config, withProfile(member, change.profile));
  }
  if (change.type === "describe" || !isTargetOf(member, change)) return { problem: "unknown", id };
  const isLearner = config.learners.includes(id);
  switch (change.type) {
    case "promote":
      if (!isLearner) return { problem: "not_learner", id };
      return {
        ...withMember(config, { ...member, isJoining: false }),
        voters: [...config.voters, id].sort(),
        learners: without(config.learners, id),
      };
    case "demote":
      if (isLearner) return { problem: "not_voter", id };
      return {
        ...config,
        voters: without(config.voters, id),
        learners: [...config.learners, id].sort(),
      };
    case "remove":
      return {
        ...config,
        voters: without(config.voters, id),
        learners: without(config.learners, id),
        members: config.members.filter((other) => other.id !== id),
      };
    case "move":
      return withMember(config, withPeerUrl(member, change));
  }
}

/**
 * Adds a member. A member that was added before its first start (announced) has no incarnation, and
 * can be added again with one. It has never run, so its id may still change: by a `claim` change,
 * or if it was added without a name.
 */
function addMember(
  config: Configuration,
  change: Extract<MemberChange, { type: "add" | "claim" }>,
  at: Index,
): Configuration | ChangeProblem {
  const { type, id, peerUrl, incarnation, profile } = change;
  const announced = config.members.find((each) => {
    const isNamed = each.id === id || type === "claim" || each.profile?.name === "";
    return (
      isNamed && incarnation !== "" && each.peerUrl === peerUrl && isUnstartedMember(config, each)
    );
  });
  if (type === "claim" && announced === undefined) return { problem: "unknown", id };
  const members = config.members.filter((each) => each !== announced);
  const rest = { ...config, members, learners: without(config.learners, announced?.id ?? id) };
  if (memberOf(rest, id) !== undefined) return { problem: "exists", id };
  if (isTaken(rest, change)) return { problem: "url_taken", id };
  // For a member that was added before its first start, that earlier change decided whether it is
  // promoted automatically.
  const isJoining = announced?.isJoining ?? (change.type === "add" && change.isJoining);
  const known = announced ?? (profile && { profile });
  const member = { ...known, id, peerUrl, incarnation, epoch: at, isJoining };
  const next = withMember(rest, announced && profile ? withProfile(member, profile) : member);
  return { ...next, learners: [...rest.learners, id].sort() };
}

function isTaken(
  config: Configuration,
  change: Pick<Member, "id" | "peerUrl" | "profile">,
): boolean {
  if (change.peerUrl === "") return false;
  const taken = config.members.filter(({ id }) => id !== change.id).flatMap(peerUrlsOf);
  return peerUrlsOf(change).some((url) => taken.includes(url));
}

function withMember(config: Configuration, member: Member): Configuration {
  const others = config.members.filter(({ id }) => id !== member.id);
  return { ...config, members: sortedById([...others, member]) };
}

function without(ids: readonly NodeId[], id: NodeId): readonly NodeId[] {
  return ids.filter((other) => other !== id);
}
