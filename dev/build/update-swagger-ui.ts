/**
 * Regenerates notices/swagger-ui.json. Run it when the build asks for it, after an upgrade of
 * `@fastify/swagger-ui`. Swagger UI ships as one file that bundles about a hundred packages. Its
 * release lists their names but not their versions or licenses, so this script installs them.
 */
import { execFileSync } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { noticeOf, withoutRepeats } from "./license-text.ts";
import { installedSwaggerUi, SWAGGER_UI_FILE, type SwaggerUi } from "./swagger-ui.ts";

/** The packages that are bundled into the style sheet. */
const STYLES = ["normalize.css", "tachyons-sass"];

const version = installedSwaggerUi();
const folder = mkdtempSync(join(tmpdir(), "quorate-notices-"));
const pathOf = (...parts: readonly string[]) => join(folder, "node_modules", ...parts);
const readDist = (file: string) => readFileSync(pathOf("swagger-ui-dist", file), "utf8");

function install(...packages: readonly string[]): void {
  const flags = ["--ignore-scripts", "--omit=optional", "--legacy-peer-deps", "--no-audit"];
  execFileSync("npm", ["install", "--prefix", folder, ...flags, ...packages], { stdio: "inherit" });
}

try {
  install(`swagger-ui-dist@${version}`, `swagger-ui@^${version}`);
  const bundled = readDist("log.bundle-sizes.swagger-ui.txt").match(/^[@\w][^:\s]*(?=:)/gm) ?? [];
  const names = [...new Set([...bundled, ...STYLES])].toSorted();
  // The bundler adds some packages that Swagger UI does not depend on.
  install(...names.filter((name) => !existsSync(pathOf(name))));
  const own = noticeOf(pathOf("swagger-ui-dist"));
  const text = `${own.text}\n\n${readDist("swagger-ui-bundle.js.LICENSE.txt").trim()}`;
  const packages = withoutRepeats(names.map((name) => noticeOf(pathOf(name))));
  const result: SwaggerUi = { ...own, text, version, packages };
  writeFileSync(SWAGGER_UI_FILE, `${JSON.stringify(result, null, 2)}\n`);
} finally {
  rmSync(folder, { recursive: true });
}
