/** Configurations: their encoding, and which one applies at each index. */
import { describe, expect, test } from "vitest";
import { ByteWriter, MalformedError } from "../../../src/lib/bytes.ts";
import { Prng } from "../../support/prng.ts";
import { ConfigurationHistory } from "../../../src/core/raft/configuration-history.ts";
import {
  configurationOf,
  decodeConfiguration,
  encodeConfiguration,
  isVoter,
  membersOf,
} from "../../../src/core/raft/membership.ts";
import {
  asIndex,
  asTerm,
  type ClusterTime,
  type Configuration,
  isNodeId,
  type NodeId,
} from "../../../src/core/raft/types.ts";
import { parseConfiguration } from "./notation.ts";

const joint = parseConfiguration("{n1,n2,n3|n3,n4+n9}");

/** Encodes members by name and flags: 1 voter, 2 outgoing, 4 learner, 8 joining. */
function raw(...members: readonly [name: string, flags: number][]): Uint8Array {
  return encoded(2, members.length, members);
}

function encoded(
  format: number,
  count: number,
  members: readonly [name: string, flags: number][],
): Uint8Array {
  const out = new ByteWriter();
  out.u8(format);
  out.varint(count);
  for (const [name, flags] of members) {
    out.sizedString(name);
    out.u8(flags);
    out.sizedString("http://somewhere");
    out.sizedString("x");
    out.varint(3);
  }
  return out.finish();
}

describe("the configuration encoding", () => {
  test.each([
    "{n1}",
    "{n1,n2,n3}",
    "{n1,n2|n2,n3}",
    "{n1,n2+n3,n4}",
    "{a.b-c_D|x+y}",
    "{n1|n2+n2}",
  ])("round-trips %s", (text) => {
    const config = parseConfiguration(text);
    expect(decodeConfiguration(encodeConfiguration(config))).toEqual(config);
  });

  test("preserves all member fields", () => {
    const { members } = decodeConfiguration(raw(["n1", 1], ["n2", 12]));
    const known = { peerUrl: "http://somewhere", incarnation: "x", epoch: 3 };
    expect(members).toEqual([
      { id: "n1", ...known, isJoining: false },
      { id: "n2", ...known, isJoining: true },
    ]);
  });

  test.each([
    ["no members", raw(), "without voters"],
    ["only a learner", raw(["n1", 4]), "without voters"],
    ["only an outgoing voter", raw(["n1", 2]), "without voters"],
    ["a duplicate member", raw(["n1", 1], ["n1", 1]), "n1 is not in its place"],
    ["unsorted members", raw(["n2", 1], ["n1", 1]), "n1 is not in its place"],
    ["an invalid name", raw(["n 1", 1]), "not the name of a node"],
    ["an empty name", raw(["", 1]), "not the name of a node"],
    ["a member without a role", raw(["n1", 1], ["n2", 0]), "n2 cannot be a member as 0"],
    ["a voter that is also a learner", raw(["n1", 5]), "n1 cannot be a member as 5"],
    ["an unknown flag", raw(["n1", 17]), "n1 cannot be a member as 17"],
    ["a voter that is marked as joining", raw(["n1", 9]), "n1 has joined already"],
    [
      "an outgoing voter that is marked as joining",
      raw(["n1", 1], ["n2", 10]),
      "n2 has joined already",
    ],
    ["too many members", encoded(2, 256, [["n1", 1]]), "256 members are too many"],
    ["fewer members than its count", encoded(2, 2, [["n1", 1]]), ""],
    [
      "more members than its count",
      encoded(2, 1, [
        ["n1", 1],
        ["n2", 1],
      ]),
      "",
    ],
    ["the obsolete format 1", encoded(1, 1, [["n1", 1]]), "unknown configuration format 1"],
    ["no bytes", new Uint8Array(0), ""],
  ])("rejects a configuration with %s", (_, bytes, message) => {
    expect(() => decodeConfiguration(bytes)).toThrow(MalformedError);
    expect(() => decodeConfiguration(bytes)).toThrow(message);
  });

  test("rejects any truncation", () => {
    const bytes = encodeConfiguration(joint);
    for (let length = 0; length < bytes.length; length++) {
      expect(() => decodeConfiguration(bytes.subarray(0, length))).toThrow(MalformedError);
    }
  });
});

