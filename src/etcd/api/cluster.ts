/** etcd's Cluster service. An added member has no name until it starts. */
import {
  addMemberChange,
  peerUrlChange,
  memberChangeByName,
} from "../../service/members/member-changes.ts";
import { distinctNodeId, nodeIdFromPeerUrl } from "../../service/members/member-names.ts";
import { newMemberId } from "../../service/members/member-ids.nodejs.ts";
import type { Handlers } from "./exchange.ts";
import { etcdError } from "./errors.ts";
import { type RpcError } from "../../net/grpc/status.ts";
import { normalizeOrigin, PEER_URL_CHARS_MAX } from "../../lib/url.nodejs.ts";
import { isUnstartedMember, type MemberChange, peerUrlsOf } from "../../core/raft/change.ts";
import { memberOf } from "../../core/raft/membership.ts";
import { truncatedProfile } from "../../core/raft/profile.ts";
import { majority } from "../../core/raft/quorum.ts";
import type { Configuration, Member } from "../../core/raft/types.ts";
import type { Call } from "../../net/request/call.ts";
import { ServiceError } from "../../net/request/errors.ts";
import { type Backend, isLearnerIn } from "./backend.ts";
import { readCallOf } from "./kv.ts";
import type { Cluster } from "../proto/etcd_pb.ts";

/** `stableLeaderMs`: how long the leader must be stable before voters change. 0: no check. */
export function clusterHandlers(
  backend: Backend,
  stableLeaderMs: number,
): Handlers<typeof Cluster> {
  const list = () => ({ header: backend.headerWithoutRevision(), members: backend.members() });
  /** `ifUnsafe` is the etcd error for a change that could lose the quorum. */
  const change = async (wanted: MemberChange, call: Call, ifUnsafe: RpcError) => {
    try {
      await backend.service.members.change([wanted], call);
    } catch (error) {
      throw error instanceof ServiceError && error.code === "UNSAFE_CHANGE" ? ifUnsafe : error;
    }
    return list();
  };
  return {
    async memberList({ linearizable }, { call }) {
      // The getter throws if this node was removed.
      const { reads } = backend.service;
      if (linearizable) await reads.waitAndAuthorize(readCallOf(call, false));
      return list();
    },

    async memberAdd({ peerURLs, isLearner }, { call }) {
      const configuration = await configurationFor(backend, call);
      const peerUrls = peerUrlsIn(peerURLs);
      if (stableLeaderMs > 0) await checkAdd(backend, { stableLeaderMs, isLearner });
      checkUrlsUnused(configuration.members, peerUrls);
      if (isLearner) checkLearnerLimit(configuration, backend.settings.maxLearners);
      const added = addUnnamedChange(configuration, peerUrls, isLearner ? "learner" : "voter");
      const changed = await change(added, call, etcdError("unhealthy"));
      // The node may have joined under its own name already.
      const member = changed.members.find((each) => each.peerURLs.includes(peerUrls[0]));
      return { ...changed, ...(member !== undefined && { member }) };
    },

    async memberRemove({ ID }, { call }) {
      const { voters } = await configurationFor(backend, call);
      const member = memberWith(backend, ID);
      const { members } = backend.service;
      const isEarly =
        voters.length > 1 && voters.includes(member.id) && !isStable(backend, stableLeaderMs);
      // Removing a member that is down cannot weaken the quorum.
      if (isEarly && (await members.isReachable(member.id))) throw etcdError("unhealthy");
      const ifUnsafe = etcdError(voters.length === 1 ? "notEnoughStarted" : "unhealthy");
      return change(forMember(member, memberChangeByName("remove", member.id)), call, ifUnsafe);
    },

    async memberUpdate({ ID, peerURLs }, { call }) {
      const peerUrls = peerUrlsIn(peerURLs);
      const { members } = await configurationFor(backend, call);
      const member = memberWith(backend, ID);
      const others = members.filter(({ id }) => id !== member.id);
      checkUrlsUnused(others, peerUrls);
      const moved = forMember(member, peerUrlChange(member.id, peerUrls[0]), peerUrls);
      return change(moved, call, etcdError("unhealthy"));
    },

    async memberPromote({ ID }, { call }) {
      const configuration = await configurationFor(backend, call);
      const member = memberWith(backend, ID);
      if (!isLearnerIn(configuration, member)) throw etcdError("notLearner");
      const notReady = etcdError("learnerNotReady");
      if (isUnstartedMember(configuration, member)) throw notReady;
      return change(forMember(member, memberChangeByName("promote", member.id)), call, notReady);
    },
  };
}

