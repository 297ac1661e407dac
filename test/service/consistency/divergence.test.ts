/** The consistency check on real stores: which members it marks as corrupt. */
import { expect, test } from "vitest";
import { must } from "../../../src/lib/assert.ts";
import { KvStore } from "../../../src/core/kv/store.ts";
import { configurationOf } from "../../../src/core/raft/membership.ts";
import type { RaftStatus } from "../../../src/core/raft/status.ts";
import type { NodeId, Term } from "../../../src/core/raft/types.ts";
import {
  type MemberDigests,
  DivergenceCheck,
} from "../../../src/service/consistency/divergence.ts";
import { NO_QUOTA } from "../../../src/core/kv/state.ts";
import { ConsistencyCheck } from "../../../src/service/consistency/consistency-check.ts";
import { LeaderWatch } from "../../../src/service/leader/leader-watch.ts";
import { PeerCallError } from "../../../src/net/peer/sending/peer-link.ts";
import { apply, chunksOf, compact, put, restore } from "../../core/kv/fixtures.ts";
import { corruptStore } from "../../core/kv/corrupt-store.ts";
import { Scheduler } from "../../../src/lib/scheduler.ts";
import { timeoutsFor } from "../../../src/lib/timeouts.ts";
import type { DigestReply, DigestRequest } from "../../../src/net/peer/wire/call-schemas.ts";
import { peerHandlers } from "../../../src/server/peer-handlers.ts";
import { PEER_CALLS } from "../../../src/net/peer/wire/peer-calls.ts";

const term = 7 as Term;
const [n1, n2, n3, n4, n5] = ["n1", "n2", "n3", "n4", "n5"] as NodeId[] as [
  NodeId,
  NodeId,
  NodeId,
  NodeId,
  NodeId,
];

interface Node {
  readonly id: NodeId;
  readonly store: KvStore;
  readonly consistencyCheck: ConsistencyCheck;
}

interface Plan {
  readonly voters: readonly NodeId[];
  readonly learners?: readonly NodeId[];
}

/** Members with identical state. The first is the leader. */
class Members {
  readonly nodes: readonly Node[];
  readonly wrong: NodeId[] = [];
  readonly stalemates: (readonly MemberDigests[])[] = [];
  readonly questions: DigestRequest[] = [];
  readonly silent = new Set<NodeId>();
  /** These members know no leader, as after a restart. */
  readonly leaderless = new Set<NodeId>();
  readonly replies = new Map<NodeId, DigestReply>();
  readonly leaders: LeaderWatch;
  #now = 0;
  #round: () => Promise<void>;

  constructor({ voters, learners = [] }: Plan) {
    const clock = { now: () => this.#now, defer: setImmediate };
    this.nodes = [...voters, ...learners].map((id) => {
      const store = new KvStore();
      const consistencyCheck = new ConsistencyCheck({
        store,
        scheduler: new Scheduler(clock),
        term: () => term,
        capacity: () => NO_QUOTA,
        timeouts: timeoutsFor(500),
      });
      consistencyCheck.onCorruption(() => this.wrong.push(id));
      return { id, store, consistencyCheck };
    });
    const leader = this.node(n1);
    this.leaders = new LeaderWatch(n1);
    this.leaders.update({ term, role: "leader", leader: n1 });
    const configuration = configurationOf({ voters, learners });
    new DivergenceCheck({
      node: { status: () => ({ configuration }) as unknown as RaftStatus },
      store: leader.store,
      calls: { digest: (peer, question) => this.#ask(peer, question) },
      leaders: this.leaders,
      consistencyCheck: leader.consistencyCheck,
      onRound: () => {},
      timeouts: timeoutsFor(500),
      onStalemate: (answers) => this.stalemates.push(answers),
    }).start({
      every: (_name, intervalMs, step) => {
        this.#round = () => {
          this.#now += intervalMs();
          return step();
        };
      },
    });
  }

  node(id: NodeId): Node {
    return must(this.nodes.find((node) => node.id === id) ?? null, `no ${id}`);
  }

  /** Applies a put on the given nodes, by default all. */
  write(name: string, value: string, ids: readonly NodeId[] = this.nodes.map(({ id }) => id)) {
    for (const id of ids) apply(this.node(id).store, put(name, value));
  }

  async rounds(count: number): Promise<void> {
    for (let left = count; left > 0; left--) await this.#round();
  }

  /** Runs up to `max` rounds, until a node is marked as corrupt. Returns the number of rounds. */
  async roundsUntilWrong(max: number): Promise<number> {
    for (let round = 1; round <= max; round++) {
      await this.rounds(1);
      if (this.wrong.length > 0) return round;
    }
    return Number.POSITIVE_INFINITY;
  }

  /** Passes the request and reply through the real codecs. */
  async #ask(peer: NodeId, asked: DigestRequest) {
    const { request, reply } = PEER_CALLS.digest;
    const question = request.decode(request.encode(asked));
    this.questions.push(question);
    if (this.silent.has(peer)) throw new PeerCallError(peer, "it is silent", { sent: false });
    const { consistencyCheck } = this.node(peer);
    const leader = this.leaderless.has(peer) || consistencyCheck.isCorrupt ? null : n1;
    const opened = { node: { status: () => ({ leader }) } };
    const parts = { opened, service: { consistencyCheck }, self: {}, disk: { list: () => [] } };
    const handlers = peerHandlers(parts, { isRunning: () => true });
    const answer = await handlers.digest({ from: n1 }, question);
    this.replies.set(peer, answer);
    return reply.decode(reply.encode(answer));
  }
}

