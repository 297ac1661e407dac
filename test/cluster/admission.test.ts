/** Which peers a node admits during membership changes. */
import { expect, test } from "vitest";
import { admission } from "../../src/cluster/admission.ts";
import { configurationOf } from "../../src/raft/membership.ts";
import { asIndex, type Configuration, type NodeId } from "../../src/raft/types.ts";

const NEW_URL = "http://here.test:5001";

const ANSWERS: Readonly<Record<string, "no" | "older">> = { wrong: "no", copied: "older" };
const LATELY_HEARD = 7;

interface Known {
  readonly voters: readonly string[];
  readonly learners?: readonly string[];
}

function membersOf({ voters, learners = [] }: Known, since: Record<string, number>): Configuration {
  const plain = configurationOf({
    voters: voters as readonly NodeId[],
    learners: learners as readonly NodeId[],
  });
  const members = plain.members.map((member) => {
    const at = asIndex(since[member.id] ?? 0);
    return { ...member, epoch: at, incarnation: at > 0 ? `${member.id}-${at}` : "" };
  });
  return { ...plain, members };
}

/** A node with this membership state, and functions that return its verdict on a sender. */
function node(about: {
  readonly committed: Known;
  readonly at: number;
  readonly inForce?: Known;
  readonly since?: Record<string, number>;
  readonly isWrong?: boolean;
}) {
  const { committed, at, inForce = committed, since = {} } = about;
  const met = new Map<string, string>();
  const heard: string[] = [];
  const asked = admission({
    node: {
      currentMembers: () => {
        const index = asIndex(at);
        return { configuration: membersOf(inForce, since), index, isCommitted: true };
      },
      committedMembers: () => {
        return { index: asIndex(at), configuration: membersOf(committed, since) };
      },
    },
    book: { admit: (_from, { incarnation }) => ANSWERS[incarnation] ?? "yes" },
    isProven: ({ incarnation }) => incarnation !== "made-up",
    meet: ({ from, peerUrl }) => met.set(from, peerUrl),
    note: ({ from }) => heard.push(from),
    isInUse: ({ epoch }) => epoch === LATELY_HEARD,
    isOwnStateWrong: () => about.isWrong ?? false,
  });
  const says = (from: string, more: { incarnation: string; since: number | null; epoch: number }) =>
    asked.admit({ from: from as NodeId, ...more, start: 0, peerUrl: NEW_URL });
  /** A sender with the identity that it had when it was added. */
  const speaks = (from: string, epoch: number, incarnation = `${from}-${epoch}`) =>
    says(from, { incarnation, since: epoch, epoch });
  const doubts = (from: string, epoch: number) =>
    says(from, { incarnation: "lost", since: null, epoch });
  return { says, speaks, doubts, met, heard };
}

const three = { voters: ["n1", "n2", "n3"] };

test("admits a member, and records its advertised address", () => {
  const { speaks, met, heard } = node({ committed: three, at: 9 });
  expect(speaks("n2", 0)).toBe("yes");
  expect([...met]).toEqual([["n2", NEW_URL]]);
  expect(heard).toEqual(["n2"]);
});

test("rejects a removed member, and does not record its address", () => {
  const { speaks, met, heard } = node({ committed: three, at: 9 });
  expect(speaks("n4", 5)).toBe("removed");
  expect([met.size, heard.length]).toEqual([0, 0]);
});

test("admits a node that was added after the known configuration", () => {
  expect(node({ committed: three, at: 9 }).speaks("n4", 10)).toBe("yes");
});

test("rejects an earlier member with a reused name, and admits the current one", () => {
  const { speaks } = node({ committed: { ...three, learners: ["n4"] }, at: 9, since: { n4: 9 } });
  expect(speaks("n4", 4)).toBe("removed");
  expect(speaks("n4", 9)).toBe("yes");
  expect(speaks("n4", 9, "another")).toBe("no");
});

test("M4: admits a leader that removes itself until the removal is committed", () => {
  const left = { voters: ["n1", "n2"] };
  expect(node({ committed: three, inForce: left, at: 9 }).speaks("n3", 0)).toBe("yes");
  expect(node({ committed: left, at: 10 }).speaks("n3", 0)).toBe("removed");
});

test("admits a recovering sender only if it is a member", () => {
  const { doubts, met } = node({ committed: three, at: 9 });
  expect(doubts("n2", 0)).toBe("yes");
  expect(doubts("n4", 5)).toBe("removed");
  expect([...met.keys()]).toEqual(["n2"]);
});

test("M8: rejects an earlier member with a reused name, even while it is recovering", () => {
  const at20 = { committed: { ...three, learners: ["n4"] }, at: 20, since: { n4: 20 } };
  const { doubts, says, met } = node(at20);
  expect(doubts("n4", 5)).toBe("removed");
  expect(met.size).toBe(0);
  expect(doubts("n4", 20)).toBe("yes");
  // The member has lost its data and recovered since it was added.
  expect(says("n4", { incarnation: "later", since: 31, epoch: 20 })).toBe("yes");
});

test("M8: admits a member whose epoch is newer than the log after a forced recovery", () => {
  const rescued = { incarnation: "rescued", since: 12, epoch: 12 };
  for (const since of [0, 2]) {
    const { says } = node({ committed: { voters: ["n1", "n3"] }, at: 4, since: { n3: since } });
    expect(says("n3", rescued)).toBe("yes");
  }
});

test("never admits or records a sender with an unverified incarnation", () => {
  const { says, met, heard } = node({ committed: three, at: 9 });
  for (const since of [null, 0, 2 ** 50]) {
    expect(says("n2", { incarnation: "made-up", since, epoch: 0 })).toBe("later");
    expect(says("n9", { incarnation: "made-up", since, epoch: 2 ** 50 })).toBe("later");
  }
  expect([met.size, heard.length]).toEqual([0, 0]);
});

test("rejects a member's name with a different data directory", () => {
  const { speaks, met, heard } = node({ committed: three, at: 9 });
  expect(speaks("n2", 0, "wrong")).toBe("no");
  expect([met.size, heard.length]).toEqual([0, 0]);
});

test("rejects a rolled-back copy as in use while the newer copy may be running", () => {
  const { speaks, doubts, heard } = node({ committed: three, at: 9 });
  expect(speaks("n2", LATELY_HEARD, "copied")).toBe("in use");
  expect(speaks("n2", 0, "copied")).toBe("older");
  // By now the node has detected the rollback, and is recovering.
  expect(doubts("n2", LATELY_HEARD)).toBe("in use");
  expect(heard).toEqual([]);
});

test("a node with corrupt state never reports a sender as removed", () => {
  expect(node({ committed: { voters: ["n1"] }, at: 9, isWrong: true }).speaks("n2", 5)).toBe(
    "later",
  );
});
