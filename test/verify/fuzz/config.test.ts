/**
 * Fuzzes flags, variables and files. A configuration is accepted or rejected with a clear error.
 */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { InputError } from "../../../src/lib/input-error.ts";
import { settingsByFlag, variableOf } from "../../../src/server/config/settings.ts";
import { configWith } from "../../server/config/configuration.ts";
import { sized } from "../../support/sized.ts";

const flags = [...settingsByFlag.keys()];
const validValues = [
  ["n1", "127.0.0.1:4001", "[::1]:5001", "0.0.0.0:1", "http://a.test:1", "500", "50", "10"],
  ["n1=http://127.0.0.1:5001", "n1=http://a.test:1,n2=http://b.test:2", "info", "json", "/tmp/x"],
].flat();
const unusualValues = [
  ["", " ", "\0", "n1=", "=,=", "n1=http://a,n1=http://a", "http://u:p@a.test/", "http://a/b?c#d"],
  ["1e3", "-1", "0x10", "9".repeat(400), "[::", "::1:1", ":1", "a:65536", "__proto__", "\ud800"],
].flat();
const value = fc.oneof(
  fc.constantFrom(...validValues),
  fc.constantFrom(...unusualValues),
  fc.string(),
);
const known = (keys: readonly string[]) =>
  fc.dictionary(fc.constantFrom(...keys), value, { maxKeys: 4 });
const dictionary = (keys: readonly string[]) =>
  fc.dictionary(fc.oneof(fc.constantFrom(...keys), fc.string()), value, { maxKeys: 4 });
const file = fc.oneof(
  fc.constant(null),
  fc
    .oneof(
      fc.json(),
      fc.string(),
      dictionary(flags).map((all) => JSON.stringify(all)),
    )
    .map((text) => {
      return { path: "q.json", text };
    }),
);

const RUNS = sized(400, 1_600);

test("any configuration is accepted or rejected with an InputError", async () => {
  let used = 0;
  let refused = 0;
  await fc.assert(
    fc.property(known(flags), known(flags.map(variableOf)), file, (given, env, from) => {
      try {
        const config = configWith(given, env, from);
        used += 1;
        expect(config.electionMs).toBeGreaterThanOrEqual(5 * config.heartbeatMs);
        expect(config.initialCluster?.get(config.name) ?? config.peerUrl).toBe(config.peerUrl);
        expect(config.name).toMatch(/^[\w.-]{1,128}$/);
      } catch (error) {
        if (!(error instanceof InputError)) throw error;
        refused += 1;
        expect(error.message.length).toBeGreaterThan(10);
      }
    }),
    { numRuns: RUNS },
  );
  expect(Object.keys(Object.prototype)).toEqual([]);
  expect(used).toBeGreaterThan(RUNS / 40);
  expect(refused).toBeGreaterThan(RUNS / 4);
});
