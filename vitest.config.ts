/** Test tiers, chosen by the suffix of the file name: see docs/TESTING.md. */
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { defineConfig } from "vitest/config";
import { BaseSequencer, type ProjectConfig, type TestSpecification } from "vitest/node";
import { transitiveImports } from "./test/support/import-graph.ts";
import { sized } from "./test/support/sized.ts";
import { E2E_WORKERS, FAST_WORKERS } from "./test/support/workers.ts";

const ROOT = import.meta.dirname;
const ALL = "test/**/*.test.ts";
const SLOW = "test/**/*.slow.test.ts";
const E2E = "test/**/*.e2e.test.ts";
const FULL = "test/**/*.full.test.ts";
const CHAOS = "test/verify/chaos/*.full.test.ts";
const report = process.env["TEST_REPORT"];

const common = {
  maxWorkers: FAST_WORKERS,
  // Helper threads of the garbage collector waste CPU time when all cores are busy.
  // Fast API calls can crash a worker: see src/server/process/v8-flags.ts.
  execArgv: ["--single-threaded-gc", "--min-semi-space-size=32", "--no-turbo-fast-api-calls"],
  env: {
    // Tests start hundreds of processes, and compiling is most of the cost of each.
    NODE_COMPILE_CACHE: join(ROOT, "node_modules/.cache/node"),
    // On a busy machine, hashing a password takes longer than the default allows for one attempt.
    QUORATE_TIMEOUT: "30s",
    // Tests remove their own containers, so they do not need the image of this cleanup service.
    TESTCONTAINERS_RYUK_DISABLED: "true",
  },
  // Node.js imports the source itself: through Vite, simulations take 50 % longer.
  experimental: { viteModuleRunner: false, nodeLoader: false },
  setupFiles: ["test/support/setup.ts"],
  // Timeouts only end a test that hangs. They are far above what a busy machine needs.
  expect: { poll: { timeout: 60_000 } },
  testTimeout: sized(300_000, 1_200_000),
  hookTimeout: 600_000,
};

const CHANGES_PROCESS = /syncBuiltinESMExports|stubGlobal|process\.on\(/;

/** A file needs its own process if it measures or changes the whole process. */
function needsOwnProcess(file: string): boolean {
  const reach = transitiveImports(ROOT, file);
  const isMeasuring =
    reach.has("test/support/memory-in-use.ts") || reach.has("test/support/work-done.ts");
  return isMeasuring || CHANGES_PROCESS.test(readFileSync(join(ROOT, file), "utf8"));
}

const isolated = globSync(ALL, { cwd: ROOT, exclude: [SLOW, E2E, FULL] }).filter(needsOwnProcess);

/** Chromium cancels its requests when a container starts, as that changes the machine's network. */
function withBrowser(tier: string): string[] {
  const files = globSync(tier, { cwd: ROOT });
  return files.filter((file) => transitiveImports(ROOT, file).has("test/support/browser.ts"));
}

function project(name: string, groupOrder: number, own: ProjectConfig): { test: ProjectConfig } {
  return { test: { ...common, name, sequence: { groupOrder }, ...own } };
}

/** Small files that take long. Started last, one of them would run alone at the end. */
const LONG = /docker\/|(failover|guide|crash|damage|scale|sim|limits|model|quorum)\./;

class LongFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const isLong = ({ moduleId }: TestSpecification) => Number(LONG.test(moduleId));
    return (await super.sort(files)).toSorted((a, b) => isLong(b) - isLong(a));
  }
}

export default defineConfig({
  test: {
    globalSetup: "test/support/built-program.ts",
    sequence: { sequencer: LongFirst },
    reporters: report ? ["default", ["json", { outputFile: report }]] : ["default"],
    projects: [
      // Most files share a process: starting one and importing the source costs more than a file.
      project("fast", 0, {
        include: [ALL],
        exclude: [SLOW, E2E, FULL, ...isolated],
        isolate: false,
      }),
      project("fast-isolated", 1, { include: isolated }),
      project("slow", 1, { include: [SLOW] }),
      project("e2e", 2, { include: [E2E], exclude: withBrowser(E2E), maxWorkers: E2E_WORKERS }),
      project("e2e-browser", 3, { include: withBrowser(E2E), maxWorkers: E2E_WORKERS }),
      project("full", 4, {
        include: [FULL],
        exclude: [CHAOS, ...withBrowser(FULL)],
        maxWorkers: 2,
      }),
      // These run alone: a container that starts meanwhile can keep their disks mounted.
      project("full-alone", 5, { include: [CHAOS, ...withBrowser(FULL)], maxWorkers: 1 }),
    ],
  },
});
