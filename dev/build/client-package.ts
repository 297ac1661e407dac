/** Writes the package `quorate-client` into `dist-client`: the client without the server. */
import { execFileSync } from "node:child_process";
import { copyFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import about from "../../package.json" with { type: "json" };

const ROOT = join(import.meta.dirname, "..", "..");
const FOLDER = join(ROOT, "dist-client");

rmSync(FOLDER, { recursive: true, force: true });
execFileSync("tsc", ["--project", "tsconfig.client.json"], { cwd: ROOT, stdio: "inherit" });

const { version, license, type, engines, devDependencies: versions } = about;
const manifest = {
  name: "quorate-client",
  version,
  description: "The client of Quorate, a linearizable, replicated key-value server.",
  license,
  type,
  engines,
  exports: { types: "./index.d.ts", default: "./index.js" },
  dependencies: {
    // A version range lets users get fixes and deduplicate the package.
    "eventsource-parser": `^${versions["eventsource-parser"]}`,
    // The client imports files that another version may move (src/client/undici.ts).
    undici: versions.undici,
  },
};
writeFileSync(join(FOLDER, "package.json"), `${JSON.stringify(manifest, null, 2)}\n`);
copyFileSync(join(ROOT, "LICENSE"), join(FOLDER, "LICENSE"));
copyFileSync(join(ROOT, "docs", "CLIENT.md"), join(FOLDER, "README.md"));
