/** Collects the licenses of the bundled packages, which must ship with the program. */
import { join } from "node:path";
import { installedPackages, type LockfileEntry, packageNameFromPath } from "./bundled-packages.ts";
import { type Notice, noticeOf } from "./license-text.ts";
import { swaggerUi } from "./swagger-ui.ts";

const ROOT = join(import.meta.dirname, "..", "..");

export function packageLicenses(): string {
  const swagger = swaggerUi();
  return [
    ...installedPackages().map(installedSection),
    section(swagger, swagger.version),
    ...swagger.packages.map((notice) => section(notice, "in Swagger UI")),
  ].join("\n");
}

/** The licenses of some of the bundled packages. */
export function licensesOf(names: readonly string[]): string {
  const packages = installedPackages().filter(([path]) =>
    names.includes(packageNameFromPath(path)),
  );
  return packages.map(installedSection).join("\n");
}

function installedSection([path, { version = "" }]: readonly [string, LockfileEntry]): string {
  return section(noticeOf(join(ROOT, path)), version);
}

function section({ name, license, text }: Notice, version: string): string {
  return `=== ${name} ${version}: ${license}\n\n${text}\n`;
}
