/** The outcomes that waiters get: `applied` with their own result, `lost` or `unknown`. */
import { beforeEach, expect, test } from "vitest";
import { type Outcome, Waiters } from "../../../src/core/driver/waiters.ts";
import { asIndex } from "../../../src/core/raft/types.ts";
import { position } from "../storage/fixtures.ts";

let waiters: Waiters<string>;
let outcomes: Record<string, Outcome<string>>;

const record = (name: string) => (outcome: Outcome<string>) => {
  expect(outcomes).not.toHaveProperty(name);
  outcomes[name] = outcome;
};

beforeEach(() => {
  waiters = new Waiters((result) => result.length);
  outcomes = {};
});

test("each proposal gets the result of its own entry", () => {
  waiters.addProposal(position(4, 1), record("four"));
  waiters.addProposal(position(5, 1), record("five"));
  waiters.applied(position(5, 1), "of five");
  waiters.applied(position(4, 1), "of four");
  expect(outcomes).toEqual({
    four: { kind: "applied", result: "of four", index: 4 },
    five: { kind: "applied", result: "of five", index: 5 },
  });
});

test("a proposal whose entry was overwritten is reported lost, not given another result", () => {
  waiters.addProposal(position(4, 1), record("old"));
  waiters.addProposal(position(4, 2), record("new"));
  waiters.addProposal(position(5, 1), record("by an entry that is no command"));
  waiters.applied(position(4, 2), "of new");
  waiters.applied(position(5, 2), null);
  expect(outcomes).toEqual({
    old: { kind: "lost" },
    new: { kind: "applied", result: "of new", index: 4 },
    "by an entry that is no command": { kind: "lost" },
  });
});

test("a proposal registered after its entry was applied still gets the right outcome", () => {
  for (const index of [3, 4, 5]) waiters.applied(position(index, 2), `of ${index}`);
  waiters.resolveApplied(position(4, 2), record("mine"));
  waiters.resolveApplied(position(4, 1), record("replaced"));
  waiters.resolveApplied(position(2, 2), record("too long ago"));
  expect(outcomes).toEqual({
    mine: { kind: "applied", result: "of 4", index: 4 },
    replaced: { kind: "lost" },
    "too long ago": { kind: "unknown" },
  });
});

test("a proposal covered by an installed snapshot has an unknown outcome", () => {
  waiters.addProposal(position(4, 1), record("skipped"));
  waiters.addProposal(position(6, 1), record("still to come"));
  waiters.skipped(asIndex(5));
  expect(outcomes).toEqual({ skipped: { kind: "unknown" } });
  waiters.applied(position(6, 1), "of six");
  expect(outcomes).toHaveProperty("still to come");
});

test("a callback waiting for an index runs only after that index is applied", () => {
  const reached: number[] = [];
  for (const index of [6, 4, 5]) waiters.addIndex(asIndex(index), () => reached.push(index));
  const cancel = waiters.addIndex(asIndex(4), () => reached.push(0));
  cancel();
  waiters.reached(asIndex(3));
  expect(reached).toEqual([]);
  waiters.reached(asIndex(5));
  expect(reached).toEqual([4, 5]);
});

test("recent results are limited in size, but the newest is always kept", () => {
  waiters = new Waiters((result) => result.length, undefined, 3);
  waiters.applied(position(4, 1), "of four");
  waiters.applied(position(5, 1), "of five");
  waiters.resolveApplied(position(4, 1), record("four"));
  waiters.resolveApplied(position(5, 1), record("five"));
  expect(outcomes).toMatchObject({ four: { kind: "unknown" }, five: { kind: "applied" } });
});

test("proposals of an earlier term are lost once an entry of a later term is applied", () => {
  waiters.addProposal(position(9, 1), record("old"));
  waiters.addProposal(position(9, 2), record("new"));
  waiters.applied(position(4, 1), "of four");
  expect(outcomes).toEqual({});
  waiters.applied(position(5, 2), null);
  waiters.addProposal(position(10, 1), record("late"));
  expect(outcomes).toEqual({ old: { kind: "lost" }, late: { kind: "lost" } });
  waiters.applied(position(9, 2), "of new");
  expect(outcomes.new).toMatchObject({ kind: "applied" });
});
