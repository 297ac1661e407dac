/**
 * Tests of the invariant checker. Each case corrupts a healthy node in one way, which must be
 * detected: no state may regress, and committed entries and a leader's own log must never change.
 */
import { describe, expect, test } from "vitest";
import { must } from "../../../src/lib/assert.ts";
import { Prng } from "../../support/prng.ts";
import type { Core } from "../../../src/core/raft/core.ts";
import { Recovering } from "../../../src/core/raft/recovering.ts";
import { captureState, checkBasic, checkDelta } from "./invariants.ts";
import { configurationOf } from "../../../src/core/raft/membership.ts";
import { Raft } from "../../../src/core/raft/raft.ts";
import type { Millis } from "../../../src/lib/clock.ts";
import {
  asIndex,
  asTerm,
  type ClusterTime,
  type Configuration,
  type Member,
  type NodeId,
  type SnapshotMeta,
} from "../../../src/core/raft/types.ts";
import { LIMITS, emptySavedState } from "./defaults.ts";
import { parseConfiguration, parseEntries, parseEntry, parseNodes } from "./notation.ts";

const n2 = "n2" as NodeId;

/** A follower in term 3 with five entries, three of them committed and applied, two compacted. */
function follower(): Raft {
  const raft = new Raft(
    {
      id: "n1" as NodeId,
      bootstrap: configurationOf({ voters: parseNodes("n1,n2") }),
      heartbeatMs: 20,
      electionMs: 100,
      ...LIMITS,
      leaseMs: 90,
      applyEntriesMax: 10,
      random: new Prng("invariants"),
    },
    {
      ...emptySavedState,
      hardState: { term: asTerm(3), vote: n2 },
      entries: parseEntries("1@1,2@1,3@2,4@3,5@3:{n1,n2}"),
    },
    0 as Millis,
  );
  raft.core.log.commitTo(asIndex(3));
  raft.drain();
  const saved = { type: "snapshotSaved", meta: metaAt(3, 2), compactTo: asIndex(2) } as const;
  raft.step({ ...saved, isUrgent: false }, 1 as Millis);
  return raft;
}

function metaAt(index: number, term: number): SnapshotMeta {
  const configuration = parseConfiguration("{n1,n2}");
  const time = (index * 1000) as ClusterTime;
  return { index: asIndex(index), term: asTerm(term), time, configuration };
}

/** The same node, leading term 4. */
function leader(): Raft {
  const raft = follower();
  const message = { from: n2, to: raft.core.id };
  let now = 0;
  const next = () => (now += 10) as Millis;
  while (raft.core.role.kind === "follower") raft.step({ type: "tick" }, next());
  const { round } = raft.core;
  const response = {
    ...message,
    term: asTerm(3),
    type: "preVoteResponse",
    round,
    granted: true,
  } as const;
  raft.step({ type: "message", message: response }, next());
  persist(raft, next());
  const voted = { ...message, term: asTerm(4), type: "voteResponse", granted: true } as const;
  raft.step({ type: "message", message: voted }, next());
  persist(raft, next());
  return raft;
}

function persist(raft: Raft, now: Millis): void {
  const write = must(raft.drain().write, "there is no pending write");
  raft.step({ type: "persisted", write: write.number }, now);
}

function leading(core: Core) {
  if (core.role.kind !== "leader") throw new Error("not the leader");
  return core.role;
}

function progressOf(core: Core) {
  return must(leading(core).progress.get(n2), "n2 has no progress record");
}

function later(core: Core, ms: number): Millis {
  return (core.now + ms) as Millis;
}

describe("a healthy node", () => {
  test("passes all checks", () => {
    for (const raft of [follower(), leader()]) {
      checkBasic(raft);
      checkDelta(captureState(raft), raft);
    }
  });
});

