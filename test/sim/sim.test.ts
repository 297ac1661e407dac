/** The simulator with a few fixed seeds, and with the scenarios that failed once. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { type Scenario, scenarioOf } from "./cluster.ts";
import { minimize } from "./minimize.ts";
import { runScenario } from "./run.ts";
import { expectRepeatable, testSeeds } from "./seeds.ts";

testSeeds([2, 4]);

test("one seed is one history", async () => {
  await expectRepeatable("1");
});

const folder = join(import.meta.dirname, "regressions");

/** Scenarios that failed once, made simple: each is named for what was wrong. */
test.each(readdirSync(folder))("%s does not fail any more", async (name) => {
  const scenario = JSON.parse(readFileSync(join(folder, name), "utf8")) as Scenario;
  const run = await runScenario(scenario, { trace: false });
  expect(run.kind === "failure" ? run.error : "").toBe("");
});

test("a failing scenario becomes simple", async () => {
  const start = scenarioOf("1");
  const [first, last] = [start.schedule[3], start.schedule.at(-2)];
  const has = ({ schedule }: Scenario) =>
    schedule.some(({ when }) => when === first?.when) &&
    schedule.some(({ when }) => when === last?.when);
  let told = 0;
  const simple = await minimize(start, {
    failureOf: (scenario) => Promise.resolve(has(scenario) ? "it fails" : null),
    runsMax: 1_000,
    onSimpler: () => {
      told += 1;
    },
  });
  expect(start.schedule.length).toBeGreaterThan(10);
  expect(simple.schedule).toEqual([first, last]);
  expect(simple.options).toMatchObject({ clients: 1, keys: 1, lossPercent: 0, clockRates: [1] });
  expect(told).toBeGreaterThan(3);
});
