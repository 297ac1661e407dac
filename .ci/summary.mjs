/**
 * Summarizes the vitest reports of a CI run: the slowest files, the skipped tests, and the totals.
 * Arguments: the number of steps that failed, and the report files.
 */
import { readFileSync } from "node:fs";
import { relative } from "node:path";

const [failedSteps, ...reports] = process.argv.slice(2);
const files = reports.flatMap((path) => JSON.parse(readFileSync(path, "utf8")).testResults);
const nameOf = (file) => relative(".", file.name);
const secondsOf = (file) => (file.endTime - file.startTime) / 1000;
const tests = files.flatMap((file) => file.assertionResults.map((test) => ({ ...test, file })));
const passed = tests.filter(({ status }) => status === "passed");
const failed = tests.filter(({ status }) => status === "failed");
const skipped = tests.filter(({ status }) => status !== "passed" && status !== "failed");

console.log("\nThe 20 slowest files:");
for (const file of files.toSorted((a, b) => secondsOf(b) - secondsOf(a)).slice(0, 20)) {
  console.log(`${secondsOf(file).toFixed(1).padStart(7)} s  ${nameOf(file)}`);
}
for (const [heading, list] of Object.entries({ Skipped: skipped, Failed: failed })) {
  if (list.length > 0) console.log(`\n${heading}:`);
  for (const { file, fullName } of list) console.log(`  ${nameOf(file)}: ${fullName.trim()}`);
}

// A step can fail without a failed test: a lint error, a crash, a file that does not load.
const failures = Math.max(failed.length, Number(failedSteps));
const rest = skipped.length > 0 ? `, ${skipped.length} skipped` : "";
console.log(`\n${passed.length} passed, ${failures} failed${rest}`);
process.exitCode = failures > 0 || passed.length === 0 ? 1 : 0;
