/**
 * `make audit`: checks the bundled packages for known vulnerabilities. They are development
 * dependencies, which `npm audit --omit=dev` skips, so the audit runs on a generated project that
 * depends on exactly these packages. Arguments are passed on to `npm audit`.
 */
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { bundledPackages, packageNameFromPath } from "./bundled-packages.ts";
import { swaggerUi } from "./swagger-ui.ts";

const swagger = swaggerUi();
const shipped = [
  ...bundledPackages().map(([path, { version }]) => ({ name: packageNameFromPath(path), version })),
  // Advisories use either of Swagger UI's package names.
  ...[swagger.name, "swagger-ui"].map((name) => ({ name, version: swagger.version })),
];
// Uses aliases, because several versions of one package may be bundled.
const dependencies: Record<string, string> = {};
const packages: Record<string, object> = { "": { dependencies } };
for (const { name, version } of shipped) {
  dependencies[`${name}-${version}`] = `npm:${name}@${version}`;
  packages[`node_modules/${name}-${version}`] = { name, version };
}

const folder = mkdtempSync(join(tmpdir(), "quorate-audit-"));
try {
  const write = (file: string, json: object) => {
    writeFileSync(join(folder, file), JSON.stringify(json));
  };
  write("package.json", { dependencies });
  write("package-lock.json", { lockfileVersion: 3, packages });
  const args = ["audit", "--package-lock-only", ...process.argv.slice(2)];
  const { status, error } = spawnSync("npm", args, { cwd: folder, stdio: "inherit" });
  if (error !== undefined) throw error;
  process.exitCode = status ?? 1;
} finally {
  rmSync(folder, { recursive: true });
}
