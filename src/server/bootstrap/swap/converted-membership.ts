/** Builds the initial configuration from etcd's members, so that clients see the same ids. */
import {
  distinctNodeId,
  nodeIdFromPeerUrl,
  nodeIdFromName,
} from "../../../service/members/member-names.ts";
import { hexId } from "../../../service/members/member-ids.nodejs.ts";
import type { EtcdCluster } from "../../../etcd/files/data-dir.ts";
import type { EtcdMember } from "../../../etcd/files/member-records.ts";
import { normalizeOrigin } from "../../../lib/url.nodejs.ts";
import { printable } from "../../../lib/text.ts";
import type { NodeIdentity } from "../../../core/driver/identity.ts";
import { configurationOf, MEMBERS_MAX, sortedById } from "../../../core/raft/membership.ts";
import { truncatedProfile } from "../../../core/raft/profile.ts";
import { asIndex, type Configuration, type Member } from "../../../core/raft/types.ts";
import { OperatorError } from "../../../lib/operator-error.ts";
import { newIncarnation } from "../local-identity.ts";

export interface ConvertedMembership extends Pick<EtcdCluster, "memberId" | "members"> {
  readonly cluster: string;
}

const URL_CHARS_MAX = 200;

/** The identity of a converted member. Throws OperatorError if etcd's membership is unusable. */
export function convertedMemberIdentity({
  cluster,
  memberId,
  members,
}: ConvertedMembership): NodeIdentity {
  const bootstrap = configurationFromEtcd(members);
  const own = bootstrap.members.find(({ profile }) => profile?.memberId === hexId(memberId));
  if (own === undefined || bootstrap.voters.length === 0) {
    throw new OperatorError(`${hexId(memberId)} is not a member of a working etcd cluster`);
  }
  const voters = bootstrap.voters.length;
  const incarnation = newIncarnation();
  return { cluster, id: own.id, incarnation, joined: true, since: 0, voters, bootstrap };
}

/** Throws OperatorError if there are too many members, or one has no HTTP peer URL. */
export function configurationFromEtcd(members: readonly EtcdMember[]): Configuration {
  if (members.length > MEMBERS_MAX) {
    throw new OperatorError(`etcd has ${members.length} members: Quorate can have ${MEMBERS_MAX}`);
  }
  const wanted = members.map((of) => ({ of, member: founderOf(of) }));
  const all = wanted.map(({ of, member }) => {
    const isShared = wanted.some((other) => other.of !== of && other.member.id === member.id);
    return { of, ...member, id: isShared ? distinctNodeId(member.id, hexId(of.id)) : member.id };
  });
  const voters = all.filter(({ of }) => !of.isLearner).map(({ id }) => id);
  const learners = all.filter(({ of }) => of.isLearner).map(({ id }) => id);
  const founders = sortedById(all.map(({ of: _of, ...member }) => member));
  return { ...configurationOf({ voters, learners }), members: founders };
}

function founderOf({ id, name, clientUrls, ...member }: EtcdMember): Member {
  const peerUrls = member.peerUrls.toSorted().flatMap((url) => normalizeOrigin(url) ?? []);
  const [peerUrl] = peerUrls;
  if (peerUrl === undefined) {
    const given = printable(member.peerUrls.join(), URL_CHARS_MAX);
    throw new OperatorError(
      `etcd's member ${hexId(id)} has no http or https peer URL (${given}): change it with ` +
        '"etcdctl member update" first',
    );
  }
  return {
    id: name === "" ? nodeIdFromPeerUrl(peerUrl) : nodeIdFromName(name),
    peerUrl,
    incarnation: "",
    epoch: asIndex(0),
    isJoining: false,
    profile: truncatedProfile({ memberId: hexId(id), name, peerUrls, clientUrls }),
  };
}
