/**
 * Random membership changes, and quorum intersection for all pairs of small voter sets (invariant
 * I10).
 */
import { describe, expect, test } from "vitest";
import { Prng } from "../../support/prng.ts";
import {
  configurationAfter,
  nextConfiguration,
  leaveJoint,
  type MemberChange,
} from "../../../src/core/raft/change.ts";
import {
  configurationOf,
  decodeConfiguration,
  encodeConfiguration,
  isJoint,
} from "../../../src/core/raft/membership.ts";
import { tally } from "../../../src/core/raft/quorum.ts";
import {
  asIndex,
  type Configuration,
  type VoterSets,
  type NodeId,
} from "../../../src/core/raft/types.ts";

const NAMES = ["n1", "n2", "n3", "n4", "n5", "n6", "n7"] as NodeId[];
const RUNS = 3_000;

function randomChange(random: Prng, id: NodeId): MemberChange {
  const peerUrl = `http://${id}:${random.below(3)}`;
  switch (random.below(5)) {
    case 0:
      return {
        type: "add",
        id,
        peerUrl,
        incarnation: random.chance(50) ? "" : `i${random.below(3)}`,
        isJoining: random.chance(50),
      };
    case 1:
      return { type: "promote", id };
    case 2:
      return { type: "demote", id };
    case 3:
      return { type: "remove", id };
    default:
      return { type: "move", id, peerUrl };
  }
}

/** A few changes, each to a different member. */
function randomChanges(random: Prng): readonly MemberChange[] {
  const names = NAMES.filter(() => random.chance(40));
  return names.map((id) => randomChange(random, id));
}

function stepBy(config: Configuration, change: MemberChange, at: number): Configuration {
  const target = configurationAfter(config, [change], asIndex(at));
  if ("problem" in target) throw new Error(`${target.problem} ${target.id}`);
  const first = nextConfiguration(config, target);
  expect(decodeConfiguration(encodeConfiguration(first))).toEqual(first);
  return isJoint(first) ? leaveJoint(first) : first;
}

test("a joint change gives the same configuration as its changes applied one by one", () => {
  const random = new Prng("changes");
  let taken = 0;
  let config = configurationOf({ voters: NAMES.slice(0, 3) });
  for (let run = 0; run < RUNS; run++) {
    const changes = randomChanges(random);
    const at = asIndex(run + 1);
    const target = configurationAfter(config, changes, at);
    if ("problem" in target) continue;
    const joint = nextConfiguration(config, target);
    expect(decodeConfiguration(encodeConfiguration(joint))).toEqual(joint);
    expect(leaveJoint(joint)).toEqual(target);
    // Order the single changes so that no step leaves the cluster without voters.
    const inOrder = [...changes].sort((a, b) => weight(a) - weight(b));
    const single = inOrder.reduce((before, change) => stepBy(before, change, at), config);
    expect(single).toEqual(target);
    taken += changes.length > 1 ? 1 : 0;
    config = target;
  }
  expect(taken).toBeGreaterThan(RUNS / 50);
});

/** Sorts promotions before demotions and removals. */
function weight({ type }: MemberChange): number {
  return type === "promote" ? 0 : type === "demote" || type === "remove" ? 2 : 1;
}

/** Every non-empty subset of `NAMES.slice(0, 5)`. */
const SETS = Array.from({ length: 31 }, (_, at) =>
  NAMES.slice(0, 5).filter((_name, bit) => ((at + 1) >> bit) & 1),
);
/** Every possible set of granted votes. */
const VOTES = [[] as NodeId[], ...SETS].map((ids) => new Set(ids));

/** The reference model: a majority of the voters, and of the outgoing voters if there are any. */
function decide({ voters, outgoing }: VoterSets, yes: ReadonlySet<NodeId>): boolean {
  const most = (ids: readonly NodeId[]) => 2 * ids.filter((id) => yes.has(id)).length > ids.length;
  return most(voters) && (outgoing.length === 0 || most(outgoing));
}

function quorumsOf(config: VoterSets): readonly ReadonlySet<NodeId>[] {
  return VOTES.filter((yes) => decide(config, yes));
}

describe("for every pair of old and new voter sets", () => {
  const pairs = SETS.flatMap((old) => SETS.map((next) => [old, next] as const));

  test("old, joint and new quorums intersect", () => {
    for (const [old, next] of pairs) {
      const from = configurationOf({ voters: old });
      const learners = old.filter((id) => !next.includes(id));
      const to = configurationOf({ voters: next, learners: learners.slice(0, 1) });
      const between = nextConfiguration(from, to);
      const steps = [from, between, leaveJoint(between)];
      for (const [at, config] of steps.slice(1).entries()) {
        expect(quorumsIntersect(steps[at] as Configuration, config)).toBe(true);
      }
    }
  });

  test("without joint consensus, many quorums would be disjoint", () => {
    const apart = pairs.filter(([old, next]) => {
      return !quorumsIntersect(configurationOf({ voters: old }), configurationOf({ voters: next }));
    });
    expect(apart.length).toBeGreaterThan(pairs.length / 3);
  });

  test("vote counting matches the model", () => {
    for (const [voters, outgoing] of pairs) {
      for (const yes of VOTES) {
        const votes = new Map(NAMES.slice(0, 5).map((id) => [id, yes.has(id)] as const));
        const isWon = tally({ voters, outgoing }, votes) === "won";
        if (isWon !== decide({ voters, outgoing }, yes))
          throw new Error(`${voters.join()}|${outgoing.join()}`);
      }
    }
  });
});

/** Whether every quorum of `a` intersects every quorum of `b`. */
function quorumsIntersect(a: VoterSets, b: VoterSets): boolean {
  const others = quorumsOf(b);
  const meets = (some: ReadonlySet<NodeId>, other: ReadonlySet<NodeId>) =>
    [...some].some((id) => other.has(id));
  return quorumsOf(a).every((some) => others.every((other) => meets(some, other)));
}
