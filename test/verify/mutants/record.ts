/** The stored record of which test in each layer killed each mutant. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { LAYERS, type Layer, type Verdict } from "./layers.ts";
import type { Mutation } from "./mutation.ts";

const finding = z.object({
  /** The test's name, or the simulator's seed and error. Null if the mutant survived. */
  by: z.string().nullable(),
  file: z.string(),
});
const record = z.record(z.string(), z.partialRecord(z.enum(LAYERS), finding));

export type Finding = z.infer<typeof finding>;
/** The results of the layers that ran, by mutant id. */
export type MutantRecord = z.infer<typeof record>;

const RECORD_FILE = "test/verify/mutants/record.json";

export function readRecord(root: string): MutantRecord {
  return record.parse(JSON.parse(readFileSync(join(root, RECORD_FILE), "utf8")));
}

export function writeRecord(root: string, all: readonly Mutation[], known: MutantRecord): void {
  const kept = all.flatMap(({ id }) => (known[id] === undefined ? [] : [[id, known[id]] as const]));
  writeFileSync(join(root, RECORD_FILE), `${JSON.stringify(Object.fromEntries(kept), null, 2)}\n`);
}

export function asFinding(verdict: Exclude<Verdict, { kind: "broken" }>): Finding {
  if (verdict.kind === "survived") return { by: null, file: "" };
  return { by: verdict.by, file: verdict.file };
}

/** The layers that killed the mutant, cheapest first. */
export function killersOf(id: string, known: MutantRecord): readonly Layer[] {
  return LAYERS.filter((layer) => typeof known[id]?.[layer]?.by === "string");
}
