/** Swagger UI and the packages that it bundles, none of which are in package-lock.json. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Notice } from "./license-text.ts";

export interface SwaggerUi extends Notice {
  readonly version: string;
  readonly packages: readonly Notice[];
}

export const SWAGGER_UI_FILE = join(import.meta.dirname, "notices", "swagger-ui.json");

/** The version in the file that the program serves. */
export function installedSwaggerUi(): string {
  const manifest = import.meta.resolve("@fastify/swagger-ui/package.json");
  const bundle = readFileSync(new URL("static/swagger-ui-bundle.js", manifest), "utf8");
  const version = /PACKAGE_VERSION:"([^"]+)"/.exec(bundle)?.[1];
  if (version === undefined) throw new Error("swagger-ui-bundle.js names no version");
  return version;
}

/** Throws if the recorded notices belong to another version. */
export function swaggerUi(): SwaggerUi {
  const recorded = JSON.parse(readFileSync(SWAGGER_UI_FILE, "utf8")) as SwaggerUi;
  if (recorded.version === installedSwaggerUi()) return recorded;
  throw new Error("Swagger UI has changed: run node dev/build/update-swagger-ui.ts");
}
