/** Runs before each test file. */
import * as fc from "fast-check";
import { expect } from "vitest";

// All property tests have one fixed seed. `PROPERTY_SEED=7 make test` tries other inputs.
fc.configureGlobal({ seed: Number(process.env["PROPERTY_SEED"] ?? 1) });

/** Vitest compares byte arrays key by key, which takes seconds for a megabyte. */
function areEqualBytes(a: unknown, b: unknown): true | undefined {
  if (!(a instanceof Uint8Array && b instanceof Uint8Array)) return undefined;
  return (a.constructor === b.constructor && Buffer.compare(a, b) === 0) || undefined;
}

// Test files share worker processes, and a tester stays registered, so add it only once.
const ADDED = Symbol.for("quorate.areEqualBytes");
if (!(ADDED in globalThis)) expect.addEqualityTesters([areEqualBytes]);
Object.assign(globalThis, { [ADDED]: true });
