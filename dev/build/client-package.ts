/**
 * Writes the package `quorate-client`: the client without the server. The optional argument is the
 * folder, `dist-client` by default.
 */
import { execFileSync } from "node:child_process";
import { copyFileSync, rmSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import about from "../../package.json" with { type: "json" };
import { bundleClient } from "./bundle.ts";
import { licensesOf } from "./licenses.ts";

const ROOT = join(import.meta.dirname, "..", "..");
/** The packages in the client's bundle. They have no dependencies. */
const BUILT_IN = ["eventsource-parser", "undici"];

const [, , given] = process.argv;
const folder = resolve(given ?? join(ROOT, "dist-client"));
if (given === undefined) rmSync(folder, { recursive: true, force: true });
const tsc = join(ROOT, "node_modules", ".bin", "tsc");
const args = ["--project", "tsconfig.client.json", "--outDir", folder];
execFileSync(tsc, args, { cwd: ROOT, stdio: "inherit" });
await bundleClient(join(folder, "index"));

const { version, license, type, engines } = about;
const manifest = {
  name: "quorate-client",
  version,
  description: "The client of Quorate, a linearizable, replicated key-value server.",
  license,
  type,
  // The client also runs on the later versions on which a node does not.
  engines: { node: engines.node.replace(/^\^([\d.]+) .*/, ">=$1") },
  // Node.js and bundlers use the ES module even for `require`, so a program has one QuorateError.
  exports: {
    types: "./index.d.ts",
    "module-sync": "./index.js",
    module: "./index.js",
    require: "./index.cjs",
    default: "./index.js",
  },
};
writeFileSync(join(folder, "package.json"), `${JSON.stringify(manifest, null, 2)}\n`);
writeFileSync(join(folder, "LICENSES"), licensesOf(BUILT_IN));
copyFileSync(join(ROOT, "LICENSE"), join(folder, "LICENSE"));
copyFileSync(join(ROOT, "docs", "CLIENT.md"), join(folder, "README.md"));
