/** Changes the members of a running etcd, as an operator does. A retry never repeats a change. */
import { until } from "../../../support/until.ts";
import type { Clients } from "../members.ts";
import { type Cluster, ExitError, type Member } from "./cluster.ts";

/** What a client sees of the members, one line for each. */
export async function listMembers({ cluster }: Clients, known: readonly Member[] = []) {
  const { members } = await cluster.memberList({ linearizable: true });
  const lines = members.map(({ ID, name, peerURLs, clientURLs, isLearner }) => {
    const role = isLearner ? "learner" : "voter";
    // After a restart, etcd 3.7 can list the URLs of an update that it has rejected.
    const peerUrls = known.find(({ id }) => id === ID)?.peerUrls ?? peerURLs;
    return `${ID} ${name} ${role} ${peerUrls.toSorted().join()} ${clientURLs.join()}`;
  });
  return lines.toSorted();
}

/** Until etcd 3.5, the list of members is not linearizable. A read makes it current. */
async function currentMembers({ kv, cluster }: Clients) {
  await kv.range({ key: Uint8Array.of(0) });
  return (await cluster.memberList({})).members;
}

export async function addMember(cluster: Cluster, isLearner: boolean): Promise<Member> {
  const member = await cluster.newMember();
  const peerURLs = [...member.peerUrls];
  member.id = await cluster.retry(async (clients) => {
    const known = (await currentMembers(clients)).find((each) => each.peerURLs[0] === peerURLs[0]);
    return (known ?? (await clients.cluster.memberAdd({ peerURLs, isLearner })).member)?.ID ?? 0n;
  });
  member.isLearner = isLearner;
  cluster.members.push(member);
  return member;
}

export async function startAdded(cluster: Cluster, member: Member, etcd: readonly string[]) {
  // The new member compares its flags with the list of any other, which must be current.
  const others = cluster.voters.length === 1 && !member.isLearner ? [] : cluster.voters;
  for (const on of others) await cluster.retry(currentMembers, { on });
  member.initialFlags = [
    `--initial-cluster=${cluster.peerList}`,
    "--initial-cluster-state=existing",
  ];
  member.start(etcd);
  await until(`${member.name} has published its name`, async () => {
    if (!member.isRunning) throw new ExitError(member);
    return (await cluster.retry(currentMembers)).some(({ name }) => name === member.name);
  });
  await cluster.awaitServing();
}

export async function promote(cluster: Cluster, member: Member): Promise<void> {
  await cluster.retry(
    async (clients) => {
      const listed = (await currentMembers(clients)).find(({ ID }) => ID === member.id);
      if (listed?.isLearner) await clients.cluster.memberPromote({ ID: member.id });
    },
    { on: await leaderOf(cluster) },
  );
  member.isLearner = false;
}

export async function update(cluster: Cluster, member: Member, peerUrls: readonly string[]) {
  await cluster.retry((clients) => {
    return clients.cluster.memberUpdate({ ID: member.id, peerURLs: [...peerUrls] });
  });
  member.peerUrls = peerUrls;
}

export async function remove(cluster: Cluster, member: Member): Promise<void> {
  cluster.members = cluster.members.filter((each) => each !== member);
  await cluster.retry(async (clients) => {
    const isListed = (await currentMembers(clients)).some(({ ID }) => ID === member.id);
    if (isListed) await clients.cluster.memberRemove({ ID: member.id });
  });
  // It may be the leader, from which the others have yet to learn that the change is committed.
  await cluster.awaitServing();
  await member.stop("SIGKILL");
}

/** Proposes changes that enter the log, and that etcd rejects when it applies them. */
export async function proposeRejected(cluster: Cluster): Promise<void> {
  const [first, second] = cluster.members as [Member, Member?];
  const requests: ((clients: Clients) => Promise<unknown>)[] = [
    (clients) => clients.cluster.memberAdd({ peerURLs: [...first.peerUrls] }),
    (clients) => clients.cluster.memberRemove({ ID: 1n }),
  ];
  if (second !== undefined) {
    const peerURLs = [...first.peerUrls];
    requests.push((clients) => clients.cluster.memberUpdate({ ID: second.id, peerURLs }));
  }
  if (cluster.members.some(({ isLearner }) => isLearner)) {
    const peerURLs = [...(await cluster.newMember()).peerUrls];
    requests.push((clients) => clients.cluster.memberAdd({ peerURLs, isLearner: true }));
  }
  const final = /already exists|not found|too many learner/;
  for (const request of requests) {
    const outcome = await cluster.retry(request, { final }).then(() => "it was accepted", String);
    if (!final.test(outcome)) throw new Error(`a change was not rejected: ${outcome}`);
  }
}

/** Uses --force-new-cluster to make the first voter the only member. */
export async function forceNewCluster(cluster: Cluster, etcd: readonly string[]): Promise<void> {
  // etcd 3.4 and 3.5 can overlook learners here, which then stay members.
  for (const member of cluster.members.filter(({ isLearner }) => isLearner)) {
    await remove(cluster, member);
  }
  const survivor = cluster.voters[0] as Member;
  await cluster.awaitServing();
  cluster.disconnect();
  await survivor.stop();
  await cluster.stop("SIGKILL");
  cluster.members = [survivor];
  survivor.start([...etcd, "--force-new-cluster"]);
  await cluster.awaitServing();
}

async function leaderOf(cluster: Cluster): Promise<Member> {
  return until("there is a leader", async () => {
    const { leader } = await cluster.retry(({ maintenance }) => maintenance.status({}));
    return cluster.voters.find(({ id }) => id === leader) ?? null;
  });
}
