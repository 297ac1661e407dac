/**
 * Writes a small package.json for each bundled package. Vulnerability scanners look for those, and
 * read neither the bundle nor a bill of materials inside an image.
 */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { installedPackages, packageNameFromPath } from "./bundled-packages.ts";
import { swaggerUi } from "./swagger-ui.ts";

/** `folder` must not be called node_modules, which npm leaves out of a package. */
export function writeManifests(folder: string): void {
  const packages = installedPackages().map(([path, entry]) => {
    return { ...entry, name: packageNameFromPath(path) };
  });
  for (const { name, version, license } of [...packages, swaggerUi()]) {
    const own = join(folder, `${name}@${version}`);
    mkdirSync(own, { recursive: true });
    writeFileSync(join(own, "package.json"), `${JSON.stringify({ name, version, license })}\n`);
  }
}
