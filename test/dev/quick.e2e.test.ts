/** How `make quick` selects tests. */
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { testPathsFor } from "../../dev/quick.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { ROOT, toolMissing } from "./make-run.ts";

test("selects changed tests, and the tests of changed source folders", () => {
  const changed = [
    "README.md",
    "src/core/kv/mvcc/key.ts",
    "src/core/kv/store.ts",
    "test/http/keys.test.ts",
  ];
  const places = testPathsFor([...changed, "test/http/site.ts", "src/main.ts"]);
  expect(places).toEqual(["test/conventions.test.ts", "test/core/kv/", "test/http/keys.test.ts"]);
  expect(places.filter((place) => !existsSync(join(ROOT, place)))).toEqual([]);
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
