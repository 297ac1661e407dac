/** The interface of a fuzz target, and assertions that targets share. */
import { isDeepStrictEqual } from "node:util";
import { assert } from "../../../src/lib/assert.ts";
import { MalformedError } from "../../../src/lib/bytes.ts";
import type { Mutator } from "./mutator.ts";

export interface Target {
  readonly name: string;
  /** Generates the next input by mutating a valid one. */
  next(mutator: Mutator): Uint8Array;
  /**
   * Returns true if the input is accepted, and false if it is rejected cleanly. Throws if an
   * invariant is violated.
   */
  run(input: Uint8Array): boolean;
}

/** Returns the result of `decode`, or null on a MalformedError. Other errors propagate. */
export function decoded<T>(decode: () => T): T | null {
  try {
    return decode();
  } catch (error) {
    if (error instanceof MalformedError) return null;
    throw error;
  }
}

/** Every number in a decoded value must be a non-negative safe integer. */
export function assertSafeNumbers(value: unknown): void {
  if (typeof value === "number") {
    assert(Number.isSafeInteger(value) && value >= 0, () => `accepted the number ${value}`);
  }
  assert(typeof value !== "bigint", "accepted a big integer");
  if (typeof value !== "object" || value === null || value instanceof Uint8Array) return;
  for (const part of Object.values(value)) assertSafeNumbers(part);
}

export function assertSame(actual: unknown, expected: unknown, what: string): void {
  assert(isDeepStrictEqual(actual, expected), () => `${what}: the value changed in a round trip`);
}