describe("a configuration", () => {
  test("counts new and outgoing voters as voters, but not learners", () => {
    expect(["n1", "n4", "n9", "n5"].map((id) => isVoter(joint, id as NodeId))).toEqual([
      true,
      true,
      false,
      false,
    ]);
    expect(membersOf(joint)).toEqual(["n1", "n2", "n3", "n4", "n9"]);
  });

  test("is sorted at bootstrap, which makes it identical on all nodes", () => {
    expect(configurationOf({ voters: ["n3", "n1", "n2"] as NodeId[] })).toEqual(
      parseConfiguration("{n1,n2,n3}"),
    );
  });

  test.each([
    ["n1", true],
    ["A.b_c-9", true],
    ["x".repeat(128), true],
    ["x".repeat(129), false],
    ["", false],
    ["a b", false],
    ["a/b", false],
    ["ä", false],
    ["a\n", false],
  ])("validates the node id %j (expected valid: %j)", (text, valid) => {
    expect(isNodeId(text)).toBe(valid);
  });
});

describe("the history of configurations", () => {
  const first = parseConfiguration("{n1}");
  const second = parseConfiguration("{n1,n2}");
  const third = parseConfiguration("{n1,n2,n3}");

  function history(): ConfigurationHistory {
    const made = new ConfigurationHistory(asIndex(0), first);
    made.append(asIndex(5), second);
    made.append(asIndex(9), third);
    return made;
  }

  test("returns the configuration at each index", () => {
    const made = history();
    expect([0, 4, 5, 8, 9, 99].map((at) => made.at(asIndex(at)).configuration)).toEqual([
      first,
      first,
      second,
      second,
      third,
      third,
    ]);
    expect(made.current).toBe(third);
  });

  test("reverts to the previous configuration when the log is truncated", () => {
    const made = history();
    made.truncateFrom(asIndex(10));
    expect(made.current).toBe(third);
    made.truncateFrom(asIndex(9));
    expect(made.current).toBe(second);
    made.truncateFrom(asIndex(1));
    expect(made.current).toBe(first);
    expect(() => made.truncateFrom(asIndex(0))).toThrow("first configuration");
  });

  test("compacts only configurations that a log truncation cannot bring back", () => {
    const made = history();
    made.compactTo(asIndex(8));
    expect(made.at(asIndex(8)).configuration).toBe(second);
    expect(() => made.at(asIndex(4))).toThrow("no configuration is known");
    made.truncateFrom(asIndex(9));
    expect(made.current).toBe(second);
  });

  test("is reset by a snapshot", () => {
    const made = history();
    const position = { index: asIndex(20), term: asTerm(2), time: 0 as ClusterTime };
    made.reset({ ...position, configuration: joint });
    expect(made.current).toBe(joint);
    expect(() => made.at(asIndex(19))).toThrow("no configuration is known");
  });

  test("matches a list model under random operations", () => {
    const random = new Prng("history");
    for (let run = 0; run < 200; run++) compareWithList(random);
  });

  function compareWithList(random: Prng): void {
    const made = new ConfigurationHistory(asIndex(0), first);
    let list: { at: number; config: Configuration }[] = [{ at: 0, config: first }];
    let kept = 0;
    for (let step = 0; step < 30; step++) {
      const newest = list.at(-1)?.at ?? 0;
      if (random.chance(60)) {
        const at = newest + random.between(1, 3);
        // A distinct object for each entry, so that returning the wrong one fails.
        const config = { ...second };
        made.append(asIndex(at), config);
        list.push({ at, config });
      } else if (random.chance(50)) {
        const at = random.between(kept + 1, newest + 1);
        made.truncateFrom(asIndex(at));
        list = list.filter((item) => item.at < at);
      } else {
        kept = random.between(kept, newest);
        made.compactTo(asIndex(kept));
      }
      for (let at = kept; at < newest + 3; at++) {
        expect(made.at(asIndex(at)).configuration).toBe(
          list.findLast((item) => item.at <= at)?.config,
        );
      }
    }
  }
});
