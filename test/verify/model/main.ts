/**
 * Runs the model checker: `make model SECONDS=600` explores all scenarios, and `node
 * test/verify/model/main.ts --scenario NAME` explores one. On a violation, prints its trace and
 * exits with 1.
 */
import { parseArgs } from "node:util";
import { Explorer } from "./explorer.ts";
import { largeScenarios, scenarios } from "./scenarios.ts";

const { values } = parseArgs({
  options: {
    seconds: { type: "string", default: "Infinity" },
    states: { type: "string", default: "Infinity" },
    scenario: { type: "string" },
  },
});

const all = [...scenarios, ...largeScenarios];
const wanted = all.filter(({ name }) => values.scenario === undefined || name === values.scenario);
if (wanted.length === 0) {
  throw new Error(`specify one of: ${all.map(({ name }) => name).join("; ")}`);
}
const startedAt = performance.now();

for (const { name, options } of wanted) {
  const left = Number(values.seconds) - (performance.now() - startedAt) / 1_000;
  const from = performance.now();
  const found = new Explorer(options).run({ seconds: left, states: Number(values.states) });
  const { states, steps, depth, committed, leaders, complete, violation } = found;
  const seconds = ((performance.now() - from) / 1_000).toFixed(1);
  const end = complete ? "complete" : "not complete";
  process.stdout.write(
    `${name}: ${states} states, ${steps} steps, depth ${depth}, ` +
      `up to ${leaders} leaders and ${committed} committed entries, ${seconds} s: ` +
      `${violation === null ? end : "VIOLATION"}\n`,
  );
  if (violation === null) continue;
  process.stdout.write(`${violation.map((line) => `  ${line}`).join("\n")}\n`);
  process.exitCode = 1;
}
