/** Describes requests for the OpenAPI document: parameters, headers, bodies and examples. */
import { z } from "zod";
import { REQUEST_HEADERS, type RequestHeader } from "../../src/http/headers.ts";
import type { RouteDescription, Example } from "../../src/http/route.ts";
import { must } from "../../src/lib/assert.ts";
import { PARAMETERS } from "./parameters.ts";

/** A route as the document describes it. */
export interface Operation extends RouteDescription {
  readonly query: z.ZodObject;
  readonly body?: z.ZodType | undefined;
  /** The variant of this route for `Accept: text/event-stream`. */
  readonly watch?: { readonly query: z.ZodObject } | undefined;
}

/** The server URL in examples. */
const EXAMPLE_SERVER = "http://127.0.0.1:4001";
const JSON_TYPE = "application/json";

const PATH_TEXTS: Readonly<Record<string, string>> = {
  key: "any text of 1 to 1024 bytes in UTF-8; longer keys can be named in bodies",
  file: "the file name",
  id: "the id of a lease",
  member: "the member name",
  name: "the lock name: any text",
};

/**
 * The request headers, as shared parameters. Examples go in the description, because the `/docs`
 * page would send the values of `example`, such as `If-Match: *`.
 */
export function headerParameters() {
  const described = Object.entries(REQUEST_HEADERS).map(([name, { text, example, ...limits }]) => {
    const description = `${text}. For example: ${example}`;
    const schema = { type: "string" as const, ...(limits as object) };
    return [name, { name, in: "header" as const, description, schema }] as const;
  });
  return Object.fromEntries(described.filter(([name]) => isParameter(name)));
}

/** The path, query and header parameters of an operation. */
export function parametersOf({ headers, ...operation }: Operation) {
  return {
    requestParams: { path: pathParameters(operation), query: queryParameters(operation) },
    parameters: headers.filter(isParameter).map((name: RequestHeader) => {
      return { $ref: `#/components/parameters/${name}` };
    }),
  };
}

/** The request body: a JSON schema with an example, and any raw media types. */
export function bodyOf(body: z.ZodType, { bytes = {}, isBodyOptional, example }: Operation) {
  const json = { schema: body, ...(example.body !== undefined && { example: example.body }) };
  const others = Object.entries(bytes).map(([type, schema]) => [type, { schema }] as const);
  const content = { [JSON_TYPE]: json, ...Object.fromEntries(others) };
  return { required: isBodyOptional !== true, content };
}

/** Formats the example as a curl command. */
export function curlExample({ url, body }: Example, method: string): string {
  const parts = ["curl"];
  if (method !== "get") parts.push("-X", method.toUpperCase());
  if (body !== undefined) parts.push("--json", `'${JSON.stringify(body)}'`);
  return [...parts, `'${EXAMPLE_SERVER}${url}'`].join(" ");
}

/** OpenAPI derives Accept from the response media types, so it must not be a parameter. */
function isParameter(header: string): boolean {
  return header !== "Accept";
}

function pathParameters({ path }: Pick<Operation, "path">) {
  const names = [...path.matchAll(/\{(\w+)\}/g)].map(([, name = ""]) => name);
  const shape = names.map((name) => {
    const description = must(PATH_TEXTS[name], `no text for {${name}}`);
    return [name, z.string().min(1).meta({ description })] as const;
  });
  return z.object(Object.fromEntries(shape));
}

/** Adds a description to each query parameter's schema, and marks the watch-only ones. */
function queryParameters({ query, watch, paramDescriptions = {} }: Omit<Operation, "headers">) {
  const shape: Record<string, z.ZodType> = {};
  for (const [name, schema] of Object.entries({ ...watch?.query.shape, ...query.shape })) {
    const meaning = must(
      paramDescriptions[name] ?? PARAMETERS[name],
      `no text for the parameter ${name}`,
    );
    const only = Object.hasOwn(query.shape, name) ? "" : "; with Accept: text/event-stream only";
    const type = schema as z.ZodType;
    const form = formOf(type);
    const description = `${meaning}${only}${form === undefined ? "" : ` (${form})`}`;
    shape[name] = type.meta({ description });
  }
  return z.object(shape);
}

/** The schema's own description of its format. */
function formOf(schema: z.ZodType): string | undefined {
  const inner = schema instanceof z.ZodOptional ? (schema.unwrap() as z.ZodType) : schema;
  return inner.meta()?.description;
}
