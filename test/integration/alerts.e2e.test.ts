/** Evaluates the shipped alerts and the dashboard's queries with promtool. */
import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { parse } from "yaml";
import { temporaryFolder } from "../support/temporary-folder.ts";

const DEPLOY = join(import.meta.dirname, "../../deploy");
const ALERTS = join(DEPLOY, "prometheus/quorate-alerts.yml");
const read = (path: string) => parse(readFileSync(join(DEPLOY, path), "utf8"));

function expectToPass(tests: readonly object[]): void {
  const file = join(temporaryFolder(), "test.yml");
  writeFileSync(file, JSON.stringify({ rule_files: [ALERTS], evaluation_interval: "15s", tests }));
  const { status, stdout, stderr } = spawnSync("promtool", ["test", "rules", file]);
  expect(status, String(stdout) + String(stderr)).toBe(0);
}

describe.skipIf(spawnSync("promtool", ["--version"]).error)("promtool", () => {
  const [healthy, ...others] = read("prometheus/quorate-alerts.test.yml").tests;
  /** The second cluster has the same names of instances and members as the first. */
  const neighbor = healthy.input_series.map(({ series, values }) => ({
    series: series.replace('job="quorate"', 'job="quorate-etcd-staging-kv"'),
    values,
  }));
  const beside = (given) => ({ ...given, input_series: [...given.input_series, ...neighbor] });

  test("a healthy second cluster changes the result of no test of the alerts", () => {
    expectToPass([healthy, ...others].map(beside));
  });

  test("every alert names its cluster", () => {
    const { rules } = read("prometheus/quorate-alerts.yml").groups[0];
    for (const { annotations } of rules) expect(annotations.summary).toContain("$labels.job");
    const expr = 'ALERTS{job!="quorate"}';
    const promql_expr_test = ["10m", "20m"].map((eval_time) => ({ expr, eval_time }));
    expectToPass(
      others.map(({ interval, input_series }) =>
        beside({ interval, input_series, promql_expr_test }),
      ),
    );
  });

  test("the dashboard shows the age of the newest backup only if there is one", () => {
    const { panels } = read("grafana/quorate.json");
    const [target] = panels.find(({ title }) => title === "Newest backup").targets;
    const expr = target.expr.replace("$job", "quorate");
    const metric = "quorate_backup_last_success_timestamp_seconds";
    const input_series = [
      { series: `${metric}{job="quorate",instance="n1"}`, values: "0x4 300x5" },
      { series: `${metric}{job="quorate",instance="n2"}`, values: "0x10" },
    ];
    const promql_expr_test = [
      { expr, eval_time: "3m", exp_samples: [] },
      { expr, eval_time: "7m", exp_samples: [{ labels: "{}", value: 120 }] },
    ];
    expectToPass([{ interval: "1m", input_series, promql_expr_test }]);
  });
});
