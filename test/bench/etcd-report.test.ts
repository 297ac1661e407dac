/** The tables of `make bench-etcd`, as it prints them and as the manual has them. */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { missedGoals, type Result, tablesOf } from "../../bench/etcd/report.ts";
import { type Figures, STAGES } from "../../bench/etcd/scenarios.ts";

const QUORATE = [{ rate: 1_449, p99: 20, cpu: 50 }];
const ETCD = [{ rate: 951, p99: 10, cpu: 100 }];
const CONSUL = [{ rate: 2_049, p99: 8, cpu: 80 }];

function resultsOf(names: RegExp, consul: readonly Figures[] = []): Result[] {
  return STAGES.flatMap((stage) =>
    stage.scenarios
      .filter(({ name }) => names.test(name))
      .map((scenario) => ({ stage, scenario, quorate: QUORATE, etcd: ETCD, consul })),
  );
}

/** Each ratio in the Markdown tables, with the quotient of its two columns. */
function ratiosIn(markdown: string) {
  const divisors = Object.entries({ Ratio: "etcd", "Ratio to Consul": "Consul" });
  return markdown.split("\n\n").flatMap((block) => {
    const [headings = [], , ...rows] = block
      .trim()
      .split("\n")
      .map((line) => line.split("|"));
    const present = divisors.filter(([heading]) => headings.includes(heading));
    return rows.flatMap((cells) => {
      const number = (heading: string) => {
        const cell = cells[headings.findIndex((each) => each.split(",")[0] === heading)] ?? "";
        return Number(cell.replaceAll(/[^\d.]/g, ""));
      };
      return present.map(([heading, server]) => ({
        name: `${cells[1]}: ${heading}`,
        ratio: number(heading),
        quotient: Number((number("Quorate") / number(server)).toPrecision(2)),
      }));
    });
  });
}

test("HTTP loads have their own table, which alone has Consul's columns", () => {
  expect(tablesOf(resultsOf(/^(Put|HTTP: POST), 64/, CONSUL)).split("\n")).toEqual([
    "|Load|Quorate, per second|etcd, per second|Ratio|Rate, by round|CPU, by round|",
    "|---|--:|--:|--:|--:|--:|",
    "|Put, 64 clients|1,400|950|1.5|1.52 (1.52 to 1.52)|0.50 (0.50 to 0.50)|",
    "",
    "|Figure|Quorate|etcd|Ratio|By round|Consul|Ratio to Consul|",
    "|---|--:|--:|--:|--:|--:|--:|",
    "|HTTP: POST, 64 clients, per second|1,400|950|1.5|1.52 (1.52 to 1.52)|2,000|0.70|",
    "|HTTP: POST, 64 clients, p99|20 ms|10 ms|2.0|2.00 (2.00 to 2.00)|8 ms|2.5|",
  ]);
});

test("Consul's columns are left out if it was skipped", () => {
  expect(tablesOf(resultsOf(/new connections/)).split("\n")).toEqual([
    "|Figure|Quorate|etcd|Ratio|By round|",
    "|---|--:|--:|--:|--:|",
    "|HTTP: 1,000 new connections, p99|20 ms|10 ms|2.0|2.00 (2.00 to 2.00)|",
  ]);
});

test("goals compare Quorate with etcd only", () => {
  expect(missedGoals(resultsOf(/POST, 64/, CONSUL))).toEqual([
    "missed: HTTP: POST, 64 clients: p99 is 2.00 times etcd's, goal 1.5",
  ]);
});

test.each([
  ["report", tablesOf(resultsOf(/^HTTP|^Put|beside lists/, CONSUL))],
  ["manual", readFileSync(new URL("../../docs/BENCHMARKS.md", import.meta.url), "utf8")],
])("each ratio in the %s is the quotient of its columns", (_, markdown) => {
  const ratios = ratiosIn(markdown);
  expect(ratios.length).toBeGreaterThan(20);
  expect(ratios.filter(({ ratio, quotient }) => ratio !== quotient)).toEqual([]);
});
