/**
 * Measures work as the number of executed JavaScript blocks, using V8's coverage counters. Unlike
 * time, the count does not depend on the machine. Work inside native functions is not counted.
 */
import type { Profiler } from "node:inspector";
import { Session } from "node:inspector";
import { must } from "../../src/lib/assert.ts";

/** The project's own code, and the B-tree library of the store. */
const COUNTED = /^file:(?!.*\/node_modules\/)|\/sorted-btree\//;

// Only functions compiled after this point get counters, so coverage starts when this module is
// imported.
const session = new Session();
session.connect();
session.post("Profiler.enable");
session.post("Profiler.startPreciseCoverage", { callCount: true, detailed: true });

/** Returns the count since the last call. A session in the same thread responds synchronously. */
function takeCount(): number {
  let scripts: readonly Profiler.ScriptCoverage[] | undefined;
  session.post("Profiler.takePreciseCoverage", (error, taken) => {
    if (error === null) scripts = taken.result;
  });
  return must(scripts, "coverage counters")
    .filter(({ url }) => COUNTED.test(url))
    .flatMap(({ functions }) => functions.flatMap(({ ranges }) => ranges))
    .reduce((sum, { count }) => sum + count, 0);
}

/** Runs `step`, and returns the number of blocks that it executed. */
export function workOf(step: () => void): number {
  takeCount();
  step();
  return takeCount();
}
