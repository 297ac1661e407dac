/** Runs the checks that have no stamp for the current commit, and prints a table of results. */
import { execFileSync, spawnSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Check } from "./checks.ts";
import { reportPath, type Result, runCheck } from "./run-check.ts";

const RESULTS = join(".quorate", "release-check");
const SUMMARY = join(import.meta.dirname, "..", "..", ".ci", "summary.mjs");
const NOT_RUN: Result = { status: "not run", seconds: 0, note: "" };

/** Runs the checks named in `only`, or else all. Returns whether each of those has passed. */
export function runChecks(checks: readonly Check[], only: readonly string[]): boolean {
  const names = checks.map(({ name }) => name);
  if (only.some((name) => !names.includes(name))) {
    print(`ONLY takes these names: ${names.join(" ")}`);
    return false;
  }
  const selected = only.length > 0 ? only : names;
  const commit = cleanCommit();
  const folder = join(RESULTS, commit ?? "uncommitted");
  if (commit === null) {
    print("The tree has uncommitted changes, so no result is reused or kept.");
    rmSync(folder, { recursive: true, force: true });
  }
  mkdirSync(folder, { recursive: true });
  print(`The logs are in ${folder}.`);

  const results = new Map<string, Result>();
  for (const check of checks) {
    let result = readStamp(check, folder);
    if (result === null && selected.includes(check.name)) {
      print(`running ${check.name}…`);
      result = runAndStamp(check, folder, commit);
      print(`  ${result.status} after ${formatTime(result.seconds)}`);
    }
    results.set(check.name, result ?? NOT_RUN);
  }
  const withResult = checks.filter(({ name }) => results.get(name) !== NOT_RUN);
  printTests(withResult.map((check) => reportPath(check, folder)).filter(existsSync));
  printTable(results);
  return selected.every((name) => results.get(name)?.status === "passed");
}

/** The current commit, or null if the tree differs from it. */
function cleanCommit(): string | null {
  const git = (...args: string[]): string => execFileSync("git", args, { encoding: "utf8" }).trim();
  const changes = git("status", "--porcelain", "--untracked-files=normal");
  return changes === "" ? git("rev-parse", "--short=12", "HEAD") : null;
}

function stampPath(check: Check, folder: string): string {
  return join(folder, `${check.name}.passed`);
}

/** A stamp contains the seconds that its check took. */
function readStamp(check: Check, folder: string): Result | null {
  const path = stampPath(check, folder);
  if (!existsSync(path)) return null;
  return {
    status: "passed",
    seconds: Number(readFileSync(path, "utf8")),
    note: "in an earlier run",
  };
}

function runAndStamp(check: Check, folder: string, commit: string | null): Result {
  const commitBefore = cleanCommit();
  const result = runCheck(check, folder);
  if (commit === null || result.status !== "passed") return result;
  if (commitBefore !== commit || cleanCommit() !== commit) {
    return { ...result, status: "failed", note: "succeeded, but the tree has changed" };
  }
  writeFileSync(stampPath(check, folder), `${result.seconds}\n`);
  return result;
}

/** Lists the slowest files, and each test that was skipped or has failed. */
function printTests(reports: readonly string[]): void {
  if (reports.length === 0) return;
  spawnSync(process.execPath, [SUMMARY, "0", ...reports], { stdio: "inherit" });
}

function printTable(results: ReadonlyMap<string, Result>): void {
  print("");
  printRow("Check", "Result", "Time", "");
  for (const [name, { status, seconds, note }] of results) {
    printRow(name, status, formatTime(seconds), note);
  }
  const all = [...results.values()];
  const passed = all.filter(({ status }) => status === "passed").length;
  const total = all.reduce((sum, { seconds }) => sum + seconds, 0);
  print(`\n${passed} of ${all.length} checks passed. Total time: ${formatTime(total)}`);
}

function printRow(name: string, status: string, time: string, note: string): void {
  print(`${name.padEnd(18)}${status.padEnd(8)}${time.padStart(8)}  ${note}`.trimEnd());
}

function formatTime(seconds: number): string {
  return `${Math.floor(seconds / 60)}m${String(seconds % 60).padStart(2, "0")}s`;
}

function print(line: string): void {
  process.stdout.write(`${line}\n`);
}
