/** No forged message may crash a node: assertions are only for internal bugs. */
import { expect, test } from "vitest";
import { Prng } from "../../support/prng.ts";
import { configurationOf } from "../../../src/core/raft/membership.ts";
import { makeEntry } from "../../../src/core/raft/entry.ts";
import type { MessageBody, Message } from "../../../src/core/raft/message.ts";
import { implausibleReason } from "../../../src/core/raft/plausibility.ts";
import { Raft } from "../../../src/core/raft/raft.ts";
import type { Millis } from "../../../src/lib/clock.ts";
import { asIndex, asTerm, type ClusterTime, type NodeId } from "../../../src/core/raft/types.ts";
import { forgedMessage } from "./forged.ts";
import { LIMITS, emptySavedState } from "./defaults.ts";

const [n1, n2, n3] = ["n1" as NodeId, "n2" as NodeId, "n3" as NodeId] as const;
const ids = [n1, n2, n3];

/** Feeds a node 2,000 random inputs, mostly forged messages. Returns the states it reached. */
function fuzzNode(seed: string): ReadonlySet<string> {
  const random = new Prng(seed);
  const raft = new Raft(
    {
      ...LIMITS,
      id: n1,
      bootstrap: configurationOf({ voters: ids }),
      heartbeatMs: 10,
      electionMs: 50,
      random,
    },
    emptySavedState,
    0 as Millis,
  );
  const seen = new Set<string>();
  let now = 0;
  const waiting: number[] = [];
  const receive = (message: Message) => {
    if (implausibleReason(raft.core, message) === null)
      raft.step({ type: "message", message }, now as Millis);
  };
  // Random messages seldom let the election timer expire, and seldom win an election.
  const start = random.pick(["follower", "follower", "precandidate", "leader"]);
  while (start === "precandidate" && raft.core.role.kind !== start)
    raft.step({ type: "tick" }, (now += 10) as Millis);
  if (start === "leader") {
    receive({ type: "timeoutNow", from: n2, to: n1, term: raft.core.term });
    raft.step({ type: "persisted", write: raft.drain().write.number }, now as Millis);
    receive({ type: "voteResponse", from: n2, to: n1, term: raft.core.term, granted: true });
  }
  for (let i = 0; i < 2_000; i++) {
    const { term, log } = raft.core;
    const from = random.pick([n2, n3]);
    const index = random.pick([log.committed, log.lastIndex]);
    if (random.chance(20)) raft.step({ type: "tick" }, (now += 10) as Millis);
    else receive(forgedMessage(random, { from, to: n1 }, { term, index }));
    if (random.chance(5)) raft.propose([new Uint8Array(2)], now as Millis);
    if (random.chance(5)) raft.read(i);
    const { write } = raft.drain();
    if (write !== null) waiting.push(write.number);
    if (random.chance(60)) {
      for (const number of waiting.splice(0))
        raft.step({ type: "persisted", write: number }, now as Millis);
    }
    if (raft.core.isRolledBack) raft.step({ type: "recover", incarnation: `x${i}` }, now as Millis);
    seen.add(raft.core.recovering === null ? raft.core.role.kind : "recovering");
  }
  return seen;
}

test("a node survives arbitrary messages from members", () => {
  const seen = new Set<string>();
  for (let run = 0; run < 150; run++) for (const state of fuzzNode(`lies ${run}`)) seen.add(state);
  expect([...seen].sort()).toEqual([
    "candidate",
    "follower",
    "leader",
    "precandidate",
    "recovering",
  ]);
});

test("an implausible term, index or time is rejected", () => {
  const options = { bootstrap: configurationOf({ voters: ids }), heartbeatMs: 10, electionMs: 50 };
  const random = new Prng("x");
  const { core } = new Raft(
    { ...LIMITS, ...options, id: n1, random },
    emptySavedState,
    0 as Millis,
  );
  const reasonFor = (term: number, body: MessageBody = { type: "higherTerm" }) =>
    implausibleReason(core, { from: n2, to: n1, term: asTerm(term), ...body });
  const append = (index: number, time: number): MessageBody => {
    const at = { index: asIndex(index + 1), term: asTerm(1), time: time as ClusterTime };
    const entry = makeEntry({ ...at, kind: "noop", data: new Uint8Array() });
    const commit = asIndex(0);
    return {
      type: "append",
      prevIndex: asIndex(index),
      prevTerm: asTerm(1),
      entries: [entry],
      commit,
    };
  };
  expect(reasonFor(2 ** 32)).toBeNull();
  expect(reasonFor(2 ** 32 + 1)).toMatch(/term that is too far/);
  // A node that was offline for years may legitimately receive such numbers.
  expect(reasonFor(1, append(2 ** 36, 2 ** 36))).toBeNull();
  expect(reasonFor(1, append(2 ** 50, 9))).toMatch(/index that is too far/);
  expect(reasonFor(1, append(9, 2 ** 50))).toMatch(/time that is too far/);
  expect(reasonFor(1, { type: "commit", commit: asIndex(2 ** 50) })).toMatch(
    /index that is too far/,
  );
});

test("many small increments cannot bypass the limits on implausible values", () => {
  /** The node's term and time after 100 appends per minute, each ahead of the node by `step`. */
  const reached = (step: { readonly terms: number; readonly ms: number }, minutes: number) => {
    const options = {
      bootstrap: configurationOf({ voters: ids }),
      heartbeatMs: 10,
      electionMs: 50,
    };
    const random = new Prng("x");
    const raft = new Raft({ ...LIMITS, ...options, id: n1, random }, emptySavedState, 0 as Millis);
    const { core } = raft;
    for (let minute = 0; minute < minutes; minute++) {
      const now = (minute * 60_000) as Millis;
      raft.step({ type: "tick" }, now);
      for (let heard = 0; heard < 100; heard++) {
        const { lastIndex, lastTerm, lastTime } = core.log;
        const term = asTerm(Math.max(1, core.term + step.terms));
        const time = (lastTime + step.ms) as ClusterTime;
        const at = { index: asIndex(lastIndex + 1), term, time };
        const entries = [makeEntry({ ...at, kind: "noop", data: new Uint8Array() })];
        const before = { prevIndex: lastIndex, prevTerm: lastTerm, commit: asIndex(0) };
        const message: Message = { type: "append", from: n2, to: n1, term, entries, ...before };
        if (implausibleReason(core, message) === null) raft.step({ type: "message", message }, now);
      }
    }
    return { term: core.term, time: core.log.lastTime };
  };
  expect(reached({ terms: 2 ** 30, ms: 0 }, 1)).toEqual({ term: 2 ** 32, time: 0 });
  expect(reached({ terms: 0, ms: 2 ** 38 }, 1)).toEqual({ term: 1, time: 2 ** 40 });
  // The limit moves every minute, so a node that was offline for long still catches up.
  expect(reached({ terms: 0, ms: 2 ** 38 }, 2)).toEqual({ term: 1, time: 2 ** 41 });
});
