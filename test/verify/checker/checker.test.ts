/** Tests the checker on single-key histories with known verdicts. */
import { describe, expect, test } from "vitest";
import { Prng } from "../../support/prng.ts";
import { sized } from "../../support/sized.ts";
import { isLinearizable } from "./brute-force.ts";
import { generate } from "./generate.ts";
import type { Operation } from "./history.ts";
import { checkHistory } from "./linearizable.ts";
import { checkWitness } from "./witness.ts";

/** Shorthand for an operation: `op([call, return], "put", { in, out })`. */
function op(
  time: readonly [number, number | null],
  kind: Operation["op"],
  fields: Pick<Operation, "in"> & Partial<Operation>,
): Operation {
  const [call, end] = time;
  const outcome = end === null ? "unknown" : "ok";
  return { client: `c${call}`, key: "k0", op: kind, call, return: end, outcome, ...fields };
}

function put(time: readonly [number, number | null], value: string, version: number): Operation {
  const isKnown = time[1] !== null;
  return op(time, "put", { in: { value }, ...(isKnown && { out: { version } }) });
}

function get(time: readonly [number, number], value: string | null, version: number): Operation {
  return op(time, "get", { in: {}, out: { version, value } });
}

describe("single-key histories", () => {
  test.each([
    ["an empty history", [], "ok"],
    ["a read of a written value", [put([0, 1], "a", 1), get([2, 3], "a", 1)], "ok"],
    [
      "a read of a value that was never written",
      [put([0, 1], "a", 1), get([2, 3], "b", 1)],
      "illegal",
    ],
    ["a read that misses a finished write", [put([0, 1], "a", 1), get([2, 3], null, 0)], "illegal"],
    ["a read that misses a concurrent write", [put([0, 5], "a", 1), get([2, 3], null, 0)], "ok"],
    [
      "a stale read from a deposed leader",
      [put([0, 1], "a", 1), put([2, 3], "b", 2), get([4, 5], "b", 2), get([6, 7], "a", 1)],
      "illegal",
    ],
    [
      "a read of the new value and then of the old value during a write",
      [put([0, 9], "a", 1), get([1, 2], "a", 1), get([3, 4], null, 0)],
      "illegal",
    ],
    [
      "two readers who see two writes in opposite orders",
      [
        put([0, 20], "a", 1),
        put([0, 20], "b", 2),
        get([1, 2], "a", 1),
        get([3, 4], "b", 2),
        get([5, 6], "a", 1),
      ],
      "illegal",
    ],
    [
      "a write of unknown outcome that is read later",
      [put([0, null], "a", 1), get([50, 51], "a", 1)],
      "ok",
    ],
    [
      "a write of unknown outcome that is read and then disappears",
      [put([0, null], "a", 1), get([10, 11], "a", 1), get([20, 21], null, 0)],
      "illegal",
    ],
    [
      "a write of unknown outcome that was never applied",
      [put([0, null], "a", 1), get([9, 10], null, 0)],
      "ok",
    ],
    [
      "two successful creates of one key",
      [
        op([0, 9], "put", { in: { value: "a", ifVersion: 0 }, out: { version: 1 } }),
        op([0, 9], "put", { in: { value: "b", ifVersion: 0 }, out: { version: 1 } }),
      ],
      "illegal",
    ],
    [
      "a failed condition that reports a version that never existed",
      [
        put([0, 1], "a", 1),
        op([2, 3], "put", {
          in: { value: "b", ifVersion: 1 },
          outcome: "refused",
          out: { version: 2 },
        }),
      ],
      "illegal",
    ],
  ] as const)("the checker gives the expected verdict for %s", (_name, operations, verdict) => {
    expect(checkHistory(operations).verdict).toBe(verdict);
    expect(isLinearizable(operations)).toBe(verdict === "ok");
  });
});

describe("the revision-based check", () => {
  const putAt = (time: readonly [number, number], value: string, at: readonly [number, number]) =>
    op(time, "put", { in: { value }, out: { version: at[0], revision: at[1] } });

  test("rejects two writes with the same revision", () => {
    const b = { ...putAt([0, 1], "b", [1, 2]), key: "k1" };
    expect(checkWitness([putAt([0, 1], "a", [1, 2]), b])?.what).toMatch(/both report revision 2/);
  });

  test("rejects keys that are linearizable separately but not together", () => {
    const later = { ...putAt([10, 11], "b", [1, 2]), key: "k1" };
    const history = [putAt([0, 1], "a", [1, 3]), later];
    expect(checkHistory(history).verdict).toBe("ok");
    expect(checkWitness(history)?.what).toBe(
      "the call at revision 3 ended before the call at 2 began",
    );
  });

  test("rejects a version gap unless a write of unknown outcome can fill it", () => {
    const history = [putAt([0, 1], "a", [1, 2]), putAt([2, 3], "b", [3, 4])];
    expect(checkWitness(history)?.what).toMatch(/was at version 1 of revision 2 .* but put with/);
    const unknown = op([2, null], "put", { in: { value: "c" } });
    expect(checkWitness([...history, unknown])).toBeNull();
  });
});

test("accepts a valid history with thousands of operations", () => {
  const shape = {
    operations: sized(4_000, 20_000),
    clients: 10,
    groups: 50,
    keys: 2,
    multiKeyPercent: 20,
    unknownPercent: 3,
  };
  const history = generate(new Prng("wide"), shape);
  expect(checkHistory(history, { ignoreRevisions: true }).verdict).toBe("ok");
});

test("a search that runs out of budget returns unknown, but still checks other keys", () => {
  const unknown = Array.from({ length: 40 }, (_, at) => put([at, null], `v${at}`, 0));
  const hard = [...unknown, get([100, 101], "never", 30)];
  expect(checkHistory(hard, { stepsMax: 200_000 })).toEqual({ verdict: "unknown", keys: ["k0"] });
  const wrong = { ...get([0, 1], "nobody's", 1), key: "k1" };
  expect(checkHistory([...hard, wrong], { stepsMax: 200_000 }).verdict).toBe("illegal");
});

test("keys that are easy to check use only part of the search budget", () => {
  const easy = Array.from({ length: 100 }, (_, at) => ({ ...put([0, 1], "v", 1), key: `k${at}` }));
  expect(checkHistory(easy, { stepsMax: 5_000 }).verdict).toBe("ok");
});
