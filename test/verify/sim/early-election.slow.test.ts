/** Elections after the connections to a leader have ended, in simulated time. */
import { describe, expect, test } from "vitest";
import { campaign } from "../../../src/core/raft/candidate.ts";
import { sized } from "../../support/sized.ts";
import { Checker } from "./checker.ts";
import { ReliableCluster } from "./reliable-cluster.ts";
import { coreOf, leaderOf, type SimNode } from "./sim-node.ts";

const ELECTION_MS = 5_000;
const LEASE_MS = 4_000;
const SEEDS = Array.from({ length: sized(6, 200) }, (_, at) => `early-${at}`);

class Cluster extends ReliableCluster {
  readonly checker = new Checker(this.nodes.length);

  constructor(seed: string, options = {}) {
    const raft = { electionMs: ELECTION_MS, tickMs: 51 };
    super(seed, { endsConnections: true, repeatPercent: 0, windowMessages: 100, raft, ...options });
  }

  /** No node may lead while another one may serve reads from its lease. */
  protected override onEvent(node: SimNode): void {
    this.checker.check(node);
    if (!node.leads) return;
    for (const other of this.nodes.filter((each) => each !== node && each.leads)) {
      if (coreOf(other).term > coreOf(node).term) continue;
      expect(coreOf(other).role.leaseUntil).toBeLessThanOrEqual(this.events.time);
    }
  }

  async start(): Promise<{ leader: SimNode; followers: SimNode[] }> {
    for (const node of this.nodes) node.start();
    await this.runUntil("an election", 10 * ELECTION_MS, () => leaderOf(this.nodes) !== null);
    await this.runFor(2_000 + this.random.below(100));
    const leader = leaderOf(this.nodes);
    return { leader, followers: this.nodes.filter((node) => node !== leader) };
  }

  /** Appends an entry every few milliseconds, so that the logs differ at any moment. */
  load(leader: SimNode): void {
    if (!leader.leads) return;
    const put = { type: "put", key: "key", value: new Uint8Array(1), conditions: [] };
    this.services.hasSettled = true;
    const service = this.services.serviceOf(leader);
    service.write({ ...put, returnPrevious: false }, this.call()).catch(() => {});
    this.events.after(this.random.between(1, 10), () => this.load(leader));
  }

  /** Resolves to the time until a leader of a later term has committed an entry. */
  async timeToReplace(term: number): Promise<number> {
    const startedAt = this.events.now;
    await this.runUntil("a failover", 10 * ELECTION_MS, () => {
      const leader = leaderOf(this.nodes);
      const log = leader && coreOf(leader).log;
      return log?.termAt(log.committed) > term;
    });
    return this.events.now - startedAt;
  }

  /** Reports a lost connection, although the leader keeps running. */
  disconnect(nodes: readonly SimNode[], { id }: SimNode): void {
    for (const { life } of nodes) life.node.enqueue({ type: "disconnected", peer: id });
  }

  cut(nodes: readonly SimNode[], { id }: SimNode): void {
    this.network.partition(nodes.flatMap((node) => [`${node.id}>${id}`, `${id}>${node.id}`]));
  }
}

describe.each([
  { nodes: 3, delayMaxMs: 1, diskMaxMs: 3, isLoaded: false },
  { nodes: 3, delayMaxMs: 1, diskMaxMs: 10, isLoaded: true },
  { nodes: 5, delayMaxMs: 1, diskMaxMs: 3, isLoaded: false },
  { nodes: 5, delayMaxMs: 5, diskMaxMs: 10, isLoaded: true },
  { nodes: 3, delayMaxMs: 50, diskMaxMs: 3, isLoaded: true },
  { nodes: 5, delayMaxMs: 50, diskMaxMs: 3, isLoaded: false },
  { nodes: 3, delayMaxMs: 1, diskMaxMs: 100, isLoaded: true },
])("$nodes nodes, delays of $delayMaxMs ms, disks of $diskMaxMs ms", ({ isLoaded, ...options }) => {
  test("a killed leader is replaced long before the election timeout", async () => {
    for (const seed of SEEDS) {
      const cluster = new Cluster(seed, options);
      const { leader } = await cluster.start();
      if (isLoaded) cluster.load(leader);
      await cluster.runFor(300);
      const { term } = coreOf(leader);
      leader.stop("kill");
      // This allows for a few split votes, and for the retries between them.
      const limitMs = 100 + 40 * options.delayMaxMs + 30 * options.diskMaxMs;
      expect(await cluster.timeToReplace(term), seed).toBeLessThan(limitMs);
    }
  });
});

