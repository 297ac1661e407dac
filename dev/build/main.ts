/**
 * Builds the program into `dist`, as an npm package without dependencies. `npm run build` adds the
 * type declarations.
 */
import { copyFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import about from "../../package.json" with { type: "json" };
import { bundle } from "./bundle.ts";
import { packageLicenses } from "./licenses.ts";
import { writeManifests } from "./manifests.ts";
import { bundleTesting } from "./testing.ts";

const ROOT = join(import.meta.dirname, "..", "..");
const DIST = join(ROOT, "dist");

rmSync(DIST, { recursive: true, force: true });
await bundle(DIST);
await bundleTesting(DIST);
// The program acts as etcd under this name. It is not listed in `bin`, because that would shadow or
// conflict with an installed etcd. The separate package quorate-etcd installs it.
const etcd = '#!/usr/bin/env node\nimport "./quorate.js";\n';
writeFileSync(join(DIST, "etcd.js"), etcd, { mode: 0o755 });
const { name, version, description, license, type, engines } = about;
const manifest = {
  name,
  version,
  description,
  license,
  type,
  engines,
  bin: { quorate: "quorate.js" },
  // The same exports as those of the repository, relative to this folder.
  exports: JSON.parse(JSON.stringify(about.exports).replaceAll("./dist/", "./")) as unknown,
};
writeFileSync(join(DIST, "package.json"), `${JSON.stringify(manifest, null, 2)}\n`);
for (const file of ["README.md", "LICENSE"]) copyFileSync(join(ROOT, file), join(DIST, file));
writeFileSync(join(DIST, "LICENSES"), packageLicenses());
writeManifests(join(DIST, "bundled"));
