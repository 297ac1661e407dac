/** Writes the result of a run of `make mutants` as a table. The file is not committed. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Mutation } from "./mutation.ts";
import { killersOf, type MutantRecord } from "./record.ts";

interface Outcome {
  readonly known: MutantRecord;
  readonly survivors: readonly string[];
}

export function writeTable(root: string, bugs: readonly Mutation[], outcome: Outcome): void {
  const rows = bugs.map(({ id, breaks }) => `| ${id} | ${breaks} | ${foundBy(id, outcome)} |`);
  const lines = ["# Planted bugs", "", "| bug | effect | found by |", "|---|---|---|", ...rows, ""];
  writeFileSync(join(root, "test/verify/mutants/MUTANTS.md"), lines.join("\n"));
}

function foundBy(id: string, { known, survivors }: Outcome): string {
  if (survivors.includes(id)) return "**not found**";
  const findings = killersOf(id, known).map((layer) => known[id]?.[layer]);
  const texts = findings.map((finding) => `\`${finding?.file}\`: ${finding?.by}`);
  return texts.join("<br>").replaceAll("|", "\\|");
}
