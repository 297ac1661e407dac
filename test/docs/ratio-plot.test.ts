/** The plot of the benchmarks' ratios. */
import { expect, test } from "vitest";
import { tablesOf } from "../../bench/etcd/report.ts";
import { STAGES } from "../../bench/etcd/scenarios.ts";
import { plotOf } from "../../dev/docs/ratio-plot.ts";
import { ratiosIn } from "../../dev/docs/ratios.ts";
import { sectionOf, textOf } from "./manual.ts";

const tableOf = (row: string): string => `|Figure|Ratio|\n|---|--:|\n|${row}|`;

test("the committed plot shows the tables of docs/BENCHMARKS.md", () => {
  const page = textOf("docs/BENCHMARKS.md");
  const ratios = ratiosIn(page);
  const ranges = [...page.matchAll(/\d to [\d.]+\)/g)];
  // Each of these rows also has a ratio to Node.js, which the plot does not show.
  const commandRows = [...page.matchAll(/^\|(Package|Executable): /gm)];
  expect(ratios.length).toBeGreaterThanOrEqual(ranges.length - commandRows.length);
  expect(textOf("docs/images/ratios.svg"), "run: npm run docs").toBe(plotOf(ratios));
});

test("each row of the README's table has the figures of a benchmark", () => {
  const rows = sectionOf(textOf("README.md"), "Performance").match(/\|\d.*/g);
  expect(rows.length).toBeGreaterThan(3);
  for (const figures of rows) expect(textOf("docs/BENCHMARKS.md")).toContain(figures);
});

test("the page has every row that make bench NAME=etcd prints", () => {
  const results = STAGES.flatMap((stage) =>
    stage.scenarios.map((scenario) => {
      const figures = ["cpu", ...Object.keys(scenario.goals)];
      const rounds = [Object.fromEntries(figures.map((figure) => [figure, 1]))];
      return { stage, scenario, quorate: rounds, etcd: rounds, consul: [] };
    }),
  );
  const [published] = textOf("docs/BENCHMARKS.md").split("## Fault drills");
  const namesIn = (tables) => ratiosIn(tables).map(({ name }) => name);
  expect(namesIn(published)).toEqual(namesIn(tablesOf(results)));
});

test("a table of rates gives ratios of rate and CPU time, but none to Consul", () => {
  const table = [
    "|Load|Quorate, per second|Ratio|CPU ratio|Ratio to Consul|",
    "|---|--:|--:|--:|--:|",
    "|Put|9|2.0 (1.5 to 3.0)|0.5|7|",
  ];
  expect(ratiosIn(table.join("\n"))).toEqual([
    { name: "Put", kind: "rate", median: 2, least: 1.5, most: 3 },
    { name: "Put", kind: "cpu", median: 0.5, least: 0.5, most: 0.5 },
  ]);
});

test.each([
  ["GET, per second|2.0 (1.5 to 3.0)", "better", 1],
  ["GET, per second|0.5 (0.4 to 0.6)", "worse", -1],
  ["Restart|2.0 (1.5 to 3.0)", "worse", -1],
  ["Restart|0.00 (0.00 to 0.01)", "better", 1],
  ["Restart|0.9 (0.8 to 1.0)", "unclear", 1],
])("the row %s is drawn as %s", (row, verdict, side) => {
  const dotOf = (cells: string): readonly string[] =>
    /<g class="(\w+)">.*cx="(\d+)"/.exec(plotOf(ratiosIn(tableOf(cells)))) ?? [];
  const [, style, x] = dotOf(row);
  expect(style).toBe(verdict);
  expect(Math.sign(Number(x) - Number(dotOf("Equal|1")[2]))).toBe(side);
});

test.each(["", "fast", "1.2 (1.1-1.7)", "2.0 (1.1 to 1.7)"])(
  "the ratio '%s' is refused",
  (cell) => {
    expect(() => ratiosIn(tableOf(`Put|${cell}`))).toThrow("expected a form like");
  },
);
