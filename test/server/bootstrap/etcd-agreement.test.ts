/** The decisions of members that replace etcd: single cases, and a simulation with faults. */
import assert from "node:assert/strict";
import { describe, expect, test } from "vitest";
import { comparePositions, nextSwapStep } from "../../../src/server/bootstrap/swap/agreement.ts";
import { Prng } from "../../support/prng.ts";
import { sized } from "../../support/sized.ts";

const member = (id: string, more = {}) => ({ id, name: id, isLearner: false, ...more });
const VOTERS = ["a", "b", "c"].map((id) => member(id));

/** A member whose log ends at `index`, and whose database has all of it. */
function waiting(memberId: string, index: number, more = {}) {
  const data = { applied: index, revision: index, keysHash: `${index}`, isComplete: true };
  const report = { memberId, term: 2, last: { term: 2, index }, members: VOTERS, ...data, ...more };
  return { report, stage: "waiting", plan: null };
}

const planOf = ({ report }, cluster = "x") => {
  return { cluster, source: report.memberId, last: report.last, members: report.members };
};
const at = (stage: string, status, plan) => ({ ...status, stage, plan });

describe("the member that builds the initial state", () => {
  const [a, b, c] = [waiting("a", 7), waiting("b", 9), waiting("c", 8)];

  test("is chosen only when all voters respond", () => {
    expect(nextSwapStep(b, [a])).toEqual({ type: "wait", why: "absent", members: ["c"] });
    expect(nextSwapStep(b, [a, c])).toEqual({ type: "build", term: 2 });
    expect(nextSwapStep(a, [b, c])).toEqual({ type: "wait", why: "busy", members: ["b"] });
  });

  test("is the one whose log has the highest term, even if another log is longer", () => {
    const newer = waiting("a", 7, { last: { term: 3, index: 7 }, term: 4 });
    expect(nextSwapStep(newer, [b, c])).toEqual({ type: "build", term: 4 });
  });

  test("is the one with the newest database if the logs are equal", () => {
    const sameLog = waiting("a", 7, { last: b.report.last });
    expect(nextSwapStep(sameLog, [b, c])).toMatchObject({ type: "wait", members: ["b"] });
  });

  test("determines the membership of the new cluster", () => {
    const grown = waiting("b", 9, { members: [...VOTERS, member("d")] });
    expect(nextSwapStep(a, [grown, c])).toMatchObject({ why: "absent", members: ["d"] });
    const shrunk = waiting("b", 9, { members: VOTERS.slice(0, 2) });
    expect(nextSwapStep(shrunk, [a])).toMatchObject({ type: "build" });
    const running = at("running", shrunk, planOf(shrunk));
    expect(nextSwapStep(c, [running])).toMatchObject({ type: "refuse", why: "removed" });
  });

  test("must be able to replay its log", () => {
    const incomplete = waiting("b", 9, { isComplete: false });
    expect(nextSwapStep(a, [incomplete, c])).toEqual({
      type: "refuse",
      why: "incomplete",
      member: "b",
    });
  });
});

test.for([{ isLearner: true }, { name: "" }])(
  "replacing etcd does not wait for a member with %o",
  (kind) => {
    const members = [...VOTERS, member("d", kind)];
    const [a, b, c, d] = ["a", "b", "c", "d"].map((id) => waiting(id, 7, { members }));
    expect(nextSwapStep(a, [b, c])).toMatchObject({ type: "build" });
    expect(nextSwapStep(d, [at("prepared", a, planOf(a)), b, c])).toMatchObject({ type: "wait" });
    expect(nextSwapStep(d, [at("running", a, planOf(a))])).toMatchObject({ type: "follow" });
  },
);

test("replacing etcd waits for unstarted voters if they are needed for a majority", () => {
  const a = waiting("a", 7, { members: [member("a"), member("b", { name: "" })] });
  expect(nextSwapStep(a, [])).toMatchObject({ why: "absent", members: ["b"] });
});

test.for([{ keysHash: "other" }, { revision: 8 }])(
  "etcd databases that differ in %o are refused",
  (it) => {
    const [a, b] = [waiting("a", 7), waiting("b", 7, it)];
    expect(nextSwapStep(a, [b])).toEqual({ type: "refuse", why: "differs", member: "b" });
    expect(nextSwapStep(b, [a])).toEqual({ type: "refuse", why: "differs", member: "a" });
  },
);

