/** Test tiers, chosen by file name: `*.test.ts`, `*.e2e.test.ts` and `*.full.test.ts`. */
import { join } from "node:path";
import { defineConfig } from "vitest/config";

const E2E = "test/**/*.e2e.test.ts";
const FULL = "test/**/*.full.test.ts";
const report = process.env["TEST_REPORT"];

const common = {
  env: {
    // Tests start hundreds of processes, and compiling is most of the cost of each.
    NODE_COMPILE_CACHE: join(import.meta.dirname, "node_modules/.cache/node"),
    // Tests remove their own containers, so they do not need the image of this cleanup service.
    TESTCONTAINERS_RYUK_DISABLED: "true",
  },
  // Node.js imports the source itself: through Vite, simulations take 50 % longer.
  experimental: { viteModuleRunner: false, nodeLoader: false },
  setupFiles: ["test/property-seed.ts"],
  // Timeouts only end a test that hangs. They are far above what a busy machine needs.
  expect: { poll: { timeout: 60_000 } },
  testTimeout: 300_000,
  hookTimeout: 600_000,
};

export default defineConfig({
  test: {
    globalSetup: "test/built-program.ts",
    reporters: report ? ["default", ["json", { outputFile: report }]] : ["default"],
    projects: [
      {
        test: {
          ...common,
          name: "fast",
          include: ["test/**/*.test.ts"],
          exclude: [E2E, FULL],
          maxWorkers: 3,
          sequence: { groupOrder: 0 },
        },
      },
      // These tests mostly wait for elections and timeouts, so there are more workers than cores.
      {
        test: {
          ...common,
          name: "e2e",
          include: [E2E],
          maxWorkers: 4,
          sequence: { groupOrder: 1 },
        },
      },
      {
        test: {
          ...common,
          name: "full",
          include: [FULL],
          maxWorkers: 1,
          sequence: { groupOrder: 2 },
        },
      },
    ],
  },
});
