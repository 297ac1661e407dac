/** Tests the checker on generated histories, both valid and mutated. */
import { describe, expect, test } from "vitest";
import { Prng } from "../../support/prng.ts";
import { sized } from "../../support/sized.ts";
import { isLinearizable } from "./brute-force.ts";
import { generate } from "./generate.ts";
import type { AnyOperation } from "./history.ts";
import { checkHistory } from "./linearizable.ts";
import { KEY_MUTATIONS } from "./mutate.ts";
import { MULTI_KEY_MUTATIONS } from "./mutate-multi-key.ts";
import { shrink } from "./shrink.ts";
import { timeline } from "./timeline.ts";
import { checkWitness } from "./witness.ts";

const SMALL = {
  operations: 7,
  clients: 3,
  groups: 1,
  keys: 1,
  multiKeyPercent: 0,
  unknownPercent: 15,
};
const LARGE = {
  operations: 400,
  clients: 8,
  groups: 2,
  keys: 2,
  multiKeyPercent: 30,
  unknownPercent: 5,
};
const ALL_MUTATIONS = { ...KEY_MUTATIONS, ...MULTI_KEY_MUTATIONS };

/** The fraction of the generated histories that this test tier checks. */
const SHARE = sized(0.04, 1);

test("the linearizability search agrees with brute force on small histories", () => {
  const random = new Prng("small");
  const mutations = Object.values(ALL_MUTATIONS);
  const count = { ok: 0, illegal: 0 };
  for (let round = 0; round < 20_000 * SHARE; round++) {
    const isMultiKey = round % 2 === 0;
    const valid = generate(random, isMultiKey ? { ...SMALL, keys: 2, multiKeyPercent: 60 } : SMALL);
    const history = random.chance(20) ? valid : (random.pick(mutations)(valid, random) ?? valid);
    const expected = isLinearizable(history) ? "ok" : "illegal";
    const { verdict } = checkHistory(history);
    if (verdict !== expected) expect({ verdict, history }).toEqual({ verdict: expected, history });
    count[expected]++;
  }
  expect(count.ok).toBeGreaterThan(3_000 * SHARE);
  expect(count.illegal).toBeGreaterThan(2_500 * SHARE);
});

test("valid histories pass, with and without revisions", () => {
  const random = new Prng("true");
  for (let round = 0; round < 60 * SHARE; round++) {
    const history = generate(random, LARGE);
    expect(checkHistory(history).verdict).toBe("ok");
    expect(checkHistory(history, { ignoreRevisions: true }).verdict).toBe("ok");
    expect(checkWitness(history)).toBeNull();
  }
});

describe.each(Object.entries(ALL_MUTATIONS))("injected anomaly (%s)", (name, mutate) => {
  test("is detected by the checker", () => {
    const random = new Prng(name);
    const found = { mutations: 0, bySearch: 0, byWitness: 0 };
    for (let round = 0; round < sized(10, 150); round++) {
      const history = mutate(generate(random, { ...LARGE, unknownPercent: 0 }), random);
      if (history === null) continue;
      found.mutations++;
      const isFound = checkHistory(history).verdict === "illegal";
      const isWitnessed = checkWitness(history) !== null;
      if (isFound) found.bySearch++;
      if (isWitnessed) found.byWitness++;
      // The witness has more information, so it must detect whatever the search detects.
      if (isFound && !isWitnessed) throw new Error(`only the search found it in round ${round}`);
    }
    expect(found.mutations).toBeGreaterThan(sized(2, 40));
    // A mutated history can still be valid, such as an old response for a key that has not changed.
    expect(found.byWitness).toBeGreaterThanOrEqual(found.mutations * 0.9);
    expect(found.bySearch).toBeGreaterThan(found.mutations * 0.3);
  });
});

test("a failing history is shrunk and rendered as an HTML timeline", () => {
  const random = new Prng("page");
  const mutate = KEY_MUTATIONS["a value from nowhere is read"];
  const history = mutate?.(generate(random, LARGE), random) ?? [];
  const fails = (operations: readonly AnyOperation[]) => checkWitness(operations) !== null;
  expect(shrink(history, fails).length).toBeLessThan(4);
  const result = checkHistory(history);
  if (result.verdict !== "illegal") throw new Error("the anomaly was not detected");
  const page = timeline({ ...result.failure, key: "<key>" });
  expect(page).toContain("&lt;key>");
  expect(page).not.toMatch(/https?:/);
  expect(page.match(/class="left"/g)?.length).toBeGreaterThan(0);
});
