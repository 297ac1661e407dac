/** How `make quick` selects tests. */
import { execFileSync } from "node:child_process";
import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { testPathsFor } from "../../dev/quick.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { ROOT, toolMissing } from "./make-run.ts";

const CONVENTIONS = "test/conventions.test.ts";

test("selects the conventions, whatever has changed", () => {
  expect(testPathsFor([])).toEqual([CONVENTIONS]);
  expect(testPathsFor(["README.md"])).toEqual([CONVENTIONS]);
});

test("selects a changed test, unless it needs real processes", () => {
  const changed = ["test/core/kv/mvcc/key.test.ts", "test/dev/quick.e2e.test.ts"];
  expect(testPathsFor(changed)).toEqual([CONVENTIONS, "test/core/kv/mvcc/key.test.ts"]);
});

test("selects the tests in the folder of a changed module that import it", () => {
  const selected = testPathsFor(["src/server/process/idle-collector.ts"]);
  expect(selected).toContain("test/server/process/idle-collector.test.ts");
  expect(selected).not.toContain("test/server/process/v8-flags.test.ts");
});

test("selects the test of a changed module in another folder", () => {
  expect(testPathsFor(["dev/docs/ratio-plot.ts"])).toContain("test/docs/ratio-plot.test.ts");
});

test.skipIf(toolMissing !== null)("make quick passes SINCE as the base commit", () => {
  const options = { cwd: ROOT, encoding: "utf8" } as const;
  const planned = execFileSync("make", ["--dry-run", "quick", "SINCE=main"], options);
  expect(planned).toContain("dev/quick.ts main");
});

test.skipIf(toolMissing !== null)("the tools of make quick find the pinned Node.js first", () => {
  const cwd = temporaryFolder();
  for (const folder of ["dev", "node_modules/.bin"])
    mkdirSync(join(cwd, folder), { recursive: true });
  symlinkSync(process.execPath, join(cwd, "node_modules/.bin/node"));
  const probe = 'require("node:child_process").execSync("command -v node", { stdio: "inherit" })';
  writeFileSync(join(cwd, "dev/quick.ts"), probe);
  const args = ["--file", join(ROOT, "Makefile"), "--assume-old=node_modules/.package-lock.json"];
  const found = execFileSync("make", [...args, "quick"], { cwd, encoding: "utf8" });
  expect(found).toContain(join(cwd, "node_modules/.bin/node"));
});
