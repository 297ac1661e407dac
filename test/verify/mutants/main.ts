/**
 * `make mutants`: plants one bug at a time, and checks that the tests find it.
 *
 * The layers of tests run from cheapest to most expensive, until any test finds the bug.
 * Exits with 1 if a bug is not found.
 */
import { join } from "node:path";
import { parseArgs } from "node:util";
import { z } from "zod";
import { catalogue } from "./catalogue.ts";
import { killAll } from "./command.ts";
import { filesFor, LAYERS, type Layer, NEVER_ENDS, runLayer, type Verdict } from "./layers.ts";
import type { Mutation } from "./mutation.ts";
import { sampleOf } from "./sample.ts";
import { Scratch } from "./scratch.ts";

const { values } = parseArgs({
  options: {
    /** Comma-separated prefixes of the mutant ids to run. */
    only: { type: "string", default: "" },
    /** Only this layer. */
    layer: { type: "string" },
    /** Only this many of the mutants, drawn with `--seed`. */
    sample: { type: "string" },
    seed: { type: "string", default: "" },
    jobs: { type: "string", default: "1" },
    /** How long the simulator searches for a failing seed. */
    seconds: { type: "string", default: "60" },
  },
});

const FAST_TIER = /(?<!\.slow|\.e2e|\.full)\.test\.ts$/;

const root = join(import.meta.dirname, "../../..");
const simulatorSeconds = z.coerce.number().positive().max(3_600).parse(values.seconds);
const jobs = z.coerce.number().int().min(1).max(16).parse(values.jobs);
const layers = values.layer === undefined ? LAYERS : [z.enum(LAYERS).parse(values.layer)];
const prefixes = values.only.split(",");
const sampleSize = z.coerce.number().int().positive().optional().parse(values.sample);
const matching = catalogue
  .filter(({ id }) => prefixes.some((prefix) => id.startsWith(prefix)))
  .filter((mutation) => layers.some((layer) => filesFor(layer, mutation) !== null));
const chosen = sampleSize === undefined ? matching : sampleOf(matching, sampleSize, values.seed);
if (chosen.length === 0) {
  log(`no planted bug matches "${values.only}" in the layers ${layers.join(", ")}`);
  process.exit(2);
}

/** The results for one mutant. */
interface Result {
  readonly id: string;
  readonly isFound: boolean;
  readonly verdicts: readonly { readonly layer: Layer; readonly verdict: Verdict }[];
}

async function examine(mutation: Mutation, cwd: string): Promise<Result> {
  const { id } = mutation;
  const verdicts: { layer: Layer; verdict: Verdict }[] = [];
  for (const layer of layers) {
    const files = filesFor(layer, mutation);
    if (files === null) continue;
    const verdict = await runLayer(layer, { cwd, files, simulatorSeconds });
    verdicts.push({ layer, verdict });
    if (verdict.kind === "killed") return { id, isFound: true, verdicts };
  }
  return { id, isFound: false, verdicts };
}

/** Checks that the tests that killed mutants pass on the unmodified source. */
async function checkBaseline({ path: cwd }: Scratch): Promise<void> {
  for (const layer of layers) {
    const kills = results
      .flatMap(({ verdicts }) => verdicts.filter((each) => each.layer === layer))
      .flatMap(({ verdict }) => (verdict.kind === "killed" ? [verdict] : []));
    if (kills.length === 0) continue;
    const files = [...new Set(kills.flatMap(({ file }) => file.split(",")))];
    const titles = kills.map(({ by }) => by);
    const only = titles.includes(NEVER_ENDS) || layer === "simulator" ? {} : { titles };
    const verdict = await runLayer(layer, { cwd, files, ...only, simulatorSeconds: 5 });
    if (verdict.kind !== "survived") {
      const why = verdict.kind === "killed" ? verdict.by : verdict.why;
      log(`the ${layer} layer fails without any bug: ${why}`);
      process.exitCode = 1;
    } else log(`sound: ${layer}, ${verdict.seconds.toFixed(1)} s`);
  }
}

async function work(scratch: Scratch, queue: Mutation[]): Promise<void> {
  for (let next = queue.shift(); next !== undefined; next = queue.shift()) {
    const mutation = next;
    const result = await scratch.with(mutation, () => examine(mutation, scratch.path));
    results.push(result);
    log(`${results.length}/${chosen.length} ${line(result)}`);
  }
}

function isFoundByMakeTest({ isFound, verdicts }: Result): boolean {
  if (!isFound) return false;
  return verdicts.some(({ verdict }) => verdict.kind === "killed" && FAST_TIER.test(verdict.file));
}

function line({ id, verdicts }: Result): string {
  const texts = verdicts.map(({ layer, verdict }) => {
    const time = `${layer} ${verdict.seconds.toFixed(1)} s`;
    if (verdict.kind === "killed") return `${time}: ${verdict.by.slice(0, 90)}`;
    return verdict.kind === "survived" ? `${time}: survived` : `${time}: broken: ${verdict.why}`;
  });
  return `${id}\n    ${texts.join("\n    ")}`;
}

function log(text: string): void {
  process.stderr.write(`${text}\n`);
}

const startedAt = performance.now();
const results: Result[] = [];
const queue = [...chosen];
for (const signal of ["SIGINT", "SIGTERM"] as const) {
  process.once(signal, () => {
    queue.length = 0;
    killAll();
  });
}
const scratches = Array.from({ length: jobs }, () => new Scratch(root));
try {
  await Promise.all(scratches.map((scratch) => work(scratch, queue)));
  for (const scratch of scratches.slice(0, 1)) await checkBaseline(scratch);
} finally {
  for (const scratch of scratches) scratch.remove();
}
const seconds = Math.round((performance.now() - startedAt) / 1_000);
const survivors = chosen
  .map(({ id }) => id)
  .filter((id) => !results.some((result) => result.id === id && result.isFound));
if (!process.stdout.isTTY) {
  process.stdout.write(`${JSON.stringify({ seconds, survivors, results }, null, 2)}\n`);
}
log(`${chosen.length - survivors.length} of ${chosen.length} bugs found in ${seconds} s`);
log(`${results.filter(isFoundByMakeTest).length} of them by tests of make test`);
if (survivors.length > 0) {
  log(`not found: ${survivors.join(", ")}`);
  process.exitCode = 1;
}
