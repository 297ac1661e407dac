/** The checks of the application workload, with observations that each break one rule. */
import { expect, test } from "vitest";
import {
  hashOf,
  holderProblem,
  keysModel,
  leaderModel,
  seriesProblems,
  watchProblem,
} from "./application-checks.ts";

const version = (revision) => ({ value: "", mod_revision: revision, create_revision: 2 });
/** Revisions 2 and 3 each put both keys. */
const HISTORY = [2, 3].flatMap((revision) =>
  ["a", "b"].map((key) => {
    const before = revision === 2 ? null : version(2);
    return { kind: "put", key, revision, before, now: version(revision) };
  }),
);

const state = (a, b, minRevision = 0) => ({ digest: hashOf("a", a) + hashOf("b", b), minRevision });
const put = (key, revision) => ({ type: "put", revision, digest: hashOf(key, revision) });
const mark = (type, revision) => ({ type, revision, digest: 0 });
const list = (revision) => [put("a", revision), put("b", revision), mark("synced", revision)];

test.each([
  [/^$/, [state(2, 2, 2), state(3, 3, 9)]],
  [/never had/, [state(3, 2)]],
  [/back in time/, [state(3, 3), state(2, 2)]],
  [/old state as current/, [state(2, 2, 3)]],
])("a series of values gives %s", (problem, samples) => {
  const model = keysModel(() => true);
  expect(seriesProblems([{ name: "s", samples }], model, HISTORY).join()).toMatch(problem);
});

test("an observer must not report a gap within one leadership", () => {
  const samples = [2, 0, 2].map((digest) => ({ digest, minRevision: 0 }));
  expect(seriesProblems([{ name: "s", samples }], leaderModel("a"), HISTORY)).toHaveLength(1);
});

test.each([
  [/^$/, [...list(2), put("a", 3), put("b", 3)]],
  [/^$/, [put("a", 2), mark("reset", 3), ...list(3)]],
  [/wrong keys/, [put("a", 2), put("b", 3), mark("synced", 3)]],
  [/instead of/, [...list(2), put("a", 3), put("a", 3)]],
  [/skipped/, [...list(2), mark("progress", 3)]],
  [/never gave/, [...list(2), put("a", 3)]],
  [/went back/, [...list(3), mark("reset", 2), ...list(2)]],
])("a watch gives %s", (problem, events) => {
  expect(watchProblem(events, HISTORY) ?? "").toMatch(problem);
});

test("a holder must not pass after its successor", () => {
  expect(holderProblem([2, 2, 5])).toBeNull();
  expect(holderProblem([2, 5, 2])).toContain("both passed");
});
