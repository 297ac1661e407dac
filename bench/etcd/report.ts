/** Formats the results of `make bench-etcd` as the tables of docs/BENCHMARKS.md. */
import type { Figure, Figures, Scenario } from "./scenarios.ts";

/** The medians of a scenario. */
export interface Result {
  readonly scenario: Scenario;
  readonly quorate: Figures;
  readonly etcd: Figures;
}

/** The figures of the second table. The label follows the scenario's name. */
const FORMATS = {
  p50: { label: ", median", unit: "ms" },
  p99: { label: ", p99", unit: "ms" },
  time: { label: "", unit: "ms" },
  memory: { label: "", unit: "MiB" },
  written: { label: ", written by a node", unit: "MiB" },
  idle: { label: "", unit: "%" },
} as const;

const text = (value = Number.NaN) => value.toLocaleString("en", { maximumSignificantDigits: 3 });
const row = (...cells: readonly string[]) => `|${cells.join("|")}|`;
const figuresOf = ({ scenario }: Result) => Object.keys(scenario.goals) as Figure[];

function ratioOf({ quorate, etcd }: Result, figure: Figure): number {
  return (quorate[figure] ?? Number.NaN) / (etcd[figure] ?? Number.NaN);
}

export function tablesOf(results: readonly Result[]): string {
  const rates = [row("Load", "Quorate, per second", "etcd, per second", "Rate", "CPU")];
  const others = [row("Figure", "Quorate", "etcd", "Ratio")];
  for (const result of results) {
    const { scenario, quorate, etcd } = result;
    const ratio = (figure: Figure) => ratioOf(result, figure).toFixed(2);
    for (const figure of figuresOf(result)) {
      if (figure === "cpu") continue;
      const numbers = [text(quorate[figure]), text(etcd[figure])];
      if (figure === "rate")
        rates.push(row(scenario.name, ...numbers, ratio("rate"), ratio("cpu")));
      else {
        const { label, unit } = FORMATS[figure];
        const amounts = numbers.map((number) => `${number} ${unit}`);
        others.push(row(scenario.name + label, ...amounts, ratio(figure)));
      }
    }
  }
  const tables = [
    rates.toSpliced(1, 0, "|---|--:|--:|--:|--:|"),
    others.toSpliced(1, 0, "|---|--:|--:|--:|"),
  ];
  return tables.flatMap((rows) => (rows.length > 2 ? [rows.join("\n")] : [])).join("\n\n");
}

/** One line for each goal that was missed. */
export function missedGoals(results: readonly Result[]): readonly string[] {
  return results.flatMap((result) => {
    return figuresOf(result).flatMap((figure) => {
      const { name, goals } = result.scenario;
      const [ratio, goal] = [ratioOf(result, figure), goals[figure] ?? null];
      if (goal === null || (figure === "rate" ? ratio >= goal : ratio <= goal)) return [];
      return [`missed: ${name}: ${figure} is ${ratio.toFixed(2)} times etcd's, goal ${goal}`];
    });
  });
}
