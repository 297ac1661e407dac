/** `npm run docs`: updates the tables of the manual that are generated from the source. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { pagesWithRegions, regenerate, ROOT } from "./generated-regions.ts";

for (const [path, page] of pagesWithRegions()) {
  const current = await regenerate(page);
  if (current === page) continue;
  writeFileSync(join(ROOT, path), current);
  console.log(`updated ${path}`);
}
