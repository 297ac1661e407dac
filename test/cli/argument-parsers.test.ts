/** The parsers of command arguments. */
import { expect, test } from "vitest";
import { readLeaseId } from "../../src/cli/arguments/argument-parsers.ts";

test("a lease ID stays a string if it is too large for a number", () => {
  const texts = ["1", "007", "9007199254740991", "9007199254740992", "18446744073709551615"];
  expect(texts.map(readLeaseId)).toEqual([1, 7, 2 ** 53 - 1, ...texts.slice(3)]);
});

test.each(["", "0", "-1", "1.5", "1e3", "x", "18446744073709551616"])(
  "rejects %j as a lease ID",
  (id) => {
    expect(() => readLeaseId(id)).toThrow("Use a whole number from 1.");
  },
);
