/** Runs one check of a release, and decides whether it has passed. */
import { spawnSync } from "node:child_process";
import { closeSync, existsSync, openSync, readFileSync, rmSync } from "node:fs";
import { join, resolve } from "node:path";
import type { Check } from "./checks.ts";

export interface Result {
  readonly status: "passed" | "failed" | "skipped" | "not run";
  readonly seconds: number;
  readonly note: string;
}

interface VitestReport {
  readonly numTotalTests: number;
  readonly numPassedTests: number;
  readonly numFailedTests: number;
}

/** The flags of the outer make, such as -i, and its ONLY must not change what a check does. */
const WITHOUT_OUTER_MAKE = { MAKEFLAGS: undefined, MAKELEVEL: undefined, ONLY: undefined };

export function reportPath(check: Check, folder: string): string {
  return resolve(folder, `${check.name}.json`);
}

/** Writes the check's output, and the report of its tests, into `folder`. */
export function runCheck(check: Check, folder: string): Result {
  const report = reportPath(check, folder);
  rmSync(report, { force: true });
  if (check.needs !== undefined && !process.env[check.needs]) {
    return { status: "skipped", seconds: 0, note: `needs ${check.needs}` };
  }
  const [program, ...args] = check.command;
  const log = openSync(join(folder, `${check.name}.log`), "w");
  const startMs = performance.now();
  const { status, signal, error } = spawnSync(program, args, {
    env: { ...process.env, ...WITHOUT_OUTER_MAKE, TEST_REPORT: report },
    stdio: ["ignore", log, log],
  });
  closeSync(log);
  const seconds = Math.round((performance.now() - startMs) / 1000);
  const tests = existsSync(report) ? countTests(report) : null;
  if (status !== 0) {
    const cause = error?.message ?? signal ?? `exit code ${status}`;
    return { status: "failed", seconds, note: tests === null ? cause : `${cause}; ${tests.note}` };
  }
  if (tests === null) return { status: "passed", seconds, note: "" };
  return { status: tests.isComplete ? "passed" : "skipped", seconds, note: tests.note };
}

function countTests(path: string): { readonly isComplete: boolean; readonly note: string } {
  const report = JSON.parse(readFileSync(path, "utf8")) as VitestReport;
  const { numTotalTests: total, numPassedTests: passed, numFailedTests: failed } = report;
  return {
    isComplete: passed > 0 && passed === total,
    note: `${passed} passed, ${failed} failed, ${total - passed - failed} skipped`,
  };
}
