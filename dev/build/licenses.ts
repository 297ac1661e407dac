/** Collects the licenses of the bundled packages, which must ship with the program. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { bundledPackages } from "./bundled-packages.ts";
import { type Notice, noticeOf } from "./license-text.ts";
import { swaggerUi } from "./swagger-ui.ts";

const ROOT = join(import.meta.dirname, "..", "..");

export function packageLicenses(): string {
  const swagger = swaggerUi();
  // Optional packages of other platforms are not installed, and so not built in.
  const installed = bundledPackages().filter(([path]) => existsSync(join(ROOT, path)));
  return [
    ...installed.map(([path, { version = "" }]) => section(noticeOf(join(ROOT, path)), version)),
    section(swagger, swagger.version),
    ...swagger.packages.map((notice) => section(notice, "in Swagger UI")),
  ].join("\n");
}

function section({ name, license, text }: Notice, version: string): string {
  return `=== ${name} ${version}: ${license}\n\n${text}\n`;
}
