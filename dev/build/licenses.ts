/** Collects the licenses of the bundled packages, which must ship with the program. */
import { join } from "node:path";
import { installedPackages } from "./bundled-packages.ts";
import { type Notice, noticeOf } from "./license-text.ts";
import { swaggerUi } from "./swagger-ui.ts";

const ROOT = join(import.meta.dirname, "..", "..");

export function packageLicenses(): string {
  const swagger = swaggerUi();
  return [
    ...installedPackages().map(([path, { version = "" }]) =>
      section(noticeOf(join(ROOT, path)), version),
    ),
    section(swagger, swagger.version),
    ...swagger.packages.map((notice) => section(notice, "in Swagger UI")),
  ].join("\n");
}

function section({ name, license, text }: Notice, version: string): string {
  return `=== ${name} ${version}: ${license}\n\n${text}\n`;
}