test("the loser of a split vote does not depose a rival that waits for a slow voter", async () => {
  const cluster = new Cluster("split", { nodes: 5, delayMaxMs: 1, diskMaxMs: 1 });
  const { leader, followers } = await cluster.start();
  const [winner, loser, , slow] = followers;
  const { term } = coreOf(leader);
  slow.diskFaults.extraSyncMs = () => 300;
  leader.stop("power");
  await cluster.runFor(20);
  for (const node of followers) {
    const core = coreOf(node);
    node.life.raft.step({ type: "disconnected", peer: leader.id }, core.now);
    core.outbox = [];
  }
  campaign(coreOf(winner), false);
  winner.life.node.enqueue({ type: "tick" });
  campaign(coreOf(loser), false);
  loser.life.node.enqueue({ type: "tick" });
  for (const { id } of followers.slice(2))
    cluster.network.clog(`${loser.id}>${id}`, cluster.events.now + 10);
  await cluster.timeToReplace(term);
  expect(coreOf(winner)).toMatchObject({ term: term + 1, role: { kind: "leader" } });
});

describe.each([3, 5])("among %i nodes", (nodes) => {
  test("a leader that a majority reaches stays", async () => {
    const cluster = new Cluster("minority", { nodes });
    const { leader, followers } = await cluster.start();
    const { term } = coreOf(leader);
    const minority = followers.slice(0, (nodes - 1) / 2);
    cluster.cut(minority, leader);
    await cluster.runFor(100);
    cluster.disconnect(minority, leader);
    await cluster.runFor(3 * ELECTION_MS);
    expect(cluster.nodes.map((node) => coreOf(node).term)).toEqual(Array(nodes).fill(term));
  });

  test("a message from the leader ends the loss", async () => {
    const cluster = new Cluster("one by one", { nodes });
    const { leader, followers } = await cluster.start();
    const { term } = coreOf(leader);
    for (const follower of followers) {
      cluster.disconnect([follower], leader);
      await cluster.runFor(100);
      expect(coreOf(follower)).toMatchObject({ leader: leader.id, term, hasLiveLeader: true });
    }
  });

  test("a leader that a majority has lost is replaced, although it runs", async () => {
    const cluster = new Cluster("majority", { nodes });
    const { leader, followers } = await cluster.start();
    cluster.cut(followers, leader);
    cluster.disconnect(followers, leader);
    expect(await cluster.timeToReplace(coreOf(leader).term)).toBeLessThan(500);
  });

  test("a successor that is killed just after a transfer is replaced early too", async () => {
    const cluster = new Cluster("transfer", { nodes });
    const { leader, followers } = await cluster.start();
    const [successor] = followers;
    leader.life.node.transfer(successor.id, () => {});
    await cluster.timeToReplace(coreOf(leader).term);
    await cluster.runFor(100);
    const { term } = coreOf(successor);
    successor.stop("kill");
    expect(await cluster.timeToReplace(term)).toBeLessThan(500);
  });

  test("a leader stays if all connections end, and its own return last", async () => {
    const cluster = new Cluster("proxies", { nodes });
    const { leader, followers } = await cluster.start();
    const { term } = coreOf(leader);
    const ids = cluster.nodes.map(({ id }) => id);
    cluster.network.partition(ids.flatMap((from) => ids.map((to) => `${from}>${to}`)));
    cluster.disconnect(followers, leader);
    for (const { life } of followers)
      for (const peer of ids) life.node.enqueue({ type: "unreachable", peer });
    await cluster.runFor(300);
    cluster.cut(followers, leader);
    await cluster.runFor(300);
    cluster.network.partition([]);
    await cluster.runFor(300);
    expect(cluster.nodes.map((node) => coreOf(node).term)).toEqual(Array(nodes).fill(term));
  });

  test("with lease reads, the followers wait for the election timeout", async () => {
    const cluster = new Cluster("lease", { nodes });
    for (const node of cluster.nodes) node.leaseMs = LEASE_MS;
    const { leader, followers } = await cluster.start();
    cluster.cut(followers, leader);
    cluster.disconnect(followers, leader);
    expect(await cluster.timeToReplace(coreOf(leader).term)).toBeGreaterThan(LEASE_MS);
  });
});

