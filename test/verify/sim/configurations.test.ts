/** Tests the simulator's own checks of configuration changes. */
import { describe, expect, test } from "vitest";
import {
  configurationAfter,
  nextConfiguration,
  leaveJoint,
  type MemberChange,
} from "../../../src/core/raft/change.ts";
import { configurationOf } from "../../../src/core/raft/membership.ts";
import { asIndex, type Configuration, type NodeId } from "../../../src/core/raft/types.ts";
import { Configurations, hasIntactQuorum, isQuorum } from "./configurations.ts";

const [n1, n2, n3, n4] = ["n1", "n2", "n3", "n4"] as [NodeId, NodeId, NodeId, NodeId];
const addition = {
  type: "add",
  id: n4,
  peerUrl: "n4/1",
  incarnation: "n4-1",
  isJoining: true,
} as const;
const three = configurationOf({ voters: [n1, n2, n3] });

function after(config: Configuration, changes: readonly MemberChange[], at: number) {
  const target = configurationAfter(config, changes, asIndex(at));
  if ("problem" in target) throw new Error(target.problem);
  return target;
}

function committing(...list: readonly Configuration[]): () => void {
  return () => {
    const configurations = new Configurations(three);
    list.forEach((configuration, at) => {
      configurations.committed({ index: asIndex(at + 1), configuration });
    });
  };
}

describe("the simulator's checks of committed configurations", () => {
  const target = after(three, [{ type: "remove", id: n3 }], 1);
  const joint = nextConfiguration(three, target);

  test("accept a joint configuration followed by its final configuration", () => {
    expect(committing(joint, leaveJoint(joint))).not.toThrow();
  });

  test("reject a change of voters without a joint configuration", () => {
    expect(committing(target)).toThrow("without a joint configuration");
  });

  test("reject a joint configuration that is not followed by its target", () => {
    expect(committing(joint, three)).toThrow("other voters than its target");
    expect(committing(joint, joint)).toThrow("began before the previous one ended");
  });

  test("reject a joint configuration that omits an old voter", () => {
    const other = { ...joint, outgoing: [n1, n2] };
    expect(committing(other)).toThrow("outgoing voters are not the previous voters");
  });

  test("treat a reused name as a different machine", () => {
    const members = three.members.map((member) => ({ ...member, epoch: asIndex(1) }));
    expect(committing({ ...three, members })).toThrow("disjoint quorums");
  });
});

test("a snapshot must have the configuration that was in effect at its index", () => {
  const configurations = new Configurations(three);
  const four = after(three, [{ ...addition, isJoining: false }], 5);
  configurations.committed({ index: asIndex(5), configuration: four });
  expect(() => configurations.checkSnapshot({ index: asIndex(4), configuration: four })).toThrow();
  configurations.checkSnapshot({ index: asIndex(4), configuration: three });
  configurations.checkSnapshot({ index: asIndex(6), configuration: four });
});

test("a machine counts as removed once its name is removed or reused", () => {
  const configurations = new Configurations(three);
  expect(configurations.hasLeft({ id: n4, epoch: asIndex(0) })).toBe(false);
  const four = after(three, [{ ...addition, isJoining: false }], 5);
  configurations.committed({ index: asIndex(5), configuration: four });
  expect(configurations.hasLeft({ id: n4, epoch: asIndex(5) })).toBe(false);
  expect(configurations.hasLeft({ id: n4, epoch: asIndex(3) })).toBe(true);
  expect(configurations.hasLeft({ id: n1, epoch: asIndex(0) })).toBe(false);
});

test("a joint quorum needs both majorities, and identifies voters by machine", () => {
  const joint = configurationOf({ voters: [n1, n4], outgoing: [n1, n2, n3] });
  const has = (...who: readonly string[]) => isQuorum(joint, (each) => who.includes(each));
  expect(has("n1", "n4")).toBe(false);
  expect(has("n1", "n2")).toBe(false);
  expect(has("n1", "n2", "n4")).toBe(true);
  expect(has("n1", "n2", "n4@7")).toBe(false);
});

test("a joining learner that lost data counts as a future voter in the quorum check", () => {
  const joining = after(configurationOf({ voters: [n1] }), [addition], 5);
  expect(hasIntactQuorum(joining, () => false)).toBe(true);
  expect(hasIntactQuorum(joining, (id) => id === n4)).toBe(false);
  expect(hasIntactQuorum(after(three, [addition], 5), (id) => id === n4)).toBe(true);
});
