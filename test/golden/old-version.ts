/**
 * Version 0.1 of the program, for compatibility tests. The archive is the `npm pack` output of
 * commit 361b13f without comments. It runs with the packages installed in this checkout.
 */
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

const ARCHIVE = join(import.meta.dirname, "quorate-0.1.0.tar.gz");
const PACKAGES = join(import.meta.dirname, "..", "..", "node_modules");

/** Unpacks version 0.1. Returns the folder of its modules, and a cleanup function. */
export function unpackOldVersion(): { readonly folder: string; remove(): void } {
  const root = mkdtempSync(join(tmpdir(), "quorate-0.1-"));
  execFileSync("tar", ["-xzf", ARCHIVE, "-C", root]);
  symlinkSync(PACKAGES, join(root, "node_modules"));
  return {
    folder: join(root, "package", "dist", "src"),
    remove: () => rmSync(root, { recursive: true, force: true }),
  };
}
