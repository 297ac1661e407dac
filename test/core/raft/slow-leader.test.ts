/** The rules of resignation, one by one. test/net/peer/slow-leader.slow.test.ts uses real links. */
import { describe, expect, test } from "vitest";
import { noteLateWrites } from "../../../src/core/raft/congestion.ts";
import { TestLeader } from "./test-leader.ts";

const STEP_MS = 50;
const MINUTE_MS = 60_000;
/** How long an overload must last. */
const LASTING_MS = 7_500;
/** A leader that commits this much in each step carries about 200 kB in the time of a trial. */
const STEP_BYTES = 1_000;
const TRIAL_BYTES = 200_000;

interface Conditions {
  /** The followers for which the transport has a backlog. */
  readonly backlogs?: readonly string[];
  /** The members whose queues report late writes. */
  readonly late?: readonly string[];
  /** What the leader appends in each step. */
  readonly bytes?: number;
  /** The followers that acknowledge entries. */
  readonly acknowledging?: readonly string[];
}

const FOLLOWERS = ["n2", "n3"];
const OVERLOAD = { backlogs: FOLLOWERS, late: ["n1"], bytes: STEP_BYTES };
const QUIET = {};
const BACKLOG = { bytes: 1_000_000, ms: 1_000 };

/** A leader whose followers always respond to heartbeats. */
class SlowLeader extends TestLeader {
  readonly link: { backlogs: readonly string[] };
  readonly sent = [];

  constructor(followers = FOLLOWERS) {
    const link = { backlogs: [] };
    super(["n1", ...followers].join(), {
      probeBacklog: (id) => (link.backlogs.includes(id) ? BACKLOG : { bytes: 0, ms: 0 }),
      tickMs: STEP_MS,
      logBytesMax: 2 ** 30,
      unappliedEntriesMax: 10_000,
      unappliedBytesMax: 2 ** 30,
    });
    this.link = link;
  }

  get core() {
    return this.raft.core;
  }

  override drain() {
    const ready = super.drain();
    this.sent?.push(...ready.messages);
    return ready;
  }

  /** Returns the leader's resignation and its successor, or null if it still leads after `ms`. */
  run(ms: number, conditions: Conditions) {
    const followers = this.core.otherVoters;
    const { backlogs = [], late = [], bytes = 0, acknowledging = followers } = conditions;
    this.link.backlogs = backlogs;
    this.sent.length = 0;
    for (let passedMs = 0; passedMs < ms; passedMs += STEP_MS) {
      for (const id of followers) this.receive(id, { type: "heartbeatResponse", readSeq: 0 });
      const matchIndex = this.core.log.lastIndex;
      for (const id of acknowledging) this.receive(id, { type: "appended", matchIndex });
      if (bytes > 0) this.raft.propose([new Uint8Array(bytes)], this.now);
      this.tick(STEP_MS);
      for (const id of late) noteLateWrites(this.core, id, this.now);
      const [resigned, asked] = ["resigned", "timeoutNow"].map((wanted) =>
        this.sent.find(({ type }) => type === wanted),
      );
      if (resigned !== undefined) return { ...resigned, successor: asked.to };
    }
    return null;
  }

  /** Makes `tried` the members that have just resigned. */
  follows({ failures = 0, backlogBytes = TRIAL_BYTES, tried = ["n2"] }): this {
    this.core.resignation = { members: tried, failures, backlogBytes, term: 0, at: this.now };
    return this;
  }
}

describe("a leader resigns", () => {
  test("once writes have been late on its congested uplink for long", () => {
    const leader = new SlowLeader();
    expect(leader.run(LASTING_MS, OVERLOAD)).toBeNull();
    expect(leader.run(500, OVERLOAD)).toMatchObject({ members: ["n1"], failures: 0 });
  });

  test.each([
    { where: "one follower, beside a congested uplink", backlogs: FOLLOWERS, late: ["n2"] },
    { where: "both followers, although they have all entries", late: FOLLOWERS },
  ])("if writes are late at $where", (conditions) => {
    expect(new SlowLeader().run(2 * LASTING_MS, conditions)).not.toBeNull();
  });

  test("if writes keep arriving, and wait in its log", () => {
    const conditions = { backlogs: FOLLOWERS, bytes: STEP_BYTES, acknowledging: [] };
    expect(new SlowLeader().run(3 * LASTING_MS, conditions)).not.toBeNull();
  });
});

