/** The simulator with a few fixed seeds, and with the scenarios that failed once. */
import { expect, test } from "vitest";
import { type Scenario, scenarioOf } from "./cluster.ts";
import { EventQueue } from "./events.ts";
import { minimize } from "./minimize.ts";
import { expectRepeatable, testRegressions, testSeeds } from "./seeds.ts";

testSeeds([2, 4]);

test("one seed is one history", async () => {
  await expectRepeatable("1");
});

testRegressions("regressions");

test("an overdue timer does not turn the time back", () => {
  const events = new EventQueue();
  const times = [];
  events.after(10, () => events.after(-3, () => times.push(events.now)));
  while (events.step());
  expect(times).toEqual([10]);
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
