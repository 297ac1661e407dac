/**
 * Election timers with real randomness (invariant I14: a leader is elected soon), and cluster time.
 * The scripts cannot cover either.
 */
import { describe, expect, test } from "vitest";
import { Prng } from "../../support/prng.ts";
import type { RaftOptions } from "../../../src/core/raft/options.ts";
import { configurationOf } from "../../../src/core/raft/membership.ts";
import type { Message, Ready } from "../../../src/core/raft/message.ts";
import { Raft } from "../../../src/core/raft/raft.ts";
import type { SavedState } from "../../../src/core/raft/options.ts";
import type { Millis } from "../../../src/lib/clock.ts";
import { asIndex, asTerm, type NodeId } from "../../../src/core/raft/types.ts";
import { LIMITS, TICK_MS, emptySavedState } from "./defaults.ts";
import { parseEntries, parseNodes } from "./notation.ts";

const ELECTION_MS = 1000;

function options(id: string, nodes: string, seed: string): RaftOptions {
  return {
    id: id as NodeId,
    bootstrap: configurationOf({ voters: parseNodes(nodes) }),
    heartbeatMs: 100,
    electionMs: ELECTION_MS,
    ...LIMITS,
    applyEntriesMax: 3,
    random: new Prng(seed),
  };
}

function at(ms: number): Millis {
  return ms as Millis;
}

/** Drains the node, and completes its write at once. */
function settle(raft: Raft, now: number): Ready {
  const ready = raft.drain();
  if (ready.write !== null) {
    raft.step({ type: "persisted", write: ready.write.number }, at(now));
  }
  return ready;
}

test("a leader lease must be shorter than the election timeout", () => {
  const withLease = (leaseMs: number) => ({ ...options("n1", "n1,n2,n3", "lease"), leaseMs });
  expect(() => new Raft(withLease(ELECTION_MS), emptySavedState, at(0))).toThrow(
    "longer than electionMs",
  );
  expect(new Raft(withLease(ELECTION_MS - 1), emptySavedState, at(0)).core.role.kind).toBe(
    "follower",
  );
});

test("a node whose process stalls repeatedly still starts an election", () => {
  const raft = new Raft(options("n1", "n1,n2,n3", "slow"), emptySavedState, at(0));
  let now = 0;
  while (raft.core.role.kind === "follower" && now < 7 * ELECTION_MS) {
    now += (3 * ELECTION_MS) / 10;
    raft.step({ type: "tick" }, at(now));
    settle(raft, now);
  }
  expect(now).toBeGreaterThan(ELECTION_MS);
  expect(now).toBeLessThan(7 * ELECTION_MS);
});

describe("election timeouts", () => {
  test("are between electionMs and twice that, and are randomized for each election", () => {
    const raft = new Raft(options("n1", "n1,n2,n3", "timeouts"), emptySavedState, at(0));
    const timeouts: number[] = [];
    let before = 0;
    for (let now = TICK_MS; timeouts.length < 300; now += TICK_MS) {
      const { round } = raft.core;
      raft.step({ type: "tick" }, at(now));
      raft.drain();
      if (raft.core.round === round) continue;
      timeouts.push(now - before);
      before = now;
    }
    expect(Math.min(...timeouts)).toBeGreaterThanOrEqual(ELECTION_MS);
    expect(Math.max(...timeouts)).toBeLessThanOrEqual(2 * ELECTION_MS + TICK_MS);
    // The timeouts are spread over the whole range.
    const quarters = new Set(timeouts.map((ms) => Math.floor((ms - ELECTION_MS) / 250)));
    expect(quarters.size).toBeGreaterThanOrEqual(4);
  });

  test.each([0, 5_000])("do not count a pause, if pauses of %i ms are normal", (pauseMs) => {
    const given = { ...options("n1", "n1,n2,n3", "paused"), pauseMs: () => pauseMs };
    const raft = new Raft(given, emptySavedState, at(0));
    const resumedAt = 60_000;
    let now = resumedAt;
    for (; raft.core.role.kind === "follower"; now += TICK_MS) raft.step({ type: "tick" }, at(now));
    const timeoutMs = Math.max(ELECTION_MS, pauseMs);
    expect(now - resumedAt).toBeGreaterThanOrEqual(timeoutMs - given.heartbeatMs);
    expect(now - resumedAt).toBeLessThanOrEqual(timeoutMs + ELECTION_MS + TICK_MS);
  });

  test("differ between nodes", () => {
    const deadlines = ["n1", "n2", "n3"].map((id) => {
      return new Raft(options(id, "n1,n2,n3", id), emptySavedState, at(0)).core.electionTimer
        .deadline;
    });
    expect(new Set(deadlines).size).toBe(3);
  });

  test("let five nodes elect a leader within four timeouts in 99% of runs", () => {
    const times = Array.from({ length: 300 }, (_, seed) => timeToLeader(`start/${seed}`));
    times.sort((a, b) => a - b);
    expect(times[Math.floor(times.length * 0.99)]).toBeLessThanOrEqual(4 * ELECTION_MS);
    expect(times.at(-1)).toBeLessThanOrEqual(8 * ELECTION_MS);
  });

  /** Milliseconds until some node leads, with messages that take 1 to 40 ms. */
  function timeToLeader(seed: string): number {
    const network = new Prng(`${seed}/network`);
    const ids = "n1,n2,n3,n4,n5";
    const rafts = new Map(
      parseNodes(ids).map((id) => [
        id,
        new Raft(options(id, ids, `${seed}/${id}`), emptySavedState, at(0)),
      ]),
    );
    let flight: { readonly message: Message; readonly due: number }[] = [];
    for (let now = 1; now < 20 * ELECTION_MS; now++) {
      const due = flight.filter((one) => one.due <= now);
      flight = flight.filter((one) => one.due > now);
      for (const { message } of due) {
        rafts.get(message.to)?.step({ type: "message", message }, at(now));
      }
      for (const raft of rafts.values()) {
        if (now % TICK_MS === 0) raft.step({ type: "tick" }, at(now));
        const { messages, messagesAfterPersist } = settle(raft, now);
        for (const message of [...messages, ...messagesAfterPersist]) {
          flight.push({ message, due: now + network.between(1, 40) });
        }
        if (raft.core.role.kind === "leader") return now;
      }
    }
    return Number.POSITIVE_INFINITY;
  }
});

