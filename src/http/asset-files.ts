/**
 * Finds the files of `/docs` and `/ui`. In the bundled program, `dev/bundle.ts` puts another module
 * in the place of this one, which contains the files: it then needs no packages and no folder.
 */
import { readFile } from "node:fs/promises";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";

/** What can be resolved in a package, and the file that is wanted, relative to it. */
type PackageFile = readonly [anchor: string, file: string];

/** The files that come from packages, served as they are. */
export const PACKAGE_FILES: ReadonlyMap<string, PackageFile> = new Map([
  ["swagger-ui-bundle.js", ["@fastify/swagger-ui/package.json", "static/swagger-ui-bundle.js"]],
  ["swagger-ui.css", ["@fastify/swagger-ui/package.json", "static/swagger-ui.css"]],
  ["lib/preact.js", ["htm", "../preact/standalone.module.js"]],
  ["lib/uplot.js", ["uplot/package.json", "dist/uPlot.esm.js"]],
  ["lib/uplot.css", ["uplot/package.json", "dist/uPlot.min.css"]],
  ["lib/parse.js", ["eventsource-parser/package.json", "dist/parse.js"]],
  ["lib/errors.js", ["eventsource-parser/package.json", "dist/errors.js"]],
]);

/** The files of `/ui`. The others come from packages. */
export const UI_FOLDER = join(import.meta.dirname, "..", "ui");
/** Short, as the error for a long name would tell strangers the path. */
const UI_FILE = /^[a-z-]{1,40}\.(js|css|html)$/;

/** Null: there is no such file. */
export async function readAsset(name: string): Promise<Uint8Array | null> {
  const place = PACKAGE_FILES.get(name);
  if (place !== undefined) {
    const { resolve } = createRequire(import.meta.url);
    return readFile(join(dirname(resolve(place[0])), place[1]));
  }
  if (!UI_FILE.test(name)) return null;
  try {
    return await readFile(join(UI_FOLDER, name));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return null;
    throw error;
  }
}