describe("the single-state invariant check", () => {
  test.each<[string, (core: Core) => void, string]>([
    ["applied beyond the commit index", ({ log }) => (log.applied = asIndex(4)), "not committed"],
    ["compacted unapplied entries", ({ log }) => (log.applied = asIndex(1)), "not applied"],
    ["committed beyond the last index", ({ log }) => (log.committed = asIndex(6)), "past the end"],
    [
      "has a durable index beyond the last index",
      ({ log }) => (log.durable = asIndex(6)),
      "past the end",
    ],
    [
      "marked an unwritten entry as durable",
      ({ log }) => (log.unwritten = asIndex(5)),
      "marked as durable",
    ],
    [
      "applied an unwritten entry",
      ({ log }) => {
        log.durable = asIndex(2);
        log.unwritten = asIndex(3);
      },
      "unwritten entry was applied",
    ],
    ["has an entry from a future term", (core) => (core.term = asTerm(2)), "future term"],
    ["lost its snapshot", (core) => (core.snapshot = null), "without a snapshot"],
    [
      "has a snapshot older than its log",
      (core) => (core.snapshot = metaAt(1, 1)),
      "no snapshot covers",
    ],
    [
      "has a snapshot beyond the applied index",
      (core) => (core.snapshot = metaAt(5, 3)),
      "ahead of the state",
    ],
    [
      "has a snapshot that conflicts with its log",
      (core) => (core.snapshot = metaAt(3, 1)),
      "disagree",
    ],
    [
      "has a configuration that is not in its log",
      (core) => core.configurations.append(asIndex(9), parseConfiguration("{n9}")),
      "past the log's end",
    ],
    [
      "does not use its newest configuration",
      (core) => {
        core.configurations.truncateFrom(asIndex(5));
        change(core);
      },
      "not in use",
    ],
    ["follows itself", (core) => (core.role = { kind: "follower", leader: core.id }), "itself"],
    ["has pending reads", ({ reads }) => reads.add(1, false), "pending reads"],
    [
      "counts a non-member's vote",
      (core) => (core.role = { kind: "candidate", votes: new Map([["n9" as NodeId, true]]) }),
      "non-voter n9",
    ],
    [
      "campaigns without voting for itself",
      (core) => (core.role = { kind: "candidate", votes: new Map() }),
      "its own vote",
    ],
  ])("detects a follower that %s", (_, damage, message) => {
    const raft = follower();
    damage(raft.core);
    expect(() => checkBasic(raft)).toThrow(message);
  });

  /** Installs a configuration that differs from the one in the last entry, {n1,n2}. */
  function change(core: Core): void {
    core.configurations.append(asIndex(5), parseConfiguration("{n1}"));
  }

  test.each<[string, (core: Core) => void, string]>([
    ["did not vote for itself", (core) => (core.vote = n2), "its own vote"],
    ["has no entry of its term", ({ log }) => log.truncateFrom(asIndex(6)), "entry of its own"],
    [
      "has ackedIndex above matchIndex",
      (core) => (progressOf(core).ackedIndex = asIndex(9)),
      "exceeds matchIndex",
    ],
    [
      "counts a recovering follower",
      (core) => {
        const progress = progressOf(core);
        progress.noteAck(asIndex(2));
        progress.recoveringAs = "x";
      },
      "recovering follower counts",
    ],
    [
      "would resend matched entries",
      (core) => (progressOf(core).nextIndex = asIndex(0)),
      "not above matchIndex",
    ],
    [
      "has nextIndex beyond its log",
      (core) => (progressOf(core).nextIndex = asIndex(9)),
      "beyond the log",
    ],
    [
      "counts a read round that it never sent",
      (core) => (progressOf(core).readAcked = 9),
      "unsent read round",
    ],
    [
      "sent an uncommitted index as committed",
      (core) => (progressOf(core).commitSent = asIndex(6)),
      "not committed",
    ],
    [
      "has appends in flight during a snapshot",
      (core) => (progressOf(core).mode = "snapshot"),
      "snapshot",
    ],
    [
      "replicates to a non-member",
      (core) => core.role.kind === "leader" && core.role.progress.set(n9, progressOf(core)),
      "differ from the members",
    ],
    ["leads a term that is not durable", (core) => (core.term = asTerm(5)), "not on disk"],
    [
      "has a lease longer than leaseMs",
      (core) => (leading(core).leaseUntil = later(core, 91)),
      "longer than leaseMs",
    ],
    [
      "holds a lease after starting a transfer",
      (core) => {
        leading(core).leaseUntil = later(core, 1);
        leading(core).mayLease = false;
      },
      "lease after a transfer",
    ],
    [
      "allows leases during a transfer",
      (core) => startTransfer(core, "n2", true),
      "allowed during a transfer",
    ],
    [
      "transfers leadership to a non-member",
      (core) => startTransfer(core, "n9", false),
      "n9, which cannot lead",
    ],
    [
      "transfers leadership to itself",
      (core) => startTransfer(core, "n1", false),
      "n1, which cannot lead",
    ],
  ])("detects a leader that %s", (_, damage, message) => {
    const raft = leader();
    damage(raft.core);
    expect(() => checkBasic(raft)).toThrow(message);
  });
  const n9 = "n9" as NodeId;

  function startTransfer(core: Core, to: string, mayLease: boolean): void {
    const transfer = { target: to as NodeId, until: later(core, 100), askAt: core.now };
    Object.assign(leading(core), { transfer, mayLease });
  }

  test.each<[string, (config: Configuration) => Configuration, string]>([
    ["there are no voters", (config) => ({ ...config, voters: [] }), "no voters"],
    ["a member has no role", (config) => ({ ...config, voters: ["n1" as NodeId] }), "disagree"],
    ["a non-member is an outgoing voter", (config) => ({ ...config, outgoing: [n9] }), "disagree"],
    [
      "a voter is also a learner",
      (config) => ({ ...config, learners: [n2] }),
      "n2 is both voter and learner",
    ],
    [
      "a voter is marked as joining",
      (config) => withAll(config, { isJoining: true }),
      "n1 is joining, but is not a learner",
    ],
    [
      "a member's epoch is a future index",
      (config) => withAll(config, { epoch: asIndex(6) }),
      "n1 has an epoch in the future",
    ],
  ])("detects a configuration in which %s", (_, damage, message) => {
    const raft = follower();
    const { configurations } = raft.core;
    const { current } = configurations;
    // Mark it as committed, so that only the configuration's own consistency is checked.
    configurations.truncateFrom(asIndex(5));
    configurations.append(asIndex(5), damage(current));
    raft.core.log.durable = asIndex(5);
    raft.core.log.committed = asIndex(5);
    expect(() => checkBasic(raft)).toThrow(message);
  });

  function withAll(config: Configuration, more: Partial<Member>): Configuration {
    return { ...config, members: config.members.map((member) => ({ ...member, ...more })) };
  }
});

