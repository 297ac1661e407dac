/** Regenerates docs/openapi.json from the routes, as a part of `npm run docs`. */
import { writeFileSync } from "node:fs";
import packageJson from "../../package.json" with { type: "json" };
import { openApiDocument } from "./document.ts";

/** Values at this depth, such as a response or a schema field, are written on one line. */
const LINES_DEPTH = 5;

function linesOf(value: unknown, depth = 0): string {
  if (
    typeof value !== "object" ||
    value === null ||
    Array.isArray(value) ||
    depth === LINES_DEPTH
  ) {
    return JSON.stringify(value);
  }
  const space = "  ".repeat(depth);
  const fields = Object.entries(value).map(([name, field]) => {
    return `${space}  ${JSON.stringify(name)}: ${linesOf(field, depth + 1)}`;
  });
  return fields.length === 0 ? "{}" : `{\n${fields.join(",\n")}\n${space}}`;
}

// The round trip drops values that JSON omits, such as undefined.
const document: unknown = JSON.parse(JSON.stringify(openApiDocument(packageJson.version)));
writeFileSync(new URL("../../docs/openapi.json", import.meta.url), `${linesOf(document)}\n`);
