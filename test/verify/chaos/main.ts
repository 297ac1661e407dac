/**
 * Starts a chaos run: `make chaos SECONDS=600`, or `node test/verify/chaos/main.ts --seconds 120
 * --nodes 5 --seed 7 --nemesis "kill one"`. With `--fill`, it instead runs a cluster that is always
 * at its quota.
 *
 * Prints a table to a terminal, or JSON to a pipe. Progress and a summary go to stderr. Exits with
 * 1 if any check fails.
 */
import { parseArgs } from "node:util";
import { runFill } from "./full-quota.ts";
import { summaryOf, tableOf } from "./report.ts";
import { runChaos } from "./run.ts";

const { values } = parseArgs({
  options: {
    seconds: { type: "string", default: "60" },
    nodes: { type: "string", default: "3" },
    seed: { type: "string", default: String(Date.now()) },
    nemesis: { type: "string", multiple: true },
    fill: { type: "boolean", default: false },
  },
});

const { seed } = values;
const log = (line: string) => void process.stderr.write(`${line}\n`);
const seconds = Number(values.seconds);
if (values.fill) {
  const report = await runFill({ seconds, seed, log });
  end(JSON.stringify(report, null, 2), report.problems);
} else {
  const nodes = Number(values.nodes);
  const report = await runChaos({ seconds, nodes, seed, only: values.nemesis ?? null, log });
  const text = process.stdout.isTTY ? tableOf(report) : JSON.stringify(report, null, 2);
  end(text, report.problems);
  log(summaryOf(report));
}

function end(text: string, problems: readonly string[]): void {
  process.stdout.write(`${text}\n`);
  process.exitCode = problems.length === 0 ? 0 : 1;
}
