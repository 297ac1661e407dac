/** Gives a running etcd a random history of data, users and membership changes. */
import type { Prng } from "../../../support/prng.ts";
import { bytes, type Clients } from "../members.ts";
import { type Cluster, type Member, ROOT_PASSWORD } from "./cluster.ts";
import * as change from "./membership-changes.ts";

const MEMBERS_MAX = 4;
/** A retry may find that the first attempt has succeeded. */
const ALREADY_DONE = /already exists|not found|has been compacted|not granted/;

export interface Context {
  readonly cluster: Cluster;
  readonly random: Prng;
  readonly etcd: readonly string[];
  /** Records a step for the report of a failure. */
  readonly note: (step: string) => void;
}

export class History {
  /** Passwords by user name. */
  readonly passwords = new Map<string, string>();
  /** The member that was stopped early, and has missed the end of the history. */
  behind: Member | null = null;
  readonly #context: Context;
  readonly #leases: bigint[] = [];
  #hasAuth = false;

  constructor(context: Context) {
    this.#context = context;
  }

  async run(): Promise<void> {
    const { cluster, random, note } = this.#context;
    for (let steps = random.between(3, 8); steps > 0; steps--) {
      for (let writes = random.between(1, 12); writes > 0; writes--) await this.#write();
      if (random.chance(50)) await this.#changeUsers();
      await this.#changeMembers();
    }
    const spare = cluster.started.filter((each) => each.isLearner || cluster.voters.length > 2);
    if (spare.length > 0 && random.chance(50)) return this.#leaveBehind(random.pick(spare));
    const hasLearner = cluster.members.some(({ isLearner }) => isLearner);
    const isLearner = random.chance(50);
    if (random.chance(25) && (isLearner ? !hasLearner : cluster.voters.length > 1)) {
      const { name } = await change.addMember(cluster, isLearner);
      note(`add ${name} as a ${isLearner ? "learner" : "voter"}, which never starts`);
    }
  }

  async #leaveBehind(member: Member): Promise<void> {
    const { cluster, random, etcd, note } = this.#context;
    note(`stop ${member.name}, which falls behind`);
    await member.stop();
    member.isStarted = false;
    this.behind = member;
    for (let writes = random.between(1, 30); writes > 0; writes--) await this.#write();
    await this.#changeUsers();
    if (random.chance(50)) await this.#update(random.pick(cluster.voters));
    if (random.chance(50) || cluster.members.some(({ isLearner }) => isLearner)) return;
    const replaced = random.pick(cluster.voters);
    const added = await change.addMember(cluster, true);
    note(`replace ${replaced.name} with ${added.name}`);
    await change.startAdded(cluster, added, etcd);
    await change.promote(cluster, added);
    await change.remove(cluster, replaced);
  }

  /** Updates a voter's peer URLs. etcd 3.4 and 3.5 would list an updated learner as a voter. */
  async #update(voter: Member): Promise<void> {
    const { cluster, random, note } = this.#context;
    note(`update ${voter.name}`);
    const urls = voter.listenPeerUrls;
    await change.update(cluster, voter, random.pick([urls, urls.slice(0, 1), urls.slice(1)]));
  }

  async #write(): Promise<void> {
    const { cluster, random } = this.#context;
    const key = bytes(`data/${random.below(20)}`);
    const value = bytes("v".repeat(random.pick([0, 10, 300, 5_000])));
    const lease = random.chance(30) ? (random.pick(this.#leases) ?? 0n) : 0n;
    const newLease = BigInt(random.between(1, 2 ** 30)) << 32n;
    const put = { request: { case: "requestPut" as const, value: { key, value, lease } } };
    const range = { key: bytes("data/1"), rangeEnd: bytes("data/13") };
    const deletion = { request: { case: "requestDeleteRange" as const, value: range } };
    const isAbsent = { key, target: 0, targetUnion: { case: "version" as const, value: 0n } };
    const back = BigInt(random.below(10));
    const requests: ((clients: Clients) => Promise<unknown>)[] = [
      ({ kv }) => kv.put({ key, value, lease }),
      ({ kv }) => kv.put({ key, value }),
      ({ kv }) => kv.deleteRange({ key }),
      ({ kv }) => kv.txn({ compare: [isAbsent], success: [put], failure: [deletion] }),
      (clients) => {
        this.#leases.push(newLease);
        return clients.lease.leaseGrant({ ID: newLease, TTL: 3_600n });
      },
      (clients) => clients.lease.leaseRevoke({ ID: lease }),
      async ({ kv }) => {
        const revision = ((await kv.range({ key })).header?.revision ?? 0n) - back;
        if (revision > 0n) await kv.compact({ revision });
      },
    ];
    await this.#send(random.pick(requests), random.pick(cluster.voters));
  }

  async #changeUsers(): Promise<void> {
    const { random, note } = this.#context;
    const name = `user${random.below(3)}`;
    if (this.passwords.has(name) && random.chance(30)) {
      await this.#send(({ auth }) => auth.userDelete({ name }));
      this.passwords.delete(name);
      return;
    }
    await this.#setUser(name, `secret ${random.below(1_000)}`);
    const perm = { permType: random.below(3), key: bytes(`data/${random.below(20)}`) };
    await this.#send(({ auth }) => auth.roleGrantPermission({ name, perm }));
    if (this.#hasAuth || random.chance(60)) return;
    note("enable authentication");
    await this.#setUser("root", ROOT_PASSWORD);
    await this.#send(({ auth }) => auth.authEnable({}));
    this.#hasAuth = true;
  }

  /** The user gets a role of the same name. */
  async #setUser(name: string, password: string): Promise<void> {
    await this.#send(({ auth }) => {
      if (this.passwords.has(name)) return auth.userChangePassword({ name, password });
      return auth.userAdd({ name, password, options: {} });
    });
    await this.#send(({ auth }) => auth.roleAdd({ name }));
    await this.#send(({ auth }) => auth.userGrantRole({ user: name, role: name }));
    this.passwords.set(name, password);
  }

  async #changeMembers(): Promise<void> {
    const { cluster, random, etcd, note } = this.#context;
    const learner = cluster.members.find(({ isLearner }) => isLearner);
    const [member, voter] = [random.pick(cluster.members), random.pick(cluster.voters)];
    const dice = random.below(100);
    if (learner !== undefined && random.chance(60)) {
      note(`promote ${learner.name}`);
      await change.promote(cluster, learner);
    } else if (dice < 40 && cluster.members.length < MEMBERS_MAX) {
      const added = await change.addMember(cluster, learner === undefined && random.chance(70));
      note(`add ${added.name} as a ${added.isLearner ? "learner" : "voter"}`);
      await change.startAdded(cluster, added, etcd);
    } else if (dice < 55 && (member.isLearner || cluster.voters.length > 1)) {
      note(`remove ${member.name}`);
      await change.remove(cluster, member);
    } else if (dice < 72) {
      await this.#update(voter);
    } else if (dice < 86) {
      note("propose changes that are rejected");
      await change.proposeRejected(cluster);
    } else if (dice < 95) {
      note(`restart ${member.name}`);
      await member.stop(random.pick(["SIGTERM", "SIGKILL"] as const));
      member.start(etcd);
      await cluster.awaitServing();
    } else {
      note("force a new cluster");
      await change.forceNewCluster(cluster, etcd);
    }
  }

  async #send(request: (clients: Clients) => Promise<unknown>, on?: Member): Promise<void> {
    await this.#context.cluster.retry(request, { on, final: ALREADY_DONE }).catch((error) => {
      if (!ALREADY_DONE.test(String(error))) throw error;
    });
  }
}