const THREE: Plan = { voters: [n1, n2, n3] };
/** At four rounds per second, this is under five seconds, with time for one node failure. */
const ROUNDS_MAX = 16;

test("no divergence is reported for identical states during writes and compactions", async () => {
  const members = new Members(THREE);
  for (let i = 0; i < 40; i++) {
    for (let j = 0; j < 30 * (i % 20); j++) members.write(`key/${j}`, `value ${i}`);
    const { revision } = members.node(n1).store;
    if (i % 7 === 6) for (const { store } of members.nodes) apply(store, compact(revision));
    await members.rounds(1);
  }
  await members.rounds(3);
  expect(members.wrong).toEqual([]);
  expect(members.stalemates).toEqual([]);
  for (const { store, consistencyCheck } of members.nodes)
    expect(consistencyCheck.agreed).toBe(store.commands);
});

test.each([n1, n2])(
  "a corrupted value of a key that is never rewritten is detected on %s",
  async (id) => {
    const members = new Members(THREE);
    for (let i = 0; i < 100; i++) members.write(`key/${i}`, "a");
    await members.rounds(4);
    corruptStore(members.node(id).store, "key/50", { stored: "b" });
    expect(await members.roundsUntilWrong(ROUNDS_MAX)).toBeLessThanOrEqual(ROUNDS_MAX);
    await members.rounds(4);
    expect(members.wrong).toEqual([id]);
    expect(members.stalemates).toEqual([]);
  },
);

test.each([n1, n3])("a write result that differs between nodes is detected on %s", async (id) => {
  const members = new Members(THREE);
  members.write("key", "a");
  await members.rounds(4);
  corruptStore(members.node(id).store, "key", { version: 7 });
  members.write("key", "b");
  expect(await members.roundsUntilWrong(ROUNDS_MAX)).toBeLessThanOrEqual(ROUNDS_MAX);
  await members.rounds(4);
  expect(members.wrong).toEqual([id]);
});

test.each(["key/00000", "key/08999"])(
  "the page-by-page state comparison reaches %s even while other keys change",
  async (victim) => {
    const members = new Members(THREE);
    const name = (i: number) => `key/${String(i).padStart(5, "0")}`;
    for (let i = 0; i < 9_000; i++) members.write(name(i), "a");
    await members.rounds(13);
    corruptStore(members.node(n3).store, victim, { stored: "b" });
    for (let round = 0; round < 64 && members.wrong.length === 0; round++) {
      for (let i = 100; i < 600; i++) members.write(name(i), "c");
      await members.rounds(1);
    }
    expect(members.wrong).toEqual([n3]);
    const starts = members.questions.map(({ start }) => start.length);
    expect(starts.filter((length) => length === 0).length).toBeGreaterThan(2);
    expect(starts.filter((length) => length > 0).length).toBeGreaterThan(2);
  },
);

test("no majority is reported if two nodes differ and the third is down", async () => {
  const members = new Members(THREE);
  members.write("key", "a");
  members.silent.add(n3);
  await members.rounds(4);
  expect(members.stalemates).toEqual([]);
  corruptStore(members.node(n2).store, "key", { stored: "b" });
  await members.rounds(8);
  expect(members.wrong).toEqual([]);
  expect(members.stalemates.length).toBeGreaterThan(0);
  members.silent.delete(n3);
  await members.rounds(4);
  expect(members.wrong).toEqual([n2]);
});

test("two matching digests out of five are not a majority", async () => {
  const members = new Members({ voters: [n1, n2, n3, n4, n5] });
  members.write("key", "a");
  members.silent.add(n4);
  members.silent.add(n5);
  corruptStore(members.node(n3).store, "key", { stored: "b" });
  await members.rounds(8);
  expect(members.wrong).toEqual([]);
  members.silent.delete(n5);
  await members.rounds(4);
  expect(members.wrong).toEqual([n3]);
});

test("three different states have no majority, and no node is marked as corrupt", async () => {
  const members = new Members(THREE);
  members.write("key", "a");
  corruptStore(members.node(n2).store, "key", { stored: "b" });
  corruptStore(members.node(n3).store, "key", { stored: "c" });
  await members.rounds(8);
  expect(members.wrong).toEqual([]);
  expect(members.stalemates.length).toBeGreaterThan(0);
});