describe("a leader stays", () => {
  test.each([
    { why: "no write is late", ...OVERLOAD, late: [] },
    { why: "writes are late although the links are free", ...OVERLOAD, backlogs: [] },
    { why: "only one follower's link is slow", ...OVERLOAD, backlogs: ["n2"], late: ["n2"] },
    {
      why: "the followers' disks hold entries back",
      late: FOLLOWERS,
      bytes: 70_000,
      acknowledging: [],
    },
  ])("if $why", (conditions) => {
    const leader = new SlowLeader();
    leader.run(500, { ...conditions, late: [] });
    expect(leader.run(3 * LASTING_MS, conditions)).toBeNull();
  });

  test("if no further writes follow the backlog in its log", () => {
    const leader = new SlowLeader();
    leader.propose();
    expect(leader.run(3 * LASTING_MS, { backlogs: FOLLOWERS, acknowledging: [] })).toBeNull();
  });

  test("through short bursts", () => {
    const leader = new SlowLeader();
    for (let burst = 0; burst < 4; burst++) {
      expect(leader.run(LASTING_MS - 1_000, OVERLOAD)).toBeNull();
      expect(leader.run(5_000, QUIET)).toBeNull();
    }
  });

  test("for as long as one large write needs on a sufficient link", () => {
    const leader = new SlowLeader();
    const blocked = { backlogs: FOLLOWERS, late: ["n1"], acknowledging: [] };
    leader.raft.propose([new Uint8Array(5_000_000)], leader.now);
    expect(leader.run(LASTING_MS + 12_000, blocked)).toBeNull();
    expect(leader.run(3_000, blocked)).not.toBeNull();
  });

  test("after a pause of its process", () => {
    const leader = new SlowLeader();
    leader.run(1_000, OVERLOAD);
    leader.tick(10_000);
    expect(leader.run(1_000, OVERLOAD)).toBeNull();
  });

  test("if it has resigned, and is elected again", () => {
    const leader = new SlowLeader();
    const { core } = leader;
    leader.run(2 * LASTING_MS, OVERLOAD);
    while (core.role.kind === "follower") leader.tick(STEP_MS);
    leader.receive("n2", { type: "preVoteResponse", round: core.round, granted: true });
    leader.receive("n2", { type: "voteResponse", granted: true });
    expect(leader.run(3 * LASTING_MS, OVERLOAD)).toBeNull();
    expect(core.role.kind).toBe("leader");
  });
});

describe("a handover", () => {
  /** Runs until the handover begins, with a backlog that no follower has acknowledged. */
  function handingOver(): SlowLeader {
    const leader = new SlowLeader();
    leader.run(LASTING_MS - 200, OVERLOAD);
    leader.run(500, { ...OVERLOAD, acknowledging: [] });
    return leader;
  }

  test("waits for the successor to catch up, and accepts only renewals meanwhile", () => {
    const leader = handingOver();
    const propose = (isUrgent) => leader.raft.propose([new Uint8Array(1)], leader.now, isUrgent);
    expect(propose(false)).toBe("not_leader");
    expect(propose(true)).toHaveProperty("index");
    expect(leader.run(2 * STEP_MS, QUIET)).not.toBeNull();
    expect(leader.core.log.committed).toBe(leader.core.log.lastIndex);
  });

  test("does not wait long for a backlog", () => {
    const leader = handingOver();
    expect(leader.run(1_500, { acknowledging: [] })).toBeNull();
    expect(leader.run(500, { acknowledging: [] })).not.toBeNull();
  });
});

