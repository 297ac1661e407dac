/** A correct history of any length, as a chaos run records it. */
import { Prng } from "../../support/prng.ts";
import { generate } from "./generate.ts";

export function longHistory(operations: number): ReturnType<typeof generate> {
  return generate(new Prng("many"), {
    operations,
    groups: 200,
    unknownPercent: 1,
    clients: 8,
    keys: 2,
    multiKeyPercent: 30,
  });
}
