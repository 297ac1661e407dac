/** The delay before the next attempt of a call. */
import { expect, test } from "vitest";
import { retryDelayMs } from "../../src/client/transport/attempts.ts";

const delayAfter = (codes: readonly string[]) =>
  retryDelayMs({ failures: codes.map((code) => ({ code })), call: { kind: "write" } });

test.each([
  [["NO_ANSWER"]],
  [["FORWARD_FAILED"]],
  [["NO_ANSWER", "FORWARD_FAILED"]],
  [["UNREACHABLE", "FORWARD_FAILED", "UNREACHABLE", "NO_ANSWER"]],
])("a crash of the leader adds no delay: %j", (codes) => {
  expect(delayAfter(codes)).toBe(0);
});

test.each([
  [["OVERLOADED"]],
  [["NO_ANSWER", "NO_ANSWER"]],
  [["FORWARD_FAILED", "NO_ANSWER", "FORWARD_FAILED"]],
])("other and repeated failures back off: %j", (codes) => {
  expect(delayAfter(codes)).toBeGreaterThan(0);
});
