/** Fills the regions between `<!--generated:NAME-->` and `<!--/generated-->` in the manual. */
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { errorCodes } from "./error-codes.ts";
import { ignoredEtcdFlags, mappedEtcdFlags, refusedEtcdFlags } from "./etcd-flags.ts";
import { exampleBlock } from "./examples.ts";
import { metrics } from "./metrics.ts";
import { settingsTables } from "./settings.ts";

export const ROOT = join(import.meta.dirname, "..", "..");

export const GENERATORS: Readonly<Record<string, () => string | Promise<string>>> = {
  "error-codes": errorCodes,
  settings: settingsTables,
  "etcd-flags-mapped": mappedEtcdFlags,
  "etcd-flags-ignored": ignoredEtcdFlags,
  "etcd-flags-refused": refusedEtcdFlags,
  metrics,
  "example-go": () => exampleBlock("go/main.go", "go"),
  "example-python": () => exampleBlock("python/register.py", "python"),
};

const START = /<!--generated:(.*?)-->/;
const END = "<!--/generated-->";

/** The text of each page that has a generated region, by its path from the root. */
export function pagesWithRegions(): ReadonlyMap<string, string> {
  const pages = globSync("docs/*.md", { cwd: ROOT }).map((path) => {
    return [path, readFileSync(join(ROOT, path), "utf8")] as const;
  });
  return new Map(pages.filter(([, text]) => START.test(text)));
}

/** Returns the page with current regions. Throws if a region is unknown or has no end. */
export async function regenerate(page: string): Promise<string> {
  const start = START.exec(page);
  if (start === null) return page;
  const [marker, name = ""] = start;
  const generate = GENERATORS[name];
  if (generate === undefined) throw new Error(`${marker} names no generator`);
  const from = start.index + marker.length;
  const to = page.indexOf(END, from);
  if (to === -1 || START.test(page.slice(from, to))) throw new Error(`${marker} has no ${END}`);
  return `${page.slice(0, from)}\n\n${await generate()}\n\n${await regenerate(page.slice(to))}`;
}
