/** Formats the results of `make bench-etcd` as the tables of docs/BENCHMARKS.md. */
import { median } from "../median.ts";
import type { Figure, Figures, Scenario } from "./scenarios.ts";

/** The figures of a scenario in each round. */
export interface Result {
  readonly scenario: Scenario;
  readonly quorate: readonly Figures[];
  readonly etcd: readonly Figures[];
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

/** Rounds differ by a tenth or more, so a third digit would be noise. */
const text = (value: number) => value.toLocaleString("en", { maximumSignificantDigits: 2 });
const row = (...cells: readonly string[]) => `|${cells.join("|")}|`;
const figuresOf = ({ scenario }: Result) => Object.keys(scenario.goals) as Figure[];
const valuesOf = (rounds: readonly Figures[], figure: Figure) =>
  rounds.map((figures) => figures[figure] ?? Number.NaN);

/** Each round has its own ratio, because both servers met the same conditions in it. */
function ratiosOf({ quorate, etcd }: Result, figure: Figure): readonly number[] {
  const theirs = valuesOf(etcd, figure);
  return valuesOf(quorate, figure).map((own, round) => own / (theirs[round] ?? Number.NaN));
}

/** The median and the range. */
function ratioText(result: Result, figure: Figure): string {
  const ratios = ratiosOf(result, figure);
  const [middle, least, most] = [median(ratios), Math.min(...ratios), Math.max(...ratios)];
  // A second decimal is shown only if the rounds agree that closely, or the ratio is small.
  const digits = most - least < 0.1 || middle < 0.3 ? 2 : 1;
  return `${middle.toFixed(digits)} (${least.toFixed(digits)} to ${most.toFixed(digits)})`;
}

export function tablesOf(results: readonly Result[]): string {
  const rates = [
    row(
      "Load",
      "Quorate, per second",
      "etcd, per second",
      "Ratio",
      "Rate, by round",
      "CPU, by round",
    ),
  ];
  const others = [row("Figure", "Quorate", "etcd", "Ratio", "By round")];
  for (const result of results) {
    const { scenario, quorate, etcd } = result;
    const ratio = (figure: Figure) => ratioText(result, figure);
    for (const figure of figuresOf(result)) {
      if (figure === "cpu") continue;
      const printed = (rounds: readonly Figures[]) =>
        Number(median(valuesOf(rounds, figure)).toPrecision(2));
      const numbers = [quorate, etcd].map(printed).map(text);
      const quotient = (printed(quorate) / printed(etcd)).toPrecision(2);
      if (figure === "rate")
        rates.push(row(scenario.name, ...numbers, quotient, ratio("rate"), ratio("cpu")));
      else {
        const { label, unit } = FORMATS[figure];
        const amounts = numbers.map((number) => `${number} ${unit}`);
        others.push(row(scenario.name + label, ...amounts, quotient, ratio(figure)));
      }
    }
  }
  const tables = [
    rates.toSpliced(1, 0, "|---|--:|--:|--:|--:|--:|"),
    others.toSpliced(1, 0, "|---|--:|--:|--:|--:|"),
  ];
  return tables.flatMap((rows) => (rows.length > 2 ? [rows.join("\n")] : [])).join("\n\n");
}

/** One line for each goal that was missed. */
export function missedGoals(results: readonly Result[]): readonly string[] {
  return results.flatMap((result) => {
    return figuresOf(result).flatMap((figure) => {
      const { name, goals } = result.scenario;
      const [ratio, goal] = [median(ratiosOf(result, figure)), goals[figure] ?? null];
      if (goal === null || (figure === "rate" ? ratio >= goal : ratio <= goal)) return [];
      return [`missed: ${name}: ${figure} is ${ratio.toFixed(2)} times etcd's, goal ${goal}`];
    });
  });
}
