/** Runs the simulator on fixed seeds and on regression scenarios. */
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { sized } from "../../support/sized.ts";
import { WRITES } from "./aged-disk.ts";
import { type Scenario, scenarioOf } from "./cluster.ts";
import { EventQueue } from "./events.ts";
import { minimize } from "./minimize.ts";
import { runScenario, traceHash } from "./run.ts";

const SEEDS = sized(
  [2, 4],
  Array.from({ length: 19 }, (_, at) => 2 + at),
);

test.each(SEEDS)("seed %i: no acknowledged write is lost, no read is stale", async (seed) => {
  const run = await runScenario(scenarioOf(String(seed)), { trace: false });
  if (run.kind === "failure") throw new Error([run.error, ...run.lines].join("\n"));
  expect(run.result.answered).toBeGreaterThan(0);
});

test.each([
  ["20", 2 ** 31],
  ["10", 2 ** 32],
])("seed %s crosses %i", async (seed, boundary) => {
  const scenario = scenarioOf(seed);
  expect(scenario.boundary).toBe(boundary);
  const run = await runScenario(scenario, { trace: false });
  if (run.kind === "failure") throw new Error([run.error, ...run.lines].join("\n"));
  expect(run.result.committed).toBeGreaterThan(WRITES);
});

test.each([
  { of: "all disks", ms: 2_000, nodes: 3 },
  { of: "all disks", ms: 700, nodes: 5 },
  { of: "some disks", ms: 2_000, nodes: 3 },
  { of: "all processes", ms: 400, nodes: 3 },
])("$nodes nodes serve and replace a leader while $of take $ms ms", async ({ nodes, ...slow }) => {
  const { seed, options } = scenarioOf("25");
  const slowdown = { ...slow, minPercent: 70, isFromStart: false };
  const scenario = { seed, slowdown, schedule: [], options: { ...options, nodes, clients: 2 } };
  const run = await runScenario(scenario, { trace: false });
  expect(run.kind === "failure" ? run.error : "").toBe("");
});

test("seed 77: a follower reads from a deposed leader, and gets no stale index", async () => {
  const run = await runScenario(scenarioOf("77"), { trace: false });
  if (run.kind === "failure") throw new Error([run.error, ...run.lines].join("\n"));
  const reached = run.result.rare.map(([state]) => state);
  expect(reached).toContain("a follower asked a deposed leader for a read index");
});

test.each(sized([5, 6, 33, 42], [5, 6, 33, 35, 42, 144, 266, 455]))(
  "liveness seed %i: a healthy majority serves beside lasting faults",
  async (seed) => {
    const run = await runScenario(scenarioOf(`liveness-${seed}`), { trace: false });
    expect(run.kind === "failure" ? run.error : "").toBe("");
  },
);

const LINK_SEEDS = [1, 2, 3, 4, 5, 6, 7, 8, 10, 11, 46, 64, 78, 204, 520, 536];

test.each(sized([1, 3, 5, 7, 10, 11, 46, 64, 520], LINK_SEEDS))(
  "link seed %i: a slow leader gives way only to a faster majority",
  async (seed) => {
    const run = await runScenario(scenarioOf(`links-${seed}`), { trace: false });
    expect(run.kind === "failure" ? run.error : "").toBe("");
  },
);

test.each(sized([1, 2, 4], [1, 2, 3, 4, 5, 6, 7, 8, 9, 10]))(
  "load seed %i: a busy client costs no lease, and a burst has no lasting effect",
  async (seed) => {
    const run = await runScenario(scenarioOf(`load-${seed}`), { trace: false });
    expect(run.kind === "failure" ? run.error : "").toBe("");
  },
);

test.each(sized([1, 3, 4, 5, 6, 7], [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 20, 24, 30, 32]))(
  "combined seed %i: leadership settles, writes resume, and locks are kept",
  async (seed) => {
    const run = await runScenario(scenarioOf(`causes-${seed}`), { trace: false });
    expect(run.kind === "failure" ? run.error : "").toBe("");
  },
);

test("a seed always produces the same trace, and different seeds differ", async () => {
  const hashes = new Set();
  for (const seed of sized(["1"], ["1", "2", "17", "a seed can be any text"])) {
    const hash = await traceHash(scenarioOf(seed));
    expect(await traceHash(scenarioOf(seed))).toBe(hash);
    expect(hashes).not.toContain(hash);
    hashes.add(hash);
  }
});

/** Minimized regression scenarios, each named after its bug. */
const FOLDER = join(import.meta.dirname, "regressions");
const REGRESSIONS = globSync(sized("*.json", "**/*.json"), { cwd: FOLDER });

test.each(REGRESSIONS)("regression scenario %s passes", async (name) => {
  const scenario = JSON.parse(readFileSync(join(FOLDER, name), "utf8")) as Scenario;
  const run = await runScenario(scenario, { trace: false });
  expect(run.kind === "failure" ? run.error : "").toBe("");
});

test("an overdue timer does not move simulated time backward", () => {
  const events = new EventQueue();
  const times = [];
  events.after(10, () => events.after(-3, () => times.push(events.now)));
  while (events.step());
  expect(times).toEqual([10]);
});

test("minimizing a failed run keeps only the faults that cause the failure", async () => {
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
