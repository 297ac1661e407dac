/** Tests of the checker with generated histories, both true and falsified. */
import { describe, expect, test } from "vitest";
import { Prng } from "../prng.ts";
import { isLinearizable } from "./brute-force.ts";
import { generate } from "./generate.ts";
import { checkHistory } from "./linearizable.ts";
import { LIES } from "./mutate.ts";
import { JOINED_LIES } from "./mutate-joined.ts";
import { checkWitness } from "./witness.ts";

const SMALL = {
  operations: 7,
  clients: 3,
  groups: 1,
  keys: 1,
  joinedPercent: 0,
  unknownPercent: 15,
};
export const LARGE = {
  operations: 400,
  clients: 8,
  groups: 2,
  keys: 2,
  joinedPercent: 30,
  unknownPercent: 5,
};
const ALL_LIES = { ...LIES, ...JOINED_LIES };

/** Declares the tests, with `share` of the full number of histories. */
export function testGeneratedHistories(share: number): void {
  test("the search agrees with the definition on small histories, true ones and lies", () => {
    const random = new Prng("small");
    const lies = Object.values(ALL_LIES);
    const count = { ok: 0, illegal: 0 };
    for (let round = 0; round < 20_000 * share; round++) {
      const isJoined = round % 2 === 0;
      const truth = generate(random, isJoined ? { ...SMALL, keys: 2, joinedPercent: 60 } : SMALL);
      const history = random.chance(20) ? truth : (random.pick(lies)(truth, random) ?? truth);
      const expected = isLinearizable(history) ? "ok" : "illegal";
      const { verdict } = checkHistory(history);
      if (verdict !== expected)
        expect({ verdict, history }).toEqual({ verdict: expected, history });
      count[expected]++;
    }
    expect(count.ok).toBeGreaterThan(3_000 * share);
    expect(count.illegal).toBeGreaterThan(2_500 * share);
  });

  test("true histories pass, with and without revisions", () => {
    const random = new Prng("true");
    for (let round = 0; round < 60 * share; round++) {
      const history = generate(random, LARGE);
      expect(checkHistory(history).verdict).toBe("ok");
      expect(checkHistory(history, { ignoreRevisions: true }).verdict).toBe("ok");
      expect(checkWitness(history)).toBeNull();
    }
  });

  describe.each(Object.entries(ALL_LIES))("%s", (name, lie) => {
    test("is found", () => {
      const random = new Prng(name);
      const found = { lies: 0, bySearch: 0, byWitness: 0 };
      for (let round = 0; round < 150 * share; round++) {
        const history = lie(generate(random, { ...LARGE, unknownPercent: 0 }), random);
        if (history === null) continue;
        found.lies++;
        const isFound = checkHistory(history).verdict === "illegal";
        const isWitnessed = checkWitness(history) !== null;
        if (isFound) found.bySearch++;
        if (isWitnessed) found.byWitness++;
        // What the search finds by key, the witness finds as well: it knows more.
        if (isFound && !isWitnessed) throw new Error(`unseen, in round ${round}`);
      }
      expect(found.lies).toBeGreaterThan(40 * share);
      // A lie may happen to be possible: an answer from before, of a key that nobody touched since.
      expect(found.byWitness).toBeGreaterThan(found.lies * 0.9);
      expect(found.bySearch).toBeGreaterThan(found.lies * 0.3);
    });
  });
}
