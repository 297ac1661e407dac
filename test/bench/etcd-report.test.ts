/** The tables of `make bench-etcd`. */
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

test("HTTP loads have their own table, which alone has Consul's columns", () => {
  expect(tablesOf(resultsOf(/^(Put|HTTP: POST), 64/, CONSUL)).split("\n")).toEqual([
    "|Figure|Quorate|etcd|Ratio|Consul|Ratio to Consul|",
    "|---|--:|--:|--:|--:|--:|",
    "|HTTP: POST, 64 clients, per second|1,400|950|1.52 (1.52 to 1.52)|2,000|0.71 (0.71 to 0.71)|",
    "|HTTP: POST, 64 clients, p99|20 ms|10 ms|2.00 (2.00 to 2.00)|8 ms|2.50 (2.50 to 2.50)|",
    "",
    "|Load|Quorate, per second|etcd, per second|Ratio|CPU ratio|",
    "|---|--:|--:|--:|--:|",
    "|Put, 64 clients|1,400|950|1.52 (1.52 to 1.52)|0.50 (0.50 to 0.50)|",
  ]);
});

test("Consul's columns are left out if it was skipped", () => {
  expect(tablesOf(resultsOf(/new connections/)).split("\n")).toEqual([
    "|Figure|Quorate|etcd|Ratio|",
    "|---|--:|--:|--:|",
    "|HTTP: 1,000 new connections, p99|20 ms|10 ms|2.00 (2.00 to 2.00)|",
  ]);
});

test("a ratio is the median of the rounds' ratios, marked if the columns disagree", () => {
  const rounds = (...times: number[]) => times.map((time) => ({ p999: time, longest: time }));
  const [result] = resultsOf(/2,000 puts/);
  const table = tablesOf([{ ...result, quorate: rounds(10, 20, 90), etcd: rounds(20, 10, 30) }]);
  expect(table.split("\n").slice(2)).toEqual([
    "|Million keys: 2,000 puts a second, p99.9|20 ms|20 ms|2.0 (0.5 to 3.0)†|",
    "|Million keys: 2,000 puts a second, longest|20 ms|20 ms|2.0 (0.5 to 3.0)†|",
    "",
    expect.stringMatching(/^† .* different rounds/),
  ]);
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
  expect(table.split("\n").slice(2)).toEqual(
    ["new", "warm"].flatMap((state) => [
      `|Light, ${state} nodes: put|4 ms|2 ms|2.00 (2.00 to 2.00)|`,
      `|Light, ${state} nodes: read|1 ms|2 ms|0.50 (0.50 to 0.50)|`,
      `|Light, ${state} nodes: watch event|6 ms|2 ms|3.00 (3.00 to 3.00)|`,
      `|Light, ${state} nodes: CPU per request|8 ms|2 ms|4.00 (4.00 to 4.00)|`,
    ]),
  );
});
