/**
 * In the bundled program, `dev/build/bundle.ts` replaces this module by one that contains the
 * text.
 */
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";

/** The source of the package bcryptjs, as a CommonJS module. */
export function bcryptSource(): string {
  return readFileSync(createRequire(import.meta.url).resolve("bcryptjs"), "utf8");
}
