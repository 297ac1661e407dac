/** Assertions that stay enabled in production, so that a broken invariant cannot corrupt data. */

/**
 * A bug in this program. It stops the node if the core throws it, and otherwise fails one request.
 * See guard.ts.
 */
export class AssertionError extends Error {
  override readonly name = "AssertionError";
}

/**
 * Throws an AssertionError unless `condition` holds. Pass a closure where the message needs
 * building: an eager template costs thirty times as much as the check itself.
 */
export function assert(condition: boolean, message: string | (() => string)): asserts condition {
  if (condition) return;
  throw new AssertionError(typeof message === "string" ? message : message());
}

/** Marks the impossible branch of an exhaustive switch. */
export function unreachable(value: never): never {
  throw new AssertionError(`unreachable: ${JSON.stringify(value)}`);
}

/** Returns `value`, and asserts that it is neither null nor undefined. */
export function must<T>(value: T | null | undefined, message: string): T {
  if (value === null || value === undefined) throw new AssertionError(message);
  return value;
}
