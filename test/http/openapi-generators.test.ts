/** The rules that client generators need. The full tier also builds and runs such clients. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { openApiDocument, OPERATIONS } from "../../dev/openapi/document.ts";
import { durationPattern } from "../../dev/openapi/duration-pattern.ts";

const document = openApiDocument("1");
const { schemas } = document.components;

function objectsIn(value: unknown): object[] {
  if (typeof value !== "object" || value === null) return [];
  return [value, ...Object.values(value).flatMap(objectsIn)];
}

test("numbers have 64 bits, flags are not constants, and downloads are bytes", () => {
  const parts = objectsIn(document);
  const formats = (type: string) =>
    new Set(parts.filter((part) => part.type === type).map(({ format }) => format));
  expect(formats("integer")).toEqual(new Set(["int64"]));
  expect(formats("number")).toEqual(new Set(["double"]));
  expect(parts.filter((part) => part.type === "boolean" && "const" in part)).toEqual([]);
  const bytes = parts.flatMap((part) => part["application/octet-stream"]?.schema ?? []);
  expect(new Set(bytes.map(({ format }) => format))).toEqual(new Set(["binary"]));
});

test("no schema is named like a constructor of Go or a generic type of Python", () => {
  const names = Object.keys(schemas);
  expect(names.filter((name) => /^(New[A-Z]|(List|Dict|Set|Any)$)/.test(name))).toEqual([]);
});

test("responses allow new fields and error codes", () => {
  for (const name of ["KeyValue", "Status", "OperationResult", "WatchEvent", "Error"]) {
    const closed = objectsIn(schemas[name]).filter(
      (part) => "properties" in part && part.additionalProperties !== true,
    );
    expect(closed, name).toEqual([]);
  }
  expect(schemas.Error.properties.code).not.toHaveProperty("enum");
});

test("a query parameter has one type, and the server accepts each value in its range", async () => {
  const checked = new Set<string>();
  for (const { path, methods, query, watch } of OPERATIONS) {
    const parsers = { ...watch?.query.shape, ...query.shape };
    for (const { name, in: place, schema } of document.paths[path][methods[0]].parameters) {
      if (place !== "query") continue;
      expect(schema.type, name).toMatch(/^(string|integer|boolean)$/);
      const { pattern, minimum, maximum } = schema;
      const id = JSON.stringify([name, schema]);
      if (checked.has(id) || (pattern ?? minimum) === undefined) continue;
      checked.add(id);
      const values =
        pattern === undefined
          ? [minimum, maximum].map(String)
          : await fc.sample(fc.stringMatching(new RegExp(pattern)), { numRuns: 300, seed: 1 });
      // A pattern can limit a lease id to 20 digits, but not to 64 bits.
      const fitting = values.filter((value) => name !== "lease" || value.length < 20);
      const refused = fitting.filter((value) => !parsers[name].safeParse(value).success);
      expect(refused, `${path}?${name}`).toEqual([]);
    }
  }
  expect(checked.size).toBeGreaterThan(10);
});

test.each([1, 7, 10, 1_001, 60_000])("a duration's pattern ends exactly at %i ms", (maxMs) => {
  const pattern = new RegExp(durationPattern({ minMs: 1, maxMs }));
  const counts = Array.from({ length: 2 * maxMs + 2 }, (_, count) => count);
  expect(counts.filter((count) => pattern.test(`${count}ms`))).toEqual(counts.slice(1, maxMs + 1));
});
