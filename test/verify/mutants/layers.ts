/** The layers of tests, each of which may find a planted bug. */
import { existsSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { type CommandResult, run } from "./command.ts";
import { filesOf, type Mutation } from "./mutation.ts";
import { transitiveImports } from "../../support/import-graph.ts";

/** Ordered from cheapest to most expensive. */
export const LAYERS = ["unit", "script", "storage", "integration", "simulator"] as const;
export type Layer = (typeof LAYERS)[number];

/** The result of running one layer against a mutant. */
export type Verdict =
  | {
      readonly kind: "killed";
      readonly by: string;
      readonly file: string;
      readonly seconds: number;
    }
  | { readonly kind: "survived"; readonly seconds: number }
  /** Nothing was tested: the mutant does not load, or the run failed outside any test. */
  | { readonly kind: "broken"; readonly why: string; readonly seconds: number };

export interface LayerRun {
  /** The scratch copy. */
  readonly cwd: string;
  /** Test files or folders. The simulator ignores them. */
  readonly files: readonly string[];
  /** Runs only the tests with these full names. The simulator ignores them. */
  readonly titles?: readonly string[];
  /** How long the simulator searches for a failing seed. */
  readonly simulatorSeconds: number;
}

/** Reported instead of a test name if vitest had to be killed. */
export const NEVER_ENDS = "a test never ends";

const ROOT = join(import.meta.dirname, "../../..");
const SIMULATOR = "test/verify/sim/main.ts";
/** For each test file or folder: a bug can cause an endless loop, which vitest cannot interrupt. */
const TIMEOUT_MS = 120_000;
/** Many bugs make a test wait for something that never happens. */
const TEST_TIMEOUT_MS = 45_000;
/** Errors that indicate an invalid mutant, which any test would detect. */
const INVALID_MUTANT_ERROR = /^(SyntaxError|ReferenceError|TypeError)\b/;

/** These tests run against every mutant in the source files that they import. */
const DEFAULT_TESTS: Partial<Record<Layer, string>> = {
  script: "test/core/raft",
  storage: "test/core/storage",
  simulator: SIMULATOR,
};

/** The layer's test files for a mutant, or null if the layer does not cover the mutated code. */
export function filesFor(layer: Layer, mutation: Mutation): readonly string[] | null {
  const test = DEFAULT_TESTS[layer];
  if (test !== undefined) {
    const reach = transitiveImports(ROOT, test);
    return filesOf(mutation).some((file) => reach.has(file)) ? [test] : null;
  }
  const isIntegration = (file: string) => file.startsWith("test/integration/");
  const named = mutation.tests ?? [];
  const files = named.filter((file) => isIntegration(file) === (layer === "integration"));
  return files.length > 0 ? files : null;
}

export function runLayer(layer: Layer, options: LayerRun): Promise<Verdict> {
  return layer === "simulator" ? runSimulator(options) : runVitest(options);
}

async function runSimulator({ cwd, simulatorSeconds }: LayerRun): Promise<Verdict> {
  const args = [SIMULATOR, `--seconds=${simulatorSeconds}`];
  const timeoutMs = simulatorSeconds * 1_000 + TIMEOUT_MS;
  const result = await run(nodeIn(cwd), args, { cwd, timeoutMs });
  const { code, output, seconds } = result;
  if (code === 0) return { kind: "survived", seconds };
  const seed = /^seed (\S+) failed/m.exec(output)?.[1];
  const error = /^(?:\[?(\w*Error)\b[^:\n]*): (.*)$/m.exec(output);
  const what = error === null ? "no error" : `${error[1]}: ${error[2]}`;
  if (code === null || error === null || INVALID_MUTANT_ERROR.test(what))
    return broken(result, what);
  // An error in a simulated client aborts the whole run without naming a seed.
  const by = `seed ${seed ?? "unknown"}: ${error[2]}`;
  return { kind: "killed", by, file: SIMULATOR, seconds };
}

/** The fields of vitest's JSON report that identify failures. */
const report = z.object({
  testResults: z.array(
    z.object({
      name: z.string(),
      message: z.string(),
      assertionResults: z.array(
        z.object({
          status: z.string(),
          fullName: z.string(),
          failureMessages: z.array(z.string()).nullish(),
        }),
      ),
    }),
  ),
});

async function runVitest({ cwd, files, titles }: LayerRun): Promise<Verdict> {
  const name = "mutant-report.json";
  rmSync(join(cwd, name), { force: true });
  const args = [join(cwd, "node_modules/vitest/vitest.mjs"), "run", ...files, "--bail=1"];
  args.push(`--testTimeout=${TEST_TIMEOUT_MS}`, "--reporter=json", `--outputFile=${name}`);
  if (titles !== undefined) args.push("--testNamePattern", titles.map(patternOf).join("|"));
  const result = await run(nodeIn(cwd), args, { cwd, timeoutMs: TIMEOUT_MS * files.length });
  const { code, seconds } = result;
  if (code === 0) return { kind: "survived", seconds };
  if (code === null) {
    return { kind: "killed", by: NEVER_ENDS, file: files.join(), seconds };
  }
  if (!existsSync(join(cwd, name))) return broken(result, result.output);
  const { testResults } = report.parse(JSON.parse(readFileSync(join(cwd, name), "utf8")));
  for (const { name: file, assertionResults } of testResults) {
    for (const { status, fullName, failureMessages } of assertionResults) {
      const message = failureMessages?.[0] ?? "";
      if (status !== "failed" || INVALID_MUTANT_ERROR.test(message)) continue;
      return { kind: "killed", by: fullName.trim(), file: file.slice(cwd.length + 1), seconds };
    }
  }
  const why = testResults.map(({ message }) => message).find((message) => message !== "");
  return broken(result, why ?? "no test failed");
}

/** The report joins suite and test names with a space, but the filter uses " > ". */
function patternOf(title: string): string {
  const escaped = title.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&");
  return `^\\s*${escaped.replaceAll(" ", " (?:> )?")}$`;
}

function broken({ code, seconds }: CommandResult, what: string): Verdict {
  const [line] = what.split("\n");
  return { kind: "broken", why: code === null ? "it hangs" : (line ?? ""), seconds };
}

/** The pinned Node.js, which runs the TypeScript sources directly. */
function nodeIn(cwd: string): string {
  return join(cwd, "node_modules/.bin/node");
}