test("one member's failure aborts the migration, except where etcd is already retired", () => {
  const [a, failed] = [waiting("a", 7), { ...waiting("b", 7), stage: "failed" }];
  expect(nextSwapStep(a, [failed])).toEqual({ type: "refuse", why: "failed", member: "b" });
  expect(nextSwapStep(at("retired", a, planOf(a)), [failed]).type).not.toBe("refuse");
});

test("a voter restored from a snapshot does not join members that serve the old data", () => {
  const b = waiting("b", 9);
  const step = nextSwapStep(waiting("a", 3), [at("running", b, planOf(b))]);
  expect(step).toEqual({ type: "wait", why: "otherData", members: ["b"] });
});

/** Members act on outdated responses and crash, and a majority may run etcd again. */
class Simulation {
  readonly random: Prng;
  readonly nodes;
  acknowledged = { term: 2, index: 10 };
  plans = 0;

  constructor(seed: number) {
    this.random = new Prng(`swap ${seed}`);
    const ids = ["a", "b", "c", "d", "e"].slice(0, this.random.between(2, 5));
    const members = ids.map((id) => member(id));
    this.nodes = ids.map((id, place) => {
      const index = place <= ids.length / 2 ? 10 : this.random.between(8, 12);
      return { status: waiting(id, index, { members }), isUp: true, hasEtcd: true, seen: [] };
    });
  }

  poll(node, lossPercent: number): void {
    const others = this.nodes.filter((each) => each !== node && each.isUp);
    node.seen = others.filter(() => !this.random.chance(lossPercent)).map(({ status }) => status);
  }

  act(node): void {
    const { status } = node;
    if (!node.isUp || status.stage === "running") return;
    const step = nextSwapStep(status, node.seen);
    assert(step.type !== "refuse" && step.type !== "follow", step.type);
    if (step.type === "build")
      node.status = at("prepared", status, planOf(status, `${this.plans++}`));
    if (step.type === "receive") {
      const source = this.nodes.find((each) => each.status.report.memberId === step.plan.source);
      const isSent = source.isUp && source.status.plan === step.plan && this.random.chance(70);
      node.status = isSent ? at("prepared", status, step.plan) : at("waiting", status, null);
    }
    if (step.type === "retire")
      Object.assign(node, { hasEtcd: false, status: { ...status, stage: "retired" } });
    if (step.type === "start") node.status = { ...status, stage: "running" };
  }

  /** If a majority of members can still start etcd, they acknowledge a write in a new term. */
  runEtcd(): void {
    const chosen = this.nodes.filter(({ hasEtcd }) => hasEtcd && this.random.chance(80));
    if (chosen.length <= this.nodes.length / 2) return;
    const index = 1 + Math.max(...this.nodes.map(({ status }) => status.report.last.index));
    const last = (this.acknowledged = { term: this.acknowledged.term + 1, index });
    for (const node of chosen) {
      const { memberId, members } = node.status.report;
      Object.assign(node, {
        status: waiting(memberId, index, { members, last }),
        isUp: false,
        seen: [],
      });
    }
  }

  check(): void {
    const running = this.nodes.filter(({ status }) => status.stage === "running");
    for (const { status } of running) {
      assert(
        comparePositions(status.plan.last, this.acknowledged) >= 0,
        "an acknowledged write was lost",
      );
      assert(status.plan === running[0].status.plan, "the members formed two separate clusters");
    }
  }
}

test("no acknowledged write is lost under random faults, and all members eventually serve", () => {
  for (let seed = 0; seed < sized(150, 5_000); seed++) {
    const simulation = new Simulation(seed);
    const { random, nodes } = simulation;
    for (let left = 250; left > 0; left--) {
      const node = random.pick(nodes);
      if (random.chance(60)) simulation.poll(node, 5);
      if (random.chance(70)) simulation.act(node);
      node.isUp = random.chance(node.isUp ? 97 : 70);
      if (random.chance(2)) simulation.runEtcd();
      simulation.check();
    }
    for (const node of nodes) node.isUp = true;
    for (let round = 0; round < 30; round++) {
      for (const node of nodes) {
        simulation.poll(node, 0);
        simulation.act(node);
      }
    }
    simulation.check();
    const stages = new Set(nodes.map(({ status }) => status.stage));
    expect(stages, `seed ${seed}`).toEqual(new Set(["running"]));
  }
});