describe("the state-transition invariant check", () => {
  test("detects a campaign that starts after a committed demotion", () => {
    const raft = follower();
    const { core } = raft;
    core.configurations.truncateFrom(asIndex(5));
    core.configurations.append(asIndex(5), parseConfiguration("{n2+n1}"));
    core.log.committed = asIndex(5);
    const before = captureState(raft);
    core.role = { kind: "precandidate", round: core.round, votes: new Map() };
    expect(() => checkDelta(before, raft)).toThrow("a non-voter starts a campaign");
    const campaigning = captureState(raft);
    checkDelta(campaigning, raft);
    core.round += 1;
    expect(() => checkDelta(campaigning, raft)).toThrow("a non-voter starts a campaign");
  });

  test.each<[string, (core: Core) => void, string]>([
    ["lowers its term", (core) => (core.term = asTerm(2)), "term decreased"],
    ["lowers its commit index", ({ log }) => (log.committed = asIndex(2)), "committed decreased"],
    ["lowers its applied index", ({ log }) => (log.applied = asIndex(2)), "applied decreased"],
    [
      "reverts to an older snapshot",
      (core) => (core.snapshot = metaAt(2, 1)),
      "snapshot decreased",
    ],
    ["resets its campaign round", (core) => (core.round = 0), "round decreased"],
    ["changes its vote", (core) => (core.vote = null), "vote changes"],
    ["leads without an election", (core) => (core.role = leader().core.role), "election"],
    [
      "leads a new term without being a candidate",
      (core) => {
        core.term = asTerm(9);
        core.role = leader().core.role;
      },
      "candidate",
    ],
    [
      "replaces a committed entry",
      ({ log }) => {
        log.committed = asIndex(2);
        log.truncateFrom(asIndex(3));
        log.append(parseEntry("3@3"));
        log.commitTo(asIndex(3));
      },
      "committed entry 3 changes",
    ],
  ])("detects a follower that %s", (_, damage, message) => {
    const raft = follower();
    raft.core.round = 7;
    const before = captureState(raft);
    damage(raft.core);
    expect(() => checkDelta(before, raft)).toThrow(message);
  });

  test.each<[string, (core: Core) => void, string]>([
    [
      "votes",
      (core) => {
        core.term = asTerm(9);
        core.vote = n2;
      },
      "recovering node voted",
    ],
    [
      "ends recovery without a recovery entry",
      (core) => (core.recovering = null),
      "without a recovery entry",
    ],
    [
      "ends recovery before its entry is committed",
      (core) => endRecovery(core, 5),
      "not committed",
    ],
    [
      "ends recovery before its entry is durable",
      (core) => {
        core.log.durable = asIndex(2);
        endRecovery(core, 3);
      },
      "not on disk",
    ],
  ])("detects a recovering node that %s", (_, damage, message) => {
    const raft = follower();
    raft.core.recovering = new Recovering({ id: raft.core.id, incarnation: "x" });
    const before = captureState(raft);
    damage(raft.core);
    expect(() => checkDelta(before, raft)).toThrow(message);
  });

  test("detects a node that ends recovery without recording a vote", () => {
    const raft = follower();
    raft.core.recovering = new Recovering({ id: raft.core.id, incarnation: "x" });
    raft.core.vote = null;
    const before = captureState(raft);
    endRecovery(raft.core, 3);
    expect(() => checkDelta(before, raft)).toThrow("without a vote");
  });

  function endRecovery(core: Core, index: number): void {
    core.recovering = null;
    core.recoveredIndex = asIndex(index);
  }

  test("detects a node that starts recovering without data loss", () => {
    const raft = follower();
    const before = captureState(raft);
    raft.core.recovering = new Recovering({ id: raft.core.id, incarnation: "x" });
    expect(() => checkDelta(before, raft)).toThrow("without data loss");
  });

  test("detects a follower that changes its leader within a term", () => {
    const raft = follower();
    raft.core.role = { kind: "follower", leader: n2 };
    const before = captureState(raft);
    raft.core.role = { kind: "follower", leader: "n3" as NodeId };
    expect(() => checkDelta(before, raft)).toThrow("two leaders");
  });

  describe("for a leader that", () => {
    const settled = parseConfiguration("{n1,n2}");
    const joint = parseConfiguration("{n1,n3|n1,n2}");

    /** A leader that has moved from one configuration to the next, with this commit index. */
    function changed(from: Configuration, to: Configuration, committed: number) {
      const raft = leader();
      const { log, configurations } = raft.core;
      configurations.append(asIndex(6), from);
      const before = captureState(raft);
      configurations.append(asIndex(7), to);
      log.committed = asIndex(committed);
      return { before, raft };
    }

    test.each([
      ["starts a joint change", settled, joint],
      ["completes a joint change", joint, parseConfiguration("{n1,n3}")],
      ["adds a learner", settled, parseConfiguration("{n1,n2+n3}")],
    ])("%s, passes", (_, from, to) => {
      const { before, raft } = changed(from, to, 6);
      checkDelta(before, raft);
    });

    test.each([
      [
        "starts a change before the previous one is committed",
        settled,
        joint,
        5,
        "not committed yet",
      ],
      [
        "adds a voter without a joint configuration",
        settled,
        parseConfiguration("{n1,n2,n3}"),
        6,
        "without a joint",
      ],
      ["omits an outgoing voter", settled, parseConfiguration("{n1,n3|n1}"), 6, "without a joint"],
      ["reverts a joint change", joint, settled, 6, "not followed by its target"],
      [
        "starts a change in a joint configuration",
        joint,
        parseConfiguration("{n1|n1,n3}"),
        6,
        "not followed by its target",
      ],
    ] as const)("%s, fails", (_, from, to, committed, message) => {
      const { before, raft } = changed(from, to, committed);
      expect(() => checkDelta(before, raft)).toThrow(message);
    });

    test("changes members before committing an entry of its term, fails", () => {
      const raft = leader();
      const before = captureState(raft);
      raft.core.configurations.append(asIndex(7), joint);
      raft.core.log.committed = asIndex(5);
      expect(() => checkDelta(before, raft)).toThrow("entry of its own");
    });

    test("re-enables its lease, fails", () => {
      const raft = leader();
      const before = { ...captureState(raft), mayLease: false };
      expect(() => checkDelta(before, raft)).toThrow("lease was re-enabled");
    });
  });

  test("detects a leader that truncates its own log or reuses a read round", () => {
    const raft = leader();
    const before = captureState(raft);
    raft.core.log.truncateFrom(asIndex(6));
    expect(() => checkDelta(before, raft)).toThrow("own entry 6 changes");
    expect(() => checkDelta({ ...before, readSeq: 1 }, leader())).toThrow("was reused");
  });
});
