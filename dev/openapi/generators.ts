/**
 * Adapts the document to client generators. Zod's schemas describe how the server parses a request
 * and what it sends today. A generated client needs plain types, and must outlive a release.
 */
import { durationPattern, type DurationBounds } from "./duration-pattern.ts";

/** The parts of a JSON Schema, or of any other object of the document, that are read here. */
interface Part {
  [keyword: string]: unknown;
  $ref?: string;
  type?: string;
  description?: string;
  anyOf?: Part[];
  properties?: Record<string, Part>;
  schema?: Part;
  "x-documented-as"?: Part;
  "x-duration"?: DurationBounds;
}

const SCHEMAS = "#/components/schemas/";
/** `ttl` in a query: `keep`, or from 0.1 seconds to nine digits. */
const TTL_TEXT = String.raw`^(keep|[1-9][0-9]{0,8}(\.[0-9]{1,9})?|0\.[1-9][0-9]{0,8})$`;

/** Changes the document in place. */
export function adaptToGenerators(document: object): void {
  const steps = [replaceSchema, mergeAlternatives, describeDefaults, widenType, quoteTtl];
  for (const step of steps) partsOf(document).forEach(step);
  openResponses(document);
}

/** All objects in a value, each before its children. */
function partsOf(value: unknown): Part[] {
  if (typeof value !== "object" || value === null) return [];
  return [value as Part, ...Object.values(value).flatMap(partsOf)];
}

/** Applies the annotations of `src/http/params.ts`. */
function replaceSchema(part: Part): void {
  const { "x-documented-as": replacement, "x-duration": bounds } = part;
  if (bounds !== undefined) part["pattern"] = durationPattern(bounds);
  delete part["x-duration"];
  if (replacement === undefined) return;
  for (const keyword of Object.keys(part)) if (keyword !== "description") delete part[keyword];
  Object.assign(part, replacement);
}

/**
 * Turns a union of objects with one field each, such as an operation of a transaction, into one
 * object with exactly one of these fields. Languages without unions get a plain type for it.
 */
function mergeAlternatives(part: Part): void {
  const hasOneField = ({ properties = {}, type }: Part) =>
    type === "object" && Object.keys(properties).length === 1;
  if (part.anyOf?.every(hasOneField) !== true) return;
  const fields = part.anyOf.flatMap(({ properties = {} }) => Object.entries(properties));
  delete part.anyOf;
  Object.assign(part, {
    type: "object",
    properties: Object.fromEntries(fields),
    minProperties: 1,
    maxProperties: 1,
    additionalProperties: false,
  });
}

/** Moves the default of each field into its description, as generators take it for required. */
function describeDefaults({ properties = {} }: Part): void {
  for (const field of Object.values(properties)) {
    if (!("default" in field)) continue;
    const text = `${JSON.stringify(field["default"])} by default`;
    field.description = [field.description, text].filter(Boolean).join("; ");
    delete field["default"];
  }
}

/** Go and Java use 32 bits for a number without a format. Java cannot compile a constant flag. */
function widenType(part: Part): void {
  if (part.type === "boolean") delete part["const"];
  if (part.type === "integer") part["format"] = "int64";
  if (part.type === "number") part["format"] = "double";
}

/** Generated clients cannot put a union into a URL. */
function quoteTtl(part: Part): void {
  if (part["in"] !== "query" || part["name"] !== "ttl") return;
  part.schema = { type: "string", pattern: TTL_TEXT };
}

/**
 * Later releases add fields and error codes. Go and Java refuse new fields unless the schema allows
 * them explicitly, and all three refuse a value that an enum lacks.
 */
function openResponses(document: object): void {
  const { schemas } = (document as { components: { schemas: Record<string, Part> } }).components;
  const responses = partsOf(document).map((part) => part["responses"]);
  // The loop also visits the parts that it adds.
  const parts = new Set(partsOf([responses, schemas["WatchEvent"]]));
  for (const part of parts) {
    if (part["additionalProperties"] === false) part["additionalProperties"] = true;
    delete part["maxProperties"];
    if (part.$ref?.startsWith(SCHEMAS) !== true) continue;
    for (const inner of partsOf(schemas[part.$ref.slice(SCHEMAS.length)])) parts.add(inner);
  }
  const code = schemas["Error"]?.properties?.["code"] ?? {};
  code["examples"] = code["enum"];
  delete code["enum"];
}
