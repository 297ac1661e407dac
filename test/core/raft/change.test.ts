/** Computing membership changes: validation, and the resulting configurations. */
import { describe, expect, test } from "vitest";
import {
  type ChangeProblem,
  configurationAfter,
  nextConfiguration,
  isChangeApplied,
  leaveJoint,
  type MemberChange,
} from "../../../src/core/raft/change.ts";
import { configurationOf, memberOf, MEMBERS_MAX } from "../../../src/core/raft/membership.ts";
import { asIndex, type Configuration, type NodeId } from "../../../src/core/raft/types.ts";
import { parseChange, parseConfiguration, showConfiguration } from "./notation.ts";

const AT = asIndex(7);

function added(id: string, more: Partial<Extract<MemberChange, { type: "add" }>> = {}) {
  const change = {
    type: "add",
    id: id as NodeId,
    peerUrl: `http://${id}`,
    incarnation: "",
  } as const;
  return { ...change, isJoining: false, ...more };
}

/** `{n1,n2+n3}`, each at its own URL. */
function cluster(text: string): Configuration {
  const config = parseConfiguration(text);
  const members = config.members.map((member) => ({ ...member, peerUrl: `http://${member.id}` }));
  return { ...config, members };
}

function after(config: Configuration, changes: readonly MemberChange[]): Configuration {
  const result = configurationAfter(config, changes, AT);
  if ("problem" in result) throw new Error(`${result.problem} ${result.id}`);
  return result;
}

function problemOf(config: Configuration, changes: readonly MemberChange[]): ChangeProblem | null {
  const result = configurationAfter(config, changes, AT);
  return "problem" in result ? result : null;
}

describe("a membership change is rejected, naming the problem and the member, if", () => {
  const config = cluster("{n1,n2,n3+n4}");
  const move = (id: string, peerUrl: string) =>
    ({ type: "move", id: id as NodeId, peerUrl }) as const;

  test.each<[string, readonly MemberChange[], ChangeProblem["problem"], string | null]>([
    ["a member is added again", [added("n2")], "exists", "n2"],
    ["a learner is added again", [added("n4")], "exists", "n4"],
    [
      "a new member uses an existing peer URL",
      [added("n5", { peerUrl: "http://n1" })],
      "url_taken",
      "n5",
    ],
    [
      "two new members share a peer URL",
      [added("n5"), added("n6", { peerUrl: "http://n5" })],
      "url_taken",
      "n6",
    ],
    ["a member moves to another member's peer URL", [move("n1", "http://n2")], "url_taken", "n1"],
    ["an unknown member moves", [move("n9", "http://n9")], "unknown", "n9"],
    ["an unknown member is promoted", [parseChange("^n9")], "unknown", "n9"],
    ["an unknown member is demoted", [parseChange("_n9")], "unknown", "n9"],
    ["an unknown member is removed", [parseChange("-n9")], "unknown", "n9"],
    ["a voter is promoted", [parseChange("^n1")], "not_learner", "n1"],
    ["a learner is demoted", [parseChange("_n4")], "not_voter", "n4"],
    [
      "a member appears in two changes",
      [parseChange("^n4"), parseChange("-n4")],
      "named_twice",
      "n4",
    ],
    ["all voters are removed", ["-n1", "-n2", "-n3"].map(parseChange), "no_voters", null],
    ["all voters are demoted", ["_n1", "_n2", "_n3"].map(parseChange), "no_voters", null],
    ["the second change is invalid", [parseChange("-n1"), parseChange("-n9")], "unknown", "n9"],
  ])("%s", (_, changes, problem, id) => {
    expect(problemOf(config, changes)).toEqual({ problem, id });
  });

  test("the member limit is exceeded, counting outgoing voters", () => {
    const ids = Array.from({ length: MEMBERS_MAX }, (_, at) => `m${at}` as NodeId);
    const full = configurationOf({ voters: ids.slice(0, 3), learners: ids.slice(3) });
    expect(problemOf(full, [added("n1")])?.problem).toBe("too_many");
    const instead = [{ type: "remove", id: ids[0] as NodeId }, added("n1")] as const;
    expect(problemOf(full, instead)?.problem).toBe("too_many");
    // A removed learner leaves at once, so it does not count.
    const learner = [{ type: "remove", id: ids[9] as NodeId }, added("n1")] as const;
    expect(problemOf(full, learner)).toBeNull();
  });
});