describe("a handover among five voters", () => {
  const followers = ["n2", "n3", "n4", "n5"];
  const overload = { ...OVERLOAD, backlogs: followers };
  const onlySuccessor = { ...overload, acknowledging: ["n2"] };

  test("waits until a quorum has received the backlog, but not for its acknowledgements", () => {
    const leader = new SlowLeader(followers);
    leader.run(LASTING_MS - 200, overload);
    expect(leader.run(400, onlySuccessor)).toBeNull();
    expect(leader.core.role.transfer).toMatchObject({ target: "n2" });
    const arrived = { backlogs: ["n4", "n5"], acknowledging: ["n2"] };
    expect(leader.run(2 * STEP_MS, arrived)).not.toBeNull();
  });

  test.each([
    { to: "an untried member", tried: [], waitsMs: 2_000 },
    { to: "a faster predecessor", tried: ["n3", "n2"], waitsMs: 5_000 },
  ])("to $to that has caught up does not wait long for the others", ({ tried, waitsMs }) => {
    const leader = new SlowLeader(followers).follows({ backlogBytes: 9 * TRIAL_BYTES, tried });
    leader.run(LASTING_MS - 200, overload);
    expect(leader.run(waitsMs + 500, onlySuccessor)).toMatchObject({ successor: "n2" });
  });
});

describe("after a series has tried every majority", () => {
  test("an equally slow leader stays", () => {
    expect(new SlowLeader().follows({}).run(3 * LASTING_MS, OVERLOAD)).toBeNull();
  });

  test("a much slower leader returns leadership to its predecessor", () => {
    const leader = new SlowLeader().follows({ backlogBytes: 3 * TRIAL_BYTES });
    const returned = { successor: "n2", members: ["n1", "n2"], backlogBytes: 3 * TRIAL_BYTES };
    expect(leader.run(2 * LASTING_MS, OVERLOAD)).toMatchObject(returned);
  });

  test("a predecessor that does not catch up gets no second try", () => {
    const leader = new SlowLeader().follows({ backlogBytes: 3 * TRIAL_BYTES });
    const conditions = { ...OVERLOAD, acknowledging: ["n3"] };
    leader.run(STEP_MS, QUIET);
    expect(leader.run(2 * LASTING_MS, conditions)).toBeNull();
    for (let step = 0; step < 400; step++) {
      leader.run(STEP_MS, conditions);
      expect(leader.core.role.transfer).toBeNull();
    }
  });

  test.each([
    { bytes: STEP_BYTES, resigns: false },
    { bytes: 2 * STEP_BYTES, resigns: true },
  ])(
    "only a leader that has carried more can start a new series ($bytes bytes)",
    ({ bytes, resigns }) => {
      const leader = new SlowLeader().follows({});
      leader.run(25_000, { bytes });
      expect(leader.run(2 * LASTING_MS, OVERLOAD) !== null).toBe(resigns);
    },
  );

  test.each([
    { failures: 0, minutes: 1, next: null },
    { failures: 0, minutes: 2, next: 1 },
    { failures: 1, minutes: 3, next: null },
    { failures: 1, minutes: 4, next: 2 },
    { failures: 1, minutes: 16, next: 0 },
  ])(
    "$minutes minutes after $failures failed series, the next series has $next failures",
    ({ failures, minutes, next }) => {
      const leader = new SlowLeader().follows({ failures });
      leader.run(minutes * MINUTE_MS, { acknowledging: [] });
      expect(leader.run(10_000, OVERLOAD)?.failures ?? null).toBe(next);
    },
  );
});

describe("a follower", () => {
  const resigned = { type: "resigned", term: 2, failures: 0, backlogBytes: 1 };

  test("does not restart the backoff for a repeated resignation", () => {
    const node = new SlowLeader();
    node.receive("n2", { ...resigned, members: ["n2"] });
    const first = node.core.resignation;
    node.tick(STEP_MS);
    node.receive("n2", { ...resigned, members: ["n2"] });
    expect(node.core.resignation).toEqual({ ...first, term: 2 });
  });

  test("of the series campaigns only if leadership is returned to it", () => {
    const node = new SlowLeader();
    node.receive("n2", { ...resigned, members: ["n2", "n1"] });
    for (let passedMs = 0; passedMs < 5_000; passedMs += STEP_MS) node.tick(STEP_MS);
    expect(node.core.role.kind).toBe("follower");
    node.receive("n2", { type: "timeoutNow" });
    expect(node.core.role.kind).toBe("candidate");
  });

  test("that has just resigned ignores a late request for a takeover", () => {
    const node = new SlowLeader();
    node.run(2 * LASTING_MS, OVERLOAD);
    node.receive("n2", { type: "timeoutNow" });
    expect(node.core.role.kind).toBe("follower");
  });
});