test("learners' digests are checked, but do not count toward the majority", async () => {
  const members = new Members({ voters: [n1, n2], learners: [n3, n4, n5] });
  members.write("key", "a");
  corruptStore(members.node(n2).store, "key", { stored: "b" });
  await members.rounds(8);
  expect(members.wrong).toEqual([]);
  corruptStore(members.node(n2).store, "key", { stored: "a" });
  corruptStore(members.node(n4).store, "key", { stored: "b" });
  await members.rounds(8);
  expect(members.wrong).toEqual([n4]);
});

test("a lagging or restored node's digest is compared once the node has caught up", async () => {
  const members = new Members(THREE);
  for (let i = 0; i < 1_000; i++) members.write("key", String(i), [n1, n2]);
  await members.rounds(8);
  const { store, consistencyCheck } = members.node(n3);
  expect(consistencyCheck.agreed).toBeNull();
  restore(store, chunksOf(members.node(n1).store));
  for (let i = 0; i < 3; i++) {
    members.write("key", "later");
    await members.rounds(3);
  }
  expect(members.wrong).toEqual([]);
  expect(consistencyCheck.agreed).toBe(1_003);
  corruptStore(store, "key", { version: 5 });
  members.write("key", "last");
  await members.rounds(4);
  expect(members.wrong).toEqual([n3]);
});

test.for([true, false])(
  "a node that always lags is confirmed if it agrees (%s)",
  async (agrees) => {
    const members = new Members(THREE);
    for (let i = 0; i < 20; i++) {
      members.write("key", String(i), [n1, n2]);
      if (i >= 5) members.write("key", agrees ? String(i - 5) : "other", [n3]);
      await members.rounds(1);
    }
    expect(members.node(n3).consistencyCheck.agreed > 5).toBe(agrees);
  },
);

test("majority digests from another round or term are ignored", async () => {
  const members = new Members(THREE);
  members.write("key", "a");
  const { consistencyCheck } = members.node(n2);
  const about = { commandCount: 1, start: new Uint8Array(), revision: 2 };
  const answer = await consistencyCheck.respond({ ...about, term, round: 1, majority: null });
  const other = { chain: "00000000000000ff", page: "00000000000000ff" };
  const say = (said: Partial<DigestRequest>, round: number) =>
    consistencyCheck.respond({ ...about, term, round: 2, majority: { ...other, round }, ...said });
  await say({}, 9);
  expect(members.wrong).toEqual([]);
  await say({ term: 8 as Term, round: 3 }, 2);
  expect(members.wrong).toEqual([]);
  const old = await say({ term: 6 as Term, round: 4 }, 3);
  expect([members.wrong, old.chain, old.page]).toEqual([[], null, null]);
  expect((await say({ majority: null }, 0)).chain).toBe(answer.chain);
  await say({ majority: { round: 2, chain: null, page: null } }, 2);
  await say({}, 2);
  expect(members.wrong).toEqual([n2]);
  // A corrupt node sends no more digests, and is reported only once.
  expect(await say({}, 2)).toEqual({ chain: null, page: null, next: null, capacity: null });
  expect(members.wrong).toEqual([n2]);
});

test("only the leader requests digests, and a new term restarts the comparison", async () => {
  const members = new Members(THREE);
  members.write("key", "a");
  await members.rounds(3);
  expect(members.questions.at(-1)?.round).toBe(2);
  const count = members.questions.length;
  members.leaders.update({ term, role: "follower", leader: n2 });
  await members.rounds(3);
  expect(members.questions.length).toBe(count);
  members.leaders.update({ term: 9 as Term, role: "leader", leader: n1 });
  await members.rounds(2);
  expect(members.questions.at(-1)).toMatchObject({ term: 9, round: 1, majority: null });
});

test("a member counts as diverged once for each quarantine, and never for a restart", async () => {
  const members = new Members(THREE);
  const { consistencyCheck } = members.node(n1);
  const restart = async (id: NodeId) => {
    for (const state of [members.silent, members.leaderless]) {
      state.add(id);
      await members.rounds(6);
      state.delete(id);
    }
    await members.rounds(2);
  };
  members.write("key", "a");
  await restart(n2);
  expect(consistencyCheck.divergences).toBe(0);
  // The leader sees no wrong digest, as after a quarantine in an earlier term.
  members.node(n2).consistencyCheck.markCorrupt();
  await restart(n2);
  await restart(n2);
  expect(consistencyCheck.divergences).toBe(1);
});

test("a wrong digest and the quarantine that follows count as one divergence", async () => {
  const members = new Members(THREE);
  members.write("key", "a");
  corruptStore(members.node(n2).store, "key", { stored: "b" });
  await members.rounds(ROUNDS_MAX);
  expect(members.node(n1).consistencyCheck.divergences).toBe(1);
});

test("only a quarantined member omits its capacity, which the leader relies on", async () => {
  const members = new Members(THREE);
  members.leaderless.add(n2);
  members.node(n3).consistencyCheck.markCorrupt();
  await members.rounds(2);
  expect(members.replies.get(n2)).toMatchObject({ chain: null, capacity: NO_QUOTA });
  expect(members.replies.get(n3)).toMatchObject({ chain: null, capacity: null });
});
