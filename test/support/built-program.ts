/** Builds the program once for all tests that start it: the bundle starts twice as fast. */
import { rmSync } from "node:fs";
import { createRequire } from "node:module";
import { join, relative } from "node:path";
import type { TestProject } from "vitest/node";
import { transitiveImports } from "./import-graph.ts";

const ROOT = join(import.meta.dirname, "..", "..");

function startsProgram(testFile: string): boolean {
  return transitiveImports(ROOT, relative(ROOT, testFile)).has("test/support/node-process.ts");
}

/** Vitest calls this before the tests. Their processes inherit the environment. */
export default async function setup({ vitest }: TestProject): Promise<(() => void) | undefined> {
  if (!vitest.state.getPaths().some(startsProgram)) return;
  // Loaded by Node.js itself, as Vitest has no `import.meta.resolve` here.
  const { bundle } = createRequire(import.meta.url)("../../dev/build/bundle.ts");
  // Inside the repository, so that the bundle can resolve packages in node_modules.
  const folder = join(ROOT, ".quorate", `program-${process.pid}`);
  process.env["TEST_PROGRAM"] = await bundle(folder);
  return () => rmSync(folder, { recursive: true, force: true });
}
