/** Draws a repeatable sample of the mutants, for a run that is too short for all of them. */
import { createHash } from "node:crypto";
import type { Mutation } from "./mutation.ts";

/** The same seed always gives the same sample, and each mutant is equally likely to be in it. */
export function sampleOf(all: readonly Mutation[], size: number, seed: string): Mutation[] {
  const rankOf = ({ id }: Mutation): string => {
    return createHash("sha256").update(`${seed} ${id}`).digest("hex");
  };
  return all.toSorted((a, b) => rankOf(a).localeCompare(rankOf(b))).slice(0, size);
}
