/**
 * Loads the static files of `/docs` and `/ui`. `dev/build/bundle.ts` replaces this module with one
 * that embeds the files, so the bundle needs no packages or folders at run time.
 */
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

/** A module specifier to resolve, and the path of the file relative to the resolved module. */
type PackageFile = readonly [anchor: string, file?: string];

/** Single-file ES modules, which import only other modules in this list. */
const MODULES = [
  "@codemirror/commands",
  "@codemirror/lang-json",
  "@codemirror/lang-yaml",
  "@codemirror/language",
  "@codemirror/search",
  "@codemirror/state",
  "@codemirror/streamparser",
  "@codemirror/view",
  "@lezer/common",
  "@lezer/highlight",
  "@lezer/json",
  "@lezer/lr",
  "@lezer/yaml",
  "@marijn/find-cluster-break",
  "crelt",
  "htm",
  "preact",
  "preact/hooks",
  "style-mod",
  "w3c-keyname",
];

/** The files that come from packages. */
export const PACKAGE_FILES: ReadonlyMap<string, PackageFile> = new Map<string, PackageFile>([
  ["swagger-ui-bundle.js", ["@fastify/swagger-ui/package.json", "static/swagger-ui-bundle.js"]],
  ["swagger-ui.css", ["@fastify/swagger-ui/package.json", "static/swagger-ui.css"]],
  ["lib/uplot.js", ["uplot/package.json", "dist/uPlot.esm.js"]],
  ["lib/uplot.css", ["uplot/package.json", "dist/uPlot.min.css"]],
  ["lib/parse.js", ["eventsource-parser/package.json", "dist/parse.js"]],
  ["lib/errors.js", ["eventsource-parser/package.json", "dist/errors.js"]],
  ...MODULES.map((name) => [`lib/${fileNameOf(name)}`, [name]] as const),
]);

/** The TypeScript modules that the console imports. The command line shares most of them. */
export const SHARED_FILES: ReadonlyMap<string, string> = new Map([
  ["invisible.js", "../lib/invisible.ts"],
  ["json-problem.js", "../lib/json-problem.ts"],
  ["json-tree.js", "values/json-tree.ts"],
  ["lock-renewals.js", "../client/locks/lock-renewals.ts"],
  ["txn-limits.js", "../client/txn-limits.ts"],
  ["undo.js", "../client/undo/undo.ts"],
  ["undo-quotas.js", "../client/undo/undo-quotas.ts"],
  ["undo-writes.js", "../client/undo/undo-writes.ts"],
  ["value-diff.js", "values/value-diff.ts"],
  ["yaml-problem.js", "values/yaml-problem.ts"],
]);

/** The folder with the console's own files. */
export const UI_FOLDER = join(import.meta.dirname, "console");
/** The name's length is limited, because an ENAMETOOLONG error would reveal the folder's path. */
const UI_FILE = /^[a-z-]{1,40}\.(js|css|html)$/;

/** Returns the file's contents, or null if it does not exist. */
export async function readAsset(name: string): Promise<Uint8Array | null> {
  const place = PACKAGE_FILES.get(name);
  if (place !== undefined) {
    const [anchor, file = ""] = place;
    const bytes = await readFile(fileURLToPath(new URL(file, import.meta.resolve(anchor))));
    return MODULES.includes(anchor) ? withRelativeImports(bytes) : bytes;
  }
  const shared = SHARED_FILES.get(name);
  if (shared !== undefined) return bundleForBrowser(join(import.meta.dirname, shared));
  if (!UI_FILE.test(name)) return null;
  try {
    return await readFile(join(UI_FOLDER, name));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return null;
    throw error;
  }
}

/** Returns one JavaScript module, which includes everything that the file imports. */
async function bundleForBrowser(input: string): Promise<Uint8Array> {
  const { build } = await import("rolldown");
  const { output } = await build({
    input,
    platform: "browser",
    tsconfig: false,
    write: false,
    // The debug comments would reveal the paths of the files.
    experimental: { attachDebugInfo: "none" },
    output: { comments: false },
  });
  return Buffer.from(output[0].code);
}

/** `@codemirror/view` is served as `codemirror-view.js`. */
function fileNameOf(packageName: string): string {
  return `${packageName.replace("@", "").replace("/", "-")}.js`;
}

/**
 * Browsers cannot import a package by its name without an import map, which is an inline script
 * that the Content-Security-Policy forbids.
 */
function withRelativeImports(module: Buffer): Uint8Array {
  const imports = /^((?:import|export)\b[^;"']*\bfrom ?)["']([^"']+)["']/gm;
  const text = module.toString().replace(imports, (_, start: string, name: string) => {
    return `${start}"./${fileNameOf(name)}"`;
  });
  return Buffer.from(text);
}
