/** The tables of `make bench NAME=etcd` and `make bench NAME=commands`. */
import { expect, test } from "vitest";
import { commandTableOf, missedGoals, type Result, tablesOf } from "../../bench/etcd/report.ts";
import { type Figures, STAGES } from "../../bench/etcd/scenarios.ts";
import { textOf } from "../docs/manual.ts";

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

function rowsOf(table: string): string[] {
  return table.split("--:|\n")[1].split("\n");
}

/** Rounds in which all figures have the same value. */
function roundsOf(values: readonly number[]): Figures[] {
  return values.map((value) => ({ rate: value, p99: value, cpu: value }));
}

function postResults(quorate: number[], etcd: number[], consul: number[] = []): Result[] {
  const [result] = resultsOf(/HTTP: POST, 64/, roundsOf(consul));
  return [{ ...result, quorate: roundsOf(quorate), etcd: roundsOf(etcd) }];
}

test("HTTP loads have their own table, which alone has Consul's columns", () => {
  expect(tablesOf(resultsOf(/^(Put|HTTP: POST), 64/, CONSUL)).split("\n")).toEqual([
    "## HTTP API",
    "",
    "|Figure|Quorate|etcd|Ratio|Consul|Ratio to Consul|",
    "|---|--:|--:|--:|--:|--:|",
    "|HTTP: POST, 64 clients, per second|1,450|951|1.52 (1.52 to 1.52)|2,050|0.71 (0.71 to 0.71)|",
    "|HTTP: POST, 64 clients, p99|20 ms|10 ms|2.00 (2.00 to 2.00)|8 ms|2.50 (2.50 to 2.50)|",
    "",
    "## Throughput",
    "",
    "|Load|Quorate, per second|etcd, per second|Ratio|CPU ratio|",
    "|---|--:|--:|--:|--:|",
    "|Put, 64 clients|1,450|951|1.52 (1.52 to 1.52)|0.50 (0.50 to 0.50)|",
  ]);
});

test("Consul's columns are left out if it was skipped", () => {
  expect(tablesOf(resultsOf(/new connections/)).split("\n")).toEqual([
    "## HTTP API",
    "",
    "|Figure|Quorate|etcd|Ratio|",
    "|---|--:|--:|--:|",
    "|HTTP: 1,000 new connections, p99|20 ms|10 ms|2.00 (2.00 to 2.00)|",
  ]);
});

test("all columns of a row come from the round with the median ratio to etcd", () => {
  expect(rowsOf(tablesOf(postResults([20, 10, 90], [40, 5, 30], [10, 20, 15])))).toEqual([
    "|HTTP: POST, 64 clients, per second|10|5|2.0 (0.5 to 3.0)|20|0.5 (0.5 to 6.0)|",
    "|HTTP: POST, 64 clients, p99|10 ms|5 ms|2.0 (0.5 to 3.0)|20 ms|0.5 (0.5 to 6.0)|",
  ]);
});

test.each([
  [[800, 955, 1_300], "0.95 (0.80 to 1.30)"],
  [[500, 700, 960], "0.70 (0.50 to 0.96)"],
  [[1_040, 1_500, 1_900], "1.50 (1.04 to 1.90)"],
])("the rates %j against 1,000 have two decimals, because one is near 1", (rates, ratio) => {
  const [row] = rowsOf(tablesOf(postResults(rates, [1_000, 1_000, 1_000])));
  expect(row).toContain(`|${ratio}|`);
});

test("of two middle rounds, the table and the goals use the worse one for Quorate", () => {
  const results = postResults([40, 24, 5, 16], [10, 20, 10, 10]);
  expect(rowsOf(tablesOf(results))).toEqual([
    "|HTTP: POST, 64 clients, per second|24|20|1.2 (0.5 to 4.0)|",
    "|HTTP: POST, 64 clients, p99|16 ms|10 ms|1.6 (0.5 to 4.0)|",
  ]);
  expect(missedGoals(results)).toContain(
    "missed: HTTP: POST, 64 clients: p99 is 1.60 times etcd's, goal 1.5",
  );
});

test.each([1, 3, 4, 5])(
  "with %i rounds, a ratio is the quotient of its printed columns",
  (length) => {
    const spread = (seed: number) =>
      Array.from({ length }, (_, at) => 40 ** (2 + Math.sin(seed + at)));
    for (let seed = 0; seed < 50; seed++) {
      for (const row of rowsOf(tablesOf(postResults(spread(seed), spread(7 * seed))))) {
        const cells = row.replaceAll(",", "").split("|").slice(2);
        const [own, theirs, ratio] = cells.map((cell) => cell.split(" ")[0]);
        const [, decimals] = ratio.split(".");
        expect((Number(own) / Number(theirs)).toFixed(decimals.length), row).toBe(ratio);
      }
    }
  },
);

test("each section begins as in docs/BENCHMARKS.md, so that it can be pasted there", () => {
  const beginnings = tablesOf(resultsOf(/./)).match(/## .*?\|Ratio\|/gs);
  expect(beginnings).toHaveLength(3);
  for (const beginning of beginnings) expect(textOf("docs/BENCHMARKS.md")).toContain(beginning);
});

test("goals compare Quorate with etcd only", () => {
  expect(missedGoals(resultsOf(/POST, 64/, CONSUL))).toEqual([
    "missed: HTTP: POST, 64 clients: p99 is 2.00 times etcd's, goal 1.5",
  ]);
});

test("a light load has rows for a put, a read, a watch event and the CPU time", () => {
  const quorate = [{ put: 4, read: 1, event: 6, requestCpu: 8 }];
  const etcd = [{ put: 2, read: 2, event: 2, requestCpu: 2 }];
  const table = tablesOf(resultsOf(/^Light/).map((result) => ({ ...result, quorate, etcd })));
  expect(rowsOf(table)).toEqual(
    ["new", "warm"].flatMap((state) => [
      `|Light, ${state} nodes: put|4 ms|2 ms|2.00 (2.00 to 2.00)|`,
      `|Light, ${state} nodes: read|1 ms|2 ms|0.50 (0.50 to 0.50)|`,
      `|Light, ${state} nodes: watch event|6 ms|2 ms|3.00 (3.00 to 3.00)|`,
      `|Light, ${state} nodes: CPU per request|8 ms|2 ms|4.00 (4.00 to 4.00)|`,
    ]),
  );
});

test("a command has rows for its time and its CPU time, beside etcd and a bare Node.js", () => {
  const roundOf = (time: number, commandCpu: number) => [{ time, commandCpu }];
  const rounds = { quorate: roundOf(90, 120), etcd: roundOf(15, 12), node: roundOf(30, 30) };
  expect(rowsOf(commandTableOf([{ name: "Package: get", ...rounds }]))).toEqual([
    "|Package: get|90 ms|15 ms|6.00 (6.00 to 6.00)|30 ms|3.00 (3.00 to 3.00)|",
    "|Package: get, CPU time|120 ms|12 ms|10.00 (10.00 to 10.00)|30 ms|4.00 (4.00 to 4.00)|",
  ]);
});
