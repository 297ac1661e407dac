/** Projects: unit, integration (real processes) and docker run side by side, then chaos alone. */
import { join } from "node:path";
import { defineConfig } from "vitest/config";
import { BaseSequencer, type TestSpecification } from "vitest/node";

const unitFolders = [
  "lib",
  "raft",
  "storage",
  "kv",
  "node",
  "transport",
  "service",
  "watch",
  "http",
  "sim",
  "server",
  "golden",
  "cli",
  "fuzz",
  "model",
  "mutants",
  "checker",
  "repair",
  "scenarios",
].join(",");
/** Expectations that are polled may need long on a busy machine. */
const patient = { expect: { poll: { timeout: 60_000 } } };
const report = process.env["TEST_REPORT"];
/** Hundreds of nodes and commands are started, and compiling takes most of the time of each. */
const compiled = { NODE_COMPILE_CACHE: join(import.meta.dirname, "node_modules/.cache/node") };

/** Node.js imports the source itself: through Vite, simulations take half as long again. */
const native = { experimental: { viteModuleRunner: false, nodeLoader: false } };
/** For two processors: about half of the tests wait for elections, time limits and processes. */
const sideBySide = { ...native, maxWorkers: 4, sequence: { groupOrder: 0 } };
/** Tests that measure how a cluster bears faults under load want the machine for themselves. */
const alone = { ...native, fileParallelism: false, maxWorkers: 1, sequence: { groupOrder: 1 } };
/** Tests of `test/chaos` that break nothing: they check the judges and the tools. */
const judges = "test/chaos/{*checks,vitals,peer-proxy}.test.ts";

/** These take longest. Begun last, one of them would keep one processor busy at the end. */
const LONGEST = /(docker.cluster|every-byte|model|sim|upgrade|members|kv)\.test\.ts$/;

class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const sorted = await super.sort(files);
    const isLong = ({ moduleId }: TestSpecification) => LONGEST.test(moduleId);
    return [...sorted.filter(isLong), ...sorted.filter((file) => !isLong(file))];
  }
}

export default defineConfig({
  test: {
    passWithNoTests: true,
    globalSetup: "test/built-program.ts",
    sequence: { sequencer: LongestFirst },
    reporters: report ? ["default", ["json", { outputFile: report }]] : ["default"],
    projects: [
      {
        test: {
          name: "unit",
          include: [`test/{${unitFolders}}/**/*.test.ts`, "test/tidy.test.ts", judges],
          env: compiled,
          ...patient,
          ...sideBySide,
          testTimeout: 300_000,
          hookTimeout: 60_000,
        },
      },
      {
        test: {
          name: "integration",
          include: ["test/{integration,client,grpc}/**/*.test.ts"],
          env: compiled,
          ...patient,
          ...sideBySide,
          testTimeout: 300_000,
          hookTimeout: 120_000,
        },
      },
      {
        test: {
          name: "chaos",
          include: ["test/chaos/{availability,chaos,fill,power}.test.ts"],
          env: compiled,
          ...patient,
          ...alone,
          testTimeout: 240_000,
          hookTimeout: 60_000,
        },
      },
      {
        test: {
          name: "docker",
          include: ["test/docker/**/*.test.ts"],
          // Its janitor is an image from the internet; the tests clean up by themselves.
          env: { TESTCONTAINERS_RYUK_DISABLED: "true" },
          ...sideBySide,
          testTimeout: 300_000,
          hookTimeout: 600_000, // The first one builds the image.
        },
      },
    ],
  },
});