describe("a membership change", () => {
  test.each([
    ["{n1,n2,n3}", ["+n4"], "{n1,n2,n3+n4}"],
    ["{n1,n2,n3+n4}", ["^n4"], "{n1,n2,n3,n4}"],
    ["{n1,n2,n3}", ["_n2"], "{n1,n3+n2}"],
    ["{n1,n2,n3}", ["-n2"], "{n1,n3}"],
    ["{n1+n2}", ["-n2"], "{n1}"],
    ["{n1,n2,n3+n4}", ["^n4", "-n1"], "{n2,n3,n4}"],
    ["{n1,n2+n3}", ["_n1", "^n3", "+n4"], "{n2,n3+n1,n4}"],
    ["{n1,n2}", [], "{n1,n2}"],
  ])("applied to %s, %j yields %s", (from, changes, to) => {
    expect(showConfiguration(after(cluster(from), changes.map(parseChange)))).toBe(to);
  });

  // The equivalent of etcd's `update`: it changes a member's attributes but not its role.
  test("of a peer URL leaves the roles unchanged", () => {
    const config = cluster("{n1,n2+n3}");
    const moved = after(config, [{ type: "move", id: "n2" as NodeId, peerUrl: "http://new" }]);
    expect(memberOf(moved, "n2" as NodeId)?.peerUrl).toBe("http://new");
    expect(showConfiguration(moved)).toBe("{n1,n2+n3}");
    expect(nextConfiguration(config, moved)).toEqual(moved);
  });

  test("can swap the peer URLs of two members", () => {
    const swapped = after(cluster("{n1,n2}"), [
      { type: "move", id: "n1" as NodeId, peerUrl: "http://n2" },
      { type: "move", id: "n2" as NodeId, peerUrl: "http://n1" },
    ]);
    expect(swapped.members.map(({ peerUrl }) => peerUrl)).toEqual(["http://n2", "http://n1"]);
  });

  test("can give a removed member's peer URL to a new member", () => {
    const config = cluster("{n1,n2,n3}");
    const changes = [parseChange("-n3"), added("n4", { peerUrl: "http://n3" })];
    expect(showConfiguration(after(config, changes))).toBe("{n1,n2+n4}");
  });

  test("that promotes a member clears its joining flag", () => {
    const joining = after(cluster("{n1}"), [added("n2", { isJoining: true })]);
    expect(memberOf(joining, "n2" as NodeId)?.isJoining).toBe(true);
    const voting = after(joining, [parseChange("^n2")]);
    expect(memberOf(voting, "n2" as NodeId)?.isJoining).toBe(false);
  });
});

describe("a member that was added before its first start", () => {
  const announced = after(cluster("{n1}"), [added("n2", { isJoining: true })]);
  const claim = added("n2", { incarnation: "x" });

  test("can be taken over by only one joining node, and keeps its joining flag", () => {
    const claimed = configurationAfter(announced, [claim], asIndex(9)) as Configuration;
    expect(memberOf(claimed, "n2" as NodeId)).toEqual({
      id: "n2",
      peerUrl: "http://n2",
      incarnation: "x",
      epoch: 9,
      isJoining: true,
    });
    expect(problemOf(claimed, [added("n2", { incarnation: "y" })])?.problem).toBe("exists");
    expect(problemOf(claimed, [claim])?.problem).toBe("exists");
  });

  test("cannot be joined from another peer URL, or added twice", () => {
    const elsewhere = added("n2", { incarnation: "x", peerUrl: "http://else" });
    expect(problemOf(announced, [elsewhere])?.problem).toBe("exists");
    expect(problemOf(announced, [added("n2")])?.problem).toBe("exists");
  });

  test("cannot be joined if it is a voter or an initial member", () => {
    const voting = after(announced, [parseChange("^n2")]);
    expect(problemOf(voting, [claim])?.problem).toBe("exists");
    const founder = added("n1", { incarnation: "x" });
    expect(problemOf(cluster("{n2+n1}"), [founder])?.problem).toBe("exists");
  });
});

