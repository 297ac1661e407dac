/** Checks that every mutant still applies to the source. */
import { readFileSync } from "node:fs";
import { stripTypeScriptTypes } from "node:module";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { catalogue } from "./catalogue.ts";
import { filesOf, mutate, hazardOf } from "./mutation.ts";

const root = join(import.meta.dirname, "../../..");
const ids = catalogue.map(({ id }) => id);

test("every mutant has a unique id that starts with its hazard code", () => {
  expect(new Set(ids).size).toBe(ids.length);
  for (const mutation of catalogue) {
    expect(mutation.id).toMatch(/^[A-Z]\d{1,2}(-[a-z]+)+$/);
    expect(hazardOf(mutation)).toMatch(/^[A-Z]\d+$/);
  }
});

describe("the mutant applies and the result parses", () => {
  test.each(catalogue.map((mutation) => [mutation.id, mutation] as const))(
    "%s",
    (_id, mutation) => {
      for (const file of filesOf(mutation)) {
        const sound = readFileSync(join(root, file), "utf8");
        const mutant = mutate(mutation, file, sound);
        expect(mutant).not.toBe(sound);
        expect(stripTypeScriptTypes(mutant)).not.toBe("");
      }
    },
  );
});
