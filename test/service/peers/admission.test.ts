/** Which peers a node admits during membership changes. */
import { expect, test } from "vitest";
import { createPeerAdmission } from "../../../src/service/peers/admission.ts";
import { configurationOf } from "../../../src/core/raft/membership.ts";
import { asIndex, type Configuration, type NodeId } from "../../../src/core/raft/types.ts";

const NEW_URL = "http://here.test:5001";

const VERDICTS: Readonly<Record<string, "no" | "older">> = { wrong: "no", copied: "older" };
const RECENTLY_ACTIVE_EPOCH = 7;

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
  readonly current?: Known;
  readonly since?: Record<string, number>;
  readonly isCorrupt?: boolean;
}) {
  const { committed, at, current = committed, since = {} } = about;
  const addresses = new Map<string, string>();
  const accepted: string[] = [];
  const policy = createPeerAdmission({
    node: {
      currentMembers: () => {
        const index = asIndex(at);
        return { configuration: membersOf(current, since), index, isCommitted: true };
      },
      committedMembers: () => {
        return { index: asIndex(at), configuration: membersOf(committed, since) };
      },
    },
    peerRegistry: { admit: (_from, { incarnation }) => VERDICTS[incarnation] ?? "yes" },
    isProven: ({ incarnation }) => incarnation !== "made-up",
    recordAddress: ({ from, peerUrl }) => addresses.set(from, peerUrl),
    recordRequest: ({ from }) => accepted.push(from),
    isInUse: ({ epoch }) => epoch === RECENTLY_ACTIVE_EPOCH,
    isOwnStateCorrupt: () => about.isCorrupt ?? false,
  });
  const admit = (
    from: string,
    more: { incarnation: string; since: number | null; epoch: number },
  ) => policy.admit({ from: from as NodeId, ...more, start: 0, peerUrl: NEW_URL });
  /** A sender with the identity that it had when it was added. */
  const admitMember = (from: string, epoch: number, incarnation = `${from}-${epoch}`) =>
    admit(from, { incarnation, since: epoch, epoch });
  const admitRecovering = (from: string, epoch: number) =>
    admit(from, { incarnation: "lost", since: null, epoch });
  return { admit, admitMember, admitRecovering, addresses, accepted };
}

const three = { voters: ["n1", "n2", "n3"] };

test("admits a member, and records its advertised address", () => {
  const { admitMember, addresses, accepted } = node({ committed: three, at: 9 });
  expect(admitMember("n2", 0)).toBe("yes");
  expect([...addresses]).toEqual([["n2", NEW_URL]]);
  expect(accepted).toEqual(["n2"]);
});

test("rejects a removed member, and does not record its address", () => {
  const { admitMember, addresses, accepted } = node({ committed: three, at: 9 });
  expect(admitMember("n4", 5)).toBe("removed");
  expect([addresses.size, accepted.length]).toEqual([0, 0]);
});

test("admits a node that was added after the latest known configuration", () => {
  expect(node({ committed: three, at: 9 }).admitMember("n4", 10)).toBe("yes");
});

test("rejects a former member whose name was reused, and admits the current member", () => {
  const { admitMember } = node({
    committed: { ...three, learners: ["n4"] },
    at: 9,
    since: { n4: 9 },
  });
  expect(admitMember("n4", 4)).toBe("removed");
  expect(admitMember("n4", 9)).toBe("yes");
  expect(admitMember("n4", 9, "another")).toBe("no");
});

test("admits a self-removing leader until its removal is committed", () => {
  const left = { voters: ["n1", "n2"] };
  expect(node({ committed: three, current: left, at: 9 }).admitMember("n3", 0)).toBe("yes");
  expect(node({ committed: left, at: 10 }).admitMember("n3", 0)).toBe("removed");
});

test("admits a recovering sender only if it is a member", () => {
  const { admitRecovering, addresses } = node({ committed: three, at: 9 });
  expect(admitRecovering("n2", 0)).toBe("yes");
  expect(admitRecovering("n4", 5)).toBe("removed");
  expect([...addresses.keys()]).toEqual(["n2"]);
});

test("rejects a former member whose name was reused, even while it is recovering", () => {
  const at20 = { committed: { ...three, learners: ["n4"] }, at: 20, since: { n4: 20 } };
  const { admitRecovering, admit, addresses } = node(at20);
  expect(admitRecovering("n4", 5)).toBe("removed");
  expect(addresses.size).toBe(0);
  expect(admitRecovering("n4", 20)).toBe("yes");
  // The member has lost its data and recovered since it was added.
  expect(admit("n4", { incarnation: "later", since: 31, epoch: 20 })).toBe("yes");
});

test("after a forced recovery, admits a member that was added beyond the end of the log", () => {
  const rescued = { incarnation: "rescued", since: 12, epoch: 12 };
  for (const since of [0, 2]) {
    const { admit } = node({ committed: { voters: ["n1", "n3"] }, at: 4, since: { n3: since } });
    expect(admit("n3", rescued)).toBe("yes");
  }
});

test("never admits or records a sender with an unverified incarnation", () => {
  const { admit, addresses, accepted } = node({ committed: three, at: 9 });
  for (const since of [null, 0, 2 ** 50]) {
    expect(admit("n2", { incarnation: "made-up", since, epoch: 0 })).toBe("later");
    expect(admit("n9", { incarnation: "made-up", since, epoch: 2 ** 50 })).toBe("later");
  }
  expect([addresses.size, accepted.length]).toEqual([0, 0]);
});

test("rejects a node that uses a member's name with a different data directory", () => {
  const { admitMember, addresses, accepted } = node({ committed: three, at: 9 });
  expect(admitMember("n2", 0, "wrong")).toBe("no");
  expect([addresses.size, accepted.length]).toEqual([0, 0]);
});

test("rejects a stale copy of a data directory while the original may still be running", () => {
  const { admitMember, admitRecovering, accepted } = node({ committed: three, at: 9 });
  expect(admitMember("n2", RECENTLY_ACTIVE_EPOCH, "copied")).toBe("in use");
  expect(admitMember("n2", 0, "copied")).toBe("older");
  // By now the node has detected the rollback, and is recovering.
  expect(admitRecovering("n2", RECENTLY_ACTIVE_EPOCH)).toBe("in use");
  expect(accepted).toEqual([]);
});

test("a node with corrupt state never reports a sender as removed", () => {
  expect(node({ committed: { voters: ["n1"] }, at: 9, isCorrupt: true }).admitMember("n2", 5)).toBe(
    "later",
  );
});
