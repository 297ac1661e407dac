/** Which puts count as renewals of locks. */
import { expect, test } from "vitest";
import { isRenewal } from "../../src/client/locks/lock-renewals.ts";

const LOCK = "locks/job/ann";
const leased = { value: "ann", lease: 7 };
/** A node of an earlier release names no leases in its events. */
const plain = { value: "ann" };

test("a put that keeps the value of a leased lock key is a renewal, also with a new lease", () => {
  expect(isRenewal(LOCK, leased, leased)).toBe(true);
  expect(isRenewal(LOCK, { ...leased, lease: 8 }, leased)).toBe(true);
});

test.each([
  ["another value", LOCK, { ...leased, value: "bob" }, leased],
  ["no previous value", LOCK, leased, null],
  ["no lease afterwards", LOCK, plain, leased],
  ["no lease before", LOCK, leased, plain],
  ["no known lease", LOCK, plain, plain],
  ["a key that is no lock", "session/job/ann", leased, leased],
])("a put with %s is no renewal", (_name, key, written, previous) => {
  expect(isRenewal(key, written, previous)).toBe(false);
});
