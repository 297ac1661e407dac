/** The lag of a member, and its use in the safety check of membership changes. */
import { describe, expect, test } from "vitest";
import { Lag } from "../../../src/core/raft/lag.ts";
import { memberChangeByName } from "../../../src/service/members/member-changes.ts";
import { Prng } from "../../support/prng.ts";
import { ELECTION_MS, TestLeader } from "./test-leader.ts";

test("the lag is never less than the age of the oldest missing entry, and 0 without one", () => {
  const random = new Prng("lag");
  const lag = new Lag();
  const committedAt = [];
  let reached = 0;
  for (let now = 0; now < 100_000; now += random.between(1, 100)) {
    if (random.chance(70)) committedAt.push(now);
    lag.note(committedAt.length, now, reached);
    if (random.chance(5)) reached = Math.min(reached + random.below(40), committedAt.length);
    if (reached === committedAt.length) expect(lag.ms(now, reached)).toBe(0);
    else expect(lag.ms(now, reached)).toBeGreaterThanOrEqual(now - committedAt[reached]);
  }
});

test("a steady lag is measured to within a tenth", () => {
  const lag = new Lag();
  for (let now = 0; now < 60_000; now += 100) {
    lag.note(now, now, now - 5_000);
    expect(lag.ms(now, now - 5_000)).toBeLessThan(5_500);
  }
});

test("a member that is down for a day needs few samples", () => {
  const lag = new Lag();
  for (let now = 1; now < 86_400_000; now += 1_000) lag.note(now, now, 0);
  expect(lag["samples"].length).toBeLessThan(200);
});

describe("beside a member that responds, but acknowledges nothing,", () => {
  function start() {
    const leader = new TestLeader("n1,n2,n3");
    const pass = (ms, responding = ["n2", "n3"]) => {
      for (const end = leader.now + ms; leader.now < end; leader.tick())
        for (const id of responding) leader.receive(id, { type: "heartbeatResponse", readSeq: 0 });
    };
    const commit = (afterMs) => {
      const matchIndex = leader.propose();
      leader.drain();
      pass(afterMs);
      leader.receive("n2", { type: "appended", matchIndex });
      return matchIndex;
    };
    const remove = (id) => leader.raft.change([memberChangeByName("remove", id)], leader.now);
    return { leader, pass, commit, remove };
  }
  const UNSAFE = { refused: "unsafe", ids: ["n3"] };

  test("a healthy member cannot be removed until the other has caught up", () => {
    const { leader, pass, commit, remove } = start();
    const matchIndex = commit(0);
    pass(2 * ELECTION_MS);
    expect(remove("n2")).toEqual(UNSAFE);
    leader.receive("n3", { type: "appended", matchIndex });
    expect(remove("n2")).toHaveProperty("index");
  });

  test("that member can be removed", () => {
    const { pass, commit, remove } = start();
    commit(0);
    pass(2 * ELECTION_MS);
    expect(remove("n3")).toHaveProperty("index");
  });

  test("a member that is down cannot be removed, however long commits have waited for it", () => {
    const { leader, pass, commit, remove } = start();
    commit(0);
    leader.propose();
    pass(10 * ELECTION_MS, ["n3"]);
    expect(remove("n2")).toEqual(UNSAFE);
  });

  test("a removal is accepted while the quorum is about as slow", () => {
    const { pass, commit, remove } = start();
    commit(3 * ELECTION_MS);
    pass(3 * ELECTION_MS);
    expect(remove("n2")).toHaveProperty("index");
  });
});
