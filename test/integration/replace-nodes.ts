/** Replaces every node of a cluster under load. */
import { call, keyUrl } from "../support/client.ts";
import type { Cluster, Member } from "../support/cluster.ts";
import { until } from "../support/until.ts";
import { Writers } from "../support/writers.ts";

const WRITERS = 64;
const CHANGE_MS = 60_000;

interface ClusterBody {
  readonly changing: boolean;
  readonly members: readonly { readonly name: string; readonly role: string }[];
}

/** Returns null if the node has just started and does not know the members yet. */
async function clusterAt(node: Member): Promise<ClusterBody | null> {
  const { status, body } = await call(`${node.url}/v1/cluster`);
  return status === 200 ? (body as unknown as ClusterBody) : null;
}

/** Waits until the node reports exactly these voters and no change in progress. */
async function waitForVoters(node: Member, voters: readonly Member[]): Promise<void> {
  const expected = names(voters);
  const hasVoters = async () => {
    const found = await clusterAt(node);
    if (found === null) return false;
    const { changing, members } = found;
    const isVoter = members.every(({ role }) => role === "voter");
    return !changing && isVoter && names(members) === expected;
  };
  await until(`the voters at ${node.name} are ${expected}`, hasVoters, CHANGE_MS);
}

export function names(members: readonly { readonly name: string }[]): string {
  return members
    .map(({ name }) => name)
    .sort()
    .join(" ");
}

/** A cluster under 64 writers, whose nodes are replaced one after the other. */
export class NodeReplacement {
  readonly cluster: Cluster;
  readonly writers: Writers;
  /** The time at which each removed node was sent SIGTERM. */
  readonly endedAt = new Map<string, number>();
  members: readonly Member[];

  constructor(cluster: Cluster) {
    this.cluster = cluster;
    this.members = cluster.members.slice();
    this.writers = new Writers(this.members, WRITERS, { roundRobin: true, pauseMs: 0 });
  }

  /** Adds nodes concurrently, waits until they are voters, and adds them to the writers. */
  async grow(...added: readonly string[]): Promise<void> {
    const joiners = await Promise.all(added.map((name) => this.cluster.createJoiner(name)));
    for (const member of joiners) member.start();
    this.members = [...this.members, ...joiners];
    for (const member of this.members) await waitForVoters(member, this.members);
    for (const member of joiners)
      await until("the node is ready", () => member.isReady(), CHANGE_MS);
    this.writers.nodes = this.members;
  }

  /** Removes the member through another node, and stops its process. */
  async shrink(member: Member): Promise<void> {
    this.members = this.members.filter((other) => other !== member);
    const [asked] = this.members;
    if (asked === undefined) throw new Error("no member is left");
    const path = `${asked.url}/v1/cluster/members/${member.name}`;
    const { status, body } = await call(path, { method: "DELETE", timeoutMs: CHANGE_MS });
    if (status !== 200) throw new Error(`cannot remove ${member.name}: ${String(body["error"])}`);
    const knowsRemoval = async () => (await call(keyUrl(member, "any"))).status === 410;
    await until("the node learns of its removal", knowsRemoval);
    this.writers.nodes = this.members;
    this.endedAt.set(member.name, performance.now());
    const { code } = await member.stop();
    if (code !== 0) throw new Error(`${member.name} exited with code ${code}`);
    for (const other of this.members) await waitForVoters(other, this.members);
  }

  /** Replaces all three original nodes, growing to five on the way. Removes the leader last. */
  async replaceAll(): Promise<void> {
    await this.grow("n4", "n5");
    await this.shrink(await this.#oldFollower());
    await this.grow("n6");
    await this.shrink(await this.#oldFollower());
    await this.shrink(await this.cluster.leader());
  }

  /** A follower that is one of the original nodes. */
  async #oldFollower(): Promise<Member> {
    const followers = await this.cluster.followers();
    const found = followers.find(({ name }) => ["n1", "n2", "n3"].includes(name));
    if (found === undefined) throw new Error("no original follower is left");
    return found;
  }
}
