/** Finds the files that a test imports, directly or transitively. */
import { readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";

const IMPORT = /^(?:import|export)\s(?!type\b)[^;"]*?from "(\.[^"]+)";/gms;

const imports = new Map<string, readonly string[]>();

/** The transitive imports of a test file or of a folder of tests, relative to `root`. */
export function transitiveImports(root: string, test: string): ReadonlySet<string> {
  const found = new Set<string>();
  const waiting = [...testsIn(root, test)];
  for (let file = waiting.pop(); file !== undefined; file = waiting.pop()) {
    if (found.has(file)) continue;
    found.add(file);
    waiting.push(...importsOf(root, file));
  }
  return found;
}

function importsOf(root: string, file: string): readonly string[] {
  const known = imports.get(file);
  if (known !== undefined) return known;
  const found = readFileSync(join(root, file), "utf8").matchAll(IMPORT);
  const paths = [...found].map(([, path = ""]) => join(file, "..", path));
  imports.set(file, paths);
  return paths;
}

function testsIn(root: string, test: string): readonly string[] {
  if (statSync(join(root, test)).isFile()) return [test];
  const names = readdirSync(join(root, test), { recursive: true, encoding: "utf8" });
  return names.filter((name) => name.endsWith(".test.ts")).map((name) => join(test, name));
}
