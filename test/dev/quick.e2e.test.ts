/** How `make quick` selects tests. */
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { testPathsFor } from "../../dev/quick.ts";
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
