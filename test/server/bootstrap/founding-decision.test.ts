/** What a founder without data does, for each combination of replies. */
import { expect, test } from "vitest";
import { decideFounding } from "../../../src/server/bootstrap/founding-decision.ts";

const empty = { type: "empty", usesBackups: false };
const unchecked = { type: "empty", usesBackups: true };
const foreign = { type: "foreign" };
const member = (cluster, isCallerNew) => ({ type: "member", cluster, isCallerNew });

/** `all` has an item for each founder: "me", its reply, or null if it does not respond. */
function decide(all, usesBackups = false, more = {}) {
  const founders = all.map((_, at) => `n${at + 1}`);
  const replies = new Map(all.flatMap((reply, at) => (reply?.type ? [[founders[at], reply]] : [])));
  const id = founders[all.indexOf("me")];
  const decision = decideFounding({
    id,
    cluster: "own",
    founders,
    replies,
    hasUncheckedBackups: usesBackups,
    usesBackups: usesBackups || all.includes(unchecked),
    ...more,
  });
  return decision.mayRestore === false ? "check" : (decision.on ?? decision.action);
}

test.each([
  [["me", empty, empty], false, "found"],
  [["me", empty, null], false, "members"],
  [["me", empty, empty, empty, null], false, "found"],
  [["me", foreign, foreign], false, "found"],
  [["me", member("own", false), null], false, "found"],
  [["me", empty, empty], true, "use-backups"],
  [["me", empty, empty, empty, null], true, "members"],
  [["me", empty, foreign], true, "members"],
  [[unchecked, "me", empty], true, "backups"],
  [[empty, "me", unchecked], true, "check"],
  [[empty, empty, "me"], true, "check"],
  [["me", unchecked, empty], false, "backups"],
  [[member("own", true), "me", empty], true, "found"],
  [["me", empty, member("own", false)], true, "rejoin"],
  [[member("restored", true), "me", empty], true, "vote"],
  [[member("restored", true), "me", null], true, "rejoin"],
  [[member("restored", true), "me", member("restored", false)], true, "rejoin"],
  [[member("restored", true), "me", member("own", true)], false, "rejoin"],
])("with %j, and backups in use: %s, the decision is %s", (all, usesBackups, expected) => {
  expect(decide(all, usesBackups)).toBe(expected);
});

test.each([
  [["me", empty, empty, empty, empty], "found"],
  [["me", empty, empty, empty, unchecked], "backups"],
  [["me", empty, empty, empty, null], "members"],
])("after its own check of the backups, with %j, the decision is %s", (all, expected) => {
  expect(decide(all, true, { hasUncheckedBackups: false })).toBe(expected);
});

test.each([
  [["me", empty, empty], "found"],
  [["me", empty, null], "members"],
  [["me", member("own", true), empty], "found"],
  [["me", member("own", false), null], "rejoin"],
  [["me", foreign, foreign], "rejoin"],
])("restarted with the state existing, with %j, the decision is %s", (all, expected) => {
  expect(decide(all, false, { prefersJoining: true })).toBe(expected);
});

test.each([2, 3, 4, 5, 7])("of %i members, empty voters elect only a restored one", (size) => {
  const positions = Array.from({ length: size }, (_, at) => at);
  const votersBeside = (restored) =>
    positions.filter((me) => {
      const replyOf = (at) => (at === restored ? member("restored", true) : empty);
      return (
        me !== restored &&
        decide(positions.map((at) => (at === me ? "me" : replyOf(at)))) === "vote"
      );
    }).length;
  expect(votersBeside(0) + 1).toBeGreaterThan(size / 2);
  for (const restored of positions) expect(votersBeside(restored)).toBeLessThanOrEqual(size / 2);
});