// Like etcd's joint_idempotency and simple_idempotency: repeating a change is a no-op.
describe("isChangeApplied recognizes whether a change is already in effect", () => {
  const additions = [added("n5", { incarnation: "x" }), added("n6")];
  const config = after(cluster("{n1,n2,n3+n4}"), additions);
  const url = (id: string) => ({ peerUrl: `http://${id}` });

  test.each<[string, MemberChange, boolean]>([
    ["promoting the voter n1", parseChange("^n1"), true],
    ["promoting the learner n4", parseChange("^n4"), false],
    ["promoting an unknown member", parseChange("^n9"), false],
    ["demoting the learner n4", parseChange("_n4"), true],
    ["demoting the voter n1", parseChange("_n1"), false],
    ["removing the learner n4", parseChange("-n4"), false],
    ["removing an unknown member", parseChange("-n9"), false],
    ["adding n5 with the same incarnation", added("n5", { incarnation: "x" }), true],
    ["adding n5 with another incarnation", added("n5", { incarnation: "y" }), false],
    [
      "adding n5 with another peer URL",
      added("n5", { incarnation: "x", peerUrl: "http://else" }),
      false,
    ],
    ["pre-registering n5, which has already joined", added("n5"), false],
    ["pre-registering n6 again", added("n6"), true],
    ["pre-registering n6 with another peer URL", added("n6", { peerUrl: "http://else" }), false],
    ["pre-registering n6 as a future voter", added("n6", { isJoining: true }), false],
    ["adding n6 with an incarnation", added("n6", { incarnation: "y" }), false],
    ["pre-registering the initial member n4", added("n4"), false],
    ["moving n1 to its current peer URL", { type: "move", id: "n1" as NodeId, ...url("n1") }, true],
    ["moving n1 to another peer URL", { type: "move", id: "n1" as NodeId, ...url("n2") }, false],
    ["moving an unknown member", { type: "move", id: "n9" as NodeId, ...url("n9") }, false],
  ])("for %s", (_, change, done) => {
    expect(isChangeApplied(config, change)).toBe(done);
  });

  test("no change counts as applied in a joint configuration", () => {
    const joint = nextConfiguration(config, after(config, [parseChange("^n4")]));
    expect(isChangeApplied(joint, parseChange("^n1"))).toBe(false);
    expect(isChangeApplied(joint, parseChange("^n4"))).toBe(false);
  });
});

describe("the steps of a membership change", () => {
  test.each([
    ["{n1,n2,n3}", ["+n4"], "{n1,n2,n3+n4}"],
    ["{n1,n2,n3+n4}", ["-n4"], "{n1,n2,n3}"],
    ["{n1,n2,n3+n4}", ["^n4"], "{n1,n2,n3,n4|n1,n2,n3}"],
    ["{n1,n2,n3}", ["-n1"], "{n2,n3|n1,n2,n3}"],
    ["{n1,n2,n3}", ["_n1"], "{n2,n3|n1,n2,n3+n1}"],
    ["{n1,n2,n3+n4,n5}", ["^n4", "-n5"], "{n1,n2,n3,n4|n1,n2,n3}"],
  ])("from %s, the changes %j first lead to %s", (from, changes, first) => {
    const config = cluster(from);
    const target = after(config, changes.map(parseChange));
    const step = nextConfiguration(config, target);
    expect(showConfiguration(step)).toBe(first);
    expect(leaveJoint(step)).toEqual(target);
  });

  test("keep a removed voter's record until the change is complete", () => {
    const config = cluster("{n1,n2,n3}");
    const step = nextConfiguration(config, after(config, [parseChange("-n2")]));
    expect(memberOf(step, "n2" as NodeId)).toEqual(memberOf(config, "n2" as NodeId));
    expect(memberOf(leaveJoint(step), "n2" as NodeId)).toBeUndefined();
  });
});
