/** The list of `make release-check`, and its stamps and table, with small substitute checks. */
import { execSync, spawnSync } from "node:child_process";
import { globSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { type Check, releaseChecks } from "../../dev/release-check/checks.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";

const ROOT = join(import.meta.dirname, "..", "..");
const GIT = "git -c user.name=Test -c user.email=test@example.com -c commit.gpgsign=false";
const COMMIT = `git add . && ${GIT} commit --allow-empty --message change`;

const check = (name: string, line = "true"): Check => ({ name, command: ["sh", "-c", line] });

function repository() {
  const cwd = temporaryFolder();
  const shell = (line: string) => execSync(line, { cwd, stdio: "pipe" });
  shell(`git init && printf '.quorate\\nnode_modules\\n' >.gitignore && ${COMMIT}`);
  const run = (checks: readonly Check[], ...only: string[]) => {
    const code = `import { runChecks } from "${ROOT}/dev/release-check/run-checks.ts";
      process.exitCode = runChecks(...${JSON.stringify([checks, only])}) ? 0 : 1;`;
    const env = { ...process.env, ONLY: only.join(" "), MAKEFLAGS: "i" };
    const options = { cwd, env, encoding: "utf8" } as const;
    const { status, stdout } = spawnSync(process.execPath, ["--eval", code], options);
    const ran = [...stdout.matchAll(/^running (\w+)/gm)].map(([, name]) => name);
    const table = [...stdout.matchAll(/^\w+ +(\w+|not run) +\d+m\d\ds/gm)].map(([, cell]) => cell);
    return { status, stdout, ran, table };
  };
  return { shell, run };
}

test("the simulations come first, and each test file matches one filter", () => {
  const checks = releaseChecks();
  expect(checks.slice(0, 3).map(({ name }) => name)).toEqual([
    "sim",
    "sim-liveness",
    "sim-archive",
  ]);
  const filters = checks.flatMap(({ command }) => command.filter((arg) => arg.startsWith("test/")));
  for (const file of globSync("test/**/*.test.ts", { cwd: ROOT })) {
    expect(filters.filter((filter) => file.includes(filter))).toEqual([file]);
  }
});

describe.runIf(spawnSync("git", ["--version"]).status === 0)("a run", () => {
  const both = [check("a"), check("b")];

  test("continues after a failure, and repeats only what its commit has not passed", () => {
    const { shell, run } = repository();
    const first = run([check("a", "exit 3"), check("b")]);
    expect(first).toMatchObject({ status: 1, table: ["failed", "passed"] });
    expect(run(both)).toMatchObject({ status: 0, ran: ["a"], table: ["passed", "passed"] });
    shell(COMMIT);
    expect(run(both).ran).toEqual(["a", "b"]);
  });

  test("resumes after it was killed", () => {
    const { run } = repository();
    expect(run([check("a"), check("b", "kill $PPID")]).status).toBeNull();
    expect(run(both).ran).toEqual(["b"]);
  });

  test("does not pass a skipped check, or one with a skipped test", () => {
    const { shell, run } = repository();
    shell(`echo 'test("runs", () => {}); test.skip("needs root");' >a.test.js && ${COMMIT}`);
    const flags = '--globals --reporter json --outputFile "$TEST_REPORT"';
    const vitest = check("a", `"${ROOT}/node_modules/.bin/vitest" run ${flags}`);
    const first = run([vitest, { ...check("b"), needs: "TEST_ABSENT" }]);
    expect(first).toMatchObject({ status: 1, table: ["skipped", "skipped"] });
    expect(first.stdout).toContain("Skipped:\n  a.test.js: needs root");
    expect(first.stdout).toContain("0 of 2 checks passed");
    expect(run(both)).toMatchObject({ status: 0, ran: ["a", "b"] });
  });

  test("with uncommitted changes, neither uses nor leaves stamps", () => {
    const { shell, run } = repository();
    run(both, "a");
    shell("touch new");
    expect(run(both).ran).toEqual(["a", "b"]);
    expect(run(both).ran).toEqual(["a", "b"]);
    shell("rm new");
    expect(run(both).ran).toEqual(["b"]);
  });

  test("leaves no stamp if the tree changes meanwhile", () => {
    const { run } = repository();
    expect(run([check("a", "touch new"), check("b", "rm new")]).status).toBe(1);
    expect(run(both).ran).toEqual(["a", "b"]);
  });

  test("can select checks, which do not see the settings of make", () => {
    const { run } = repository();
    const checks = [check("a"), check("b", 'test -z "$ONLY$MAKEFLAGS"')];
    expect(run(checks, "c")).toMatchObject({ status: 1, stdout: "ONLY takes these names: a b\n" });
    expect(run(checks, "b")).toMatchObject({ status: 0, table: ["not run", "passed"] });
  });
});