/** Requires operator rights. Returns a configuration that includes all acknowledged changes. */
async function configurationFor({ service }: Backend, call: Call): Promise<Configuration> {
  service.permissions.requireOperator(call);
  await service.members.catchUp(call);
  return service.members.current().configuration;
}

function memberWith(backend: Backend, id: bigint): Member {
  const member = backend.memberWith(id);
  if (member === undefined) throw etcdError("memberNotFound");
  return member;
}

/**
 * Binds the change to this member's id, so that it cannot affect a later member with the same name.
 */
function forMember({ profile }: Member, change: MemberChange, peerUrls: readonly string[] = []) {
  return { ...change, profile: truncatedProfile({ memberId: profile?.memberId ?? "", peerUrls }) };
}

/**
 * The change that adds an unnamed member. Until it starts, its node id is derived from its peer
 * URL.
 */
function addUnnamedChange(
  configuration: Configuration,
  peerUrls: readonly [string, ...string[]],
  role: "voter" | "learner",
): MemberChange {
  const [peerUrl] = peerUrls;
  const memberId = newMemberId();
  const wanted = nodeIdFromPeerUrl(peerUrl);
  const name = memberOf(configuration, wanted) ? distinctNodeId(wanted, memberId) : wanted;
  const added = addMemberChange({ name, peerUrl, role, incarnation: null });
  return { ...added, profile: truncatedProfile({ memberId, peerUrls }) };
}

/** The checks of etcd's `--strict-reconfig-check` before a member is added. */
async function checkAdd(
  backend: Backend,
  { stableLeaderMs, isLearner }: { readonly stableLeaderMs: number; readonly isLearner: boolean },
): Promise<void> {
  const { members } = backend.service;
  const { voters, members: all } = members.current().configuration;
  if (voters.length > 1 && !isStable(backend, stableLeaderMs)) throw etcdError("unhealthy");
  // A new voter is a learner until it catches up, so the checks below only mirror etcd.
  if (!backend.settings.checksQuorumOnAdd) return;
  const joining = all.filter(({ isJoining }) => isJoining);
  const started = voters.length + joining.filter(({ incarnation }) => incarnation !== "").length;
  const planned = voters.length + joining.length + 1;
  if (!isLearner && planned > 2 && started < majority(planned)) throw etcdError("notEnoughStarted");
  if (voters.length === 1) return;
  const reached = await Promise.all(voters.map((id) => members.isReachable(id)));
  if (reached.filter(Boolean).length < majority(voters.length + 1)) throw etcdError("unhealthy");
}

/** A member in a restart loop may be reachable now and down after the change. */
function isStable({ service }: Backend, stableLeaderMs: number): boolean {
  return service.members.leaderMs >= stableLeaderMs;
}

function checkLearnerLimit(configuration: Configuration, maxLearners: number): void {
  const learners = configuration.members.filter((each) => isLearnerIn(configuration, each));
  if (learners.length >= maxLearners) throw etcdError("tooManyLearners");
}

function checkUrlsUnused(members: readonly Member[], peerUrls: readonly string[]): void {
  const isTaken = members.flatMap(peerUrlsOf).some((url) => peerUrls.includes(url));
  if (isTaken) throw etcdError("memberExists");
}

/** Normalizes the URLs, and sorts them as etcd does. Peers connect to the first one. */
function peerUrlsIn(given: readonly string[]): readonly [string, ...string[]] {
  const urls = given.map(
    (url) => (url.length <= PEER_URL_CHARS_MAX && normalizeOrigin(url.trim())) || "",
  );
  const peerUrls = [...new Set(urls)].toSorted();
  const [first] = peerUrls;
  const fits = truncatedProfile({ peerUrls }).peerUrls.length === peerUrls.length;
  if (first === undefined || !fits) throw etcdError("badMemberUrls");
  return [first, ...peerUrls.slice(1)];
}