test("voters that lose the leader one after another do not add up to a majority", async () => {
  const cluster = new Cluster("in turn", { nodes: 5 });
  const { leader, followers } = await cluster.start();
  const [lasting, ...others] = followers.toSorted((a, b) => a.id.localeCompare(b.id));
  const { term } = coreOf(leader);
  for (const other of others) {
    cluster.cut([lasting, other], leader);
    await cluster.runFor(20);
    cluster.disconnect([lasting, other], leader);
    await cluster.runFor(300);
    cluster.cut([lasting], leader);
    await cluster.runFor(600);
  }
  expect(coreOf(lasting).term).toBe(term);
});

test("a failed early pre-vote leaves the leader and the ordinary deadline unchanged", async () => {
  const cluster = new Cluster("deadline", { nodes: 3 });
  const { leader, followers } = await cluster.start();
  const core = coreOf(followers[0]);
  cluster.cut([followers[0]], leader);
  await cluster.runFor(100);
  const { round } = core;
  const { deadline } = core.electionTimer;
  cluster.disconnect([followers[0]], leader);
  await cluster.runFor(1_000);
  expect(core.round).toBeGreaterThan(round);
  // Its clients see no change of the leader.
  expect(core).toMatchObject({ role: { kind: "follower" }, leader: leader.id });
  expect(core.electionTimer.deadline).toBe(deadline);
});

test("the leader's refusal of a pre-vote ends the loss too", async () => {
  const cluster = new Cluster("refusal", { nodes: 3 });
  const { leader, followers } = await cluster.start();
  const { raft } = followers[0].life;
  const { core } = raft;
  raft.step({ type: "disconnected", peer: leader.id }, core.now);
  const about = { from: leader.id, to: core.id, term: core.term, round: core.round };
  const message = { ...about, type: "preVoteResponse", granted: false };
  raft.step({ type: "message", message }, core.now);
  expect(core.hasLiveLeader).toBe(true);
});

test("an election ends soon if the voter returns to the leader after its pre-vote", async () => {
  const cluster = new Cluster("race", { nodes: 3, diskMaxMs: 1 });
  const { leader, followers } = await cluster.start();
  const [candidate, voter] = followers.toSorted((a, b) => a.id.localeCompare(b.id));
  const { term } = coreOf(leader);
  candidate.diskFaults.extraSyncMs = () => (coreOf(candidate).role.kind === "leader" ? 0 : 200);
  cluster.cut(followers, leader);
  await cluster.runFor(20);
  cluster.disconnect(followers, leader);
  await cluster.runUntil("a campaign", 500, () => coreOf(candidate).term > term);
  cluster.network.partition([]);
  await cluster.runUntil("a heartbeat", 100, () => coreOf(voter).hasLiveLeader);
  expect(await cluster.timeToReplace(term)).toBeLessThan(1_000);
});

test("a restart that turns lease reads off does not break the promise of the lease", async () => {
  const cluster = new Cluster("restart", { nodes: 3 });
  const [first, second, silent] = cluster.nodes;
  for (const node of cluster.nodes) node.leaseMs = LEASE_MS;
  // The third node never hears of the leader, so it grants its vote at any time.
  cluster.cut([first, second], silent);
  const { leader, followers } = await cluster.start();
  const restarted = followers.find((node) => node !== silent);
  const { term, role } = coreOf(leader);
  const toSilent = [`${leader.id}>${silent.id}`, `${silent.id}>${leader.id}`];
  // The leader does not learn that the new process promises nothing.
  cluster.network.partition([...toSilent, `${restarted.id}>${leader.id}`]);
  restarted.stop("kill");
  restarted.leaseMs = 0;
  restarted.start();
  const isFollowing = () => restarted.isUp && coreOf(restarted).leader === leader.id;
  await cluster.runUntil("a heartbeat", 1_000, isFollowing);
  expect(role.leaseUntil).toBeGreaterThan(cluster.events.time + LEASE_MS / 2);

  cluster.cut([restarted, silent], leader);
  cluster.disconnect([restarted], leader);
  expect(await cluster.timeToReplace(term)).toBeGreaterThan(LEASE_MS);
});
