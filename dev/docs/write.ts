/** `npm run docs`: updates the generated tables of the manual, and the plot of the benchmarks. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pagesWithRegions, regenerate, ROOT } from "./generated-regions.ts";
import { plotOf } from "./ratio-plot.ts";
import { ratiosIn } from "./ratios.ts";

for (const [path, page] of pagesWithRegions()) {
  const current = await regenerate(page);
  if (current === page) continue;
  writeFileSync(join(ROOT, path), current);
  console.log(`updated ${path}`);
}

const ratios = ratiosIn(readFileSync(join(ROOT, "docs/BENCHMARKS.md"), "utf8"));
writeFileSync(join(ROOT, "docs/images/ratios.svg"), plotOf(ratios));
