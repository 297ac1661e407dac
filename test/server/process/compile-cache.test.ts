/** The compile cache is kept only in a directory that no other user can modify. */
import { chmodSync, mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { privateDirectoryIn } from "../../../src/server/process/compile-cache.ts";

test("the compile cache directory is reused unless other users can modify or replace it", () => {
  const parent = mkdtempSync(join(tmpdir(), "quorate-cache-test-"));
  onTestFinished(() => rmSync(parent, { recursive: true }));
  const path = join(parent, `quorate-cache-${process.getuid()}`);
  expect([privateDirectoryIn(parent), privateDirectoryIn(parent)]).toEqual([path, path]);
  chmodSync(parent, 0o777);
  expect(privateDirectoryIn(parent)).toBeNull();
  chmodSync(parent, 0o1777);
  expect(privateDirectoryIn(parent)).toBe(path);
  chmodSync(path, 0o777);
  expect(privateDirectoryIn(parent)).toBeNull();
  rmSync(path, { recursive: true });
  symlinkSync(mkdtempSync(join(parent, "other-")), path);
  expect(privateDirectoryIn(parent)).toBeNull();
  expect(privateDirectoryIn(join(parent, "missing"))).toBeNull();
});
