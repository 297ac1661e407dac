/** Founds a cluster with the members of an etcd cluster, so that clients see the same ids. */
import { distinctNodeId, nodeIdAt, nodeIdFor } from "../cluster/member-names.ts";
import { clusterKeeping, hexId } from "../cluster/node-member-ids.ts";
import type { EtcdCluster } from "../etcd-data/data-dir.ts";
import type { EtcdMember } from "../etcd-data/member-records.ts";
import { originIn } from "../lib/node-url.ts";
import { printable } from "../lib/text.ts";
import type { NodeIdentity } from "../node/identity.ts";
import { configurationOf, MEMBERS_MAX, sortedById } from "../raft/membership.ts";
import { fittedProfile } from "../raft/profile.ts";
import { asIndex, type Member } from "../raft/types.ts";
import { StartError } from "../process/lifetime.ts";
import { newIncarnation } from "./local-identity.ts";

export interface EtcdFounding extends Pick<EtcdCluster, "clusterId" | "memberId" | "members"> {
  /** Identifies the data. Members with different data refuse each other. */
  readonly beginning: string;
}

const URL_CHARS_MAX = 200;

/** The identity of a member that has a log already. Throws StartError if there can be none. */
export function etcdFounder({
  clusterId,
  memberId,
  members,
  beginning,
}: EtcdFounding): NodeIdentity {
  if (members.length > MEMBERS_MAX) {
    throw new StartError(`etcd has ${members.length} members: Quorate can have ${MEMBERS_MAX}`);
  }
  const wanted = members.map((of) => ({ of, member: founderOf(of) }));
  const all = wanted.map(({ of, member }) => {
    const isShared = wanted.some((other) => other.of !== of && other.member.id === member.id);
    return { of, ...member, id: isShared ? distinctNodeId(member.id, hexId(of.id)) : member.id };
  });
  const own = all.find(({ of }) => of.id === memberId);
  const voters = all.filter(({ of }) => !of.isLearner).map(({ id }) => id);
  const learners = all.filter(({ of }) => of.isLearner).map(({ id }) => id);
  if (own === undefined || voters.length === 0) {
    throw new StartError(`${hexId(memberId)} is not a member of a working etcd cluster`);
  }
  const founders = sortedById(all.map(({ of: _of, ...member }) => member));
  // The nodes must agree on the members too, as each begins with its own configuration.
  const list = founders.map(({ id, peerUrl }) => `${id}=${peerUrl}=${voters.includes(id)}`);
  return {
    cluster: clusterKeeping(clusterId, `${beginning} ${list.join()}`),
    id: own.id,
    incarnation: newIncarnation(),
    joined: true,
    since: 0,
    voters: voters.length,
    bootstrap: { ...configurationOf({ voters, learners }), members: founders },
  };
}

function founderOf({ id, name, clientUrls, ...member }: EtcdMember): Member {
  const peerUrls = member.peerUrls.toSorted().flatMap((url) => originIn(url) ?? []);
  const [peerUrl] = peerUrls;
  if (peerUrl === undefined) {
    const given = printable(member.peerUrls.join(), URL_CHARS_MAX);
    throw new StartError(
      `etcd's member ${hexId(id)} has no http or https peer URL (${given}): change it with ` +
        '"etcdctl member update" first',
    );
  }
  return {
    id: name === "" ? nodeIdAt(peerUrl) : nodeIdFor(name),
    peerUrl,
    incarnation: "",
    epoch: asIndex(0),
    isJoining: false,
    profile: fittedProfile({ memberId: hexId(id), name, peerUrls, clientUrls }),
  };
}