describe("cluster time", () => {
  // The time of the last entry is 2000.
  const saved: SavedState = { ...emptySavedState, entries: parseEntries("1@1,2@1") };

  function lead(raft: Raft, from: number): number {
    let now = from;
    while (raft.core.role.kind !== "leader") {
      now += TICK_MS;
      raft.step({ type: "tick" }, at(now));
      settle(raft, now);
    }
    return now;
  }

  test("continues from the last entry at the rate of the leader's clock", () => {
    const raft = new Raft(options("n1", "n1", "time"), saved, at(500_000));
    expect(raft.core.clusterTime()).toBe(2000);
    const since = lead(raft, 500_000);
    raft.propose([new Uint8Array(1)], at(since + 250.7));
    raft.propose([new Uint8Array(1)], at(since + 300));
    const times = [3, 4, 5].map((index) => raft.core.log.entryAt(asIndex(index)).time);
    expect(times).toEqual([2000, 2250, 2300]);
  });

  test("does not advance without a leader", () => {
    const first = new Raft(options("n1", "n1", "time"), saved, at(0));
    const since = lead(first, 0);
    first.propose([new Uint8Array(1)], at(since + 100));
    const entries = first.core.log.batchFrom(asIndex(1), { entries: 10, bytes: 1 << 16 });
    const restarted = new Raft(
      options("n1", "n1", "time"),
      { ...saved, hardState: { term: first.core.term, vote: first.core.vote }, entries },
      at(9_000_000),
    );
    const again = lead(restarted, 9_000_000);
    restarted.step({ type: "tick" }, at(again));
    expect(restarted.core.log.lastTime).toBe(2100);
  });

  test("never decreases, even if the last entry is ahead of the leader's clock", () => {
    const raft = new Raft(options("n1", "n1", "time"), saved, at(0));
    const since = lead(raft, 0);
    raft.propose([new Uint8Array(1)], at(since + 50));
    raft.propose([new Uint8Array(1)], at(since + 20));
    expect(raft.core.log.lastTime).toBe(2050);
  });
});

test("drain() returns committed entries in batches, and reports when more remain", () => {
  const raft = new Raft(
    options("n2", "n1,n2,n3", "portion"),
    { ...emptySavedState, entries: parseEntries("1@1,2@1,3@1,4@1") },
    at(0),
  );
  raft.step(
    {
      type: "message",
      message: {
        from: "n1" as NodeId,
        to: "n2" as NodeId,
        term: asTerm(1),
        type: "append",
        prevIndex: asIndex(4),
        prevTerm: asTerm(1),
        entries: [],
        commit: asIndex(4),
      },
    },
    at(1),
  );
  const first = raft.drain();
  expect([first.committed.length, first.moreCommitted]).toEqual([3, true]);
  const second = raft.drain();
  expect([second.committed.length, second.moreCommitted]).toEqual([1, false]);
});
