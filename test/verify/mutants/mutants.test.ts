/** Checks that the mutants of the core still apply to the source, or all in a thorough run. */
import { spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { stripTypeScriptTypes } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { sized } from "../../support/sized.ts";
import { catalogue } from "./catalogue.ts";
import { run } from "./command.ts";
import { filesOf, mutate, hazardOf } from "./mutation.ts";
import { sampleOf } from "./sample.ts";

const root = join(import.meta.dirname, "../../..");
const ids = catalogue.map(({ id }) => id);
const ofCore = catalogue.filter((each) =>
  filesOf(each).some((file) => file.startsWith("src/core/")),
);
const checked = sized(ofCore, catalogue);

test("every mutant has a unique id that starts with its hazard code", () => {
  expect(new Set(ids).size).toBe(ids.length);
  for (const mutation of catalogue) {
    expect(mutation.id).toMatch(/^[A-Z]\d{1,2}(-[a-z]+)+$/);
    expect(hazardOf(mutation)).toMatch(/^[A-Z]\d+$/);
  }
});

test("mutants apply, parse, and use only names that exist", () => {
  const folder = mkdtempSync(join(tmpdir(), "quorate-mutants-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  for (const mutation of checked) {
    for (const [at, file] of filesOf(mutation).entries()) {
      const write = () => {
        const sound = readFileSync(join(root, file), "utf8");
        const mutant = mutate(mutation, file, sound);
        expect(mutant).not.toBe(sound);
        writeFileSync(join(folder, `${mutation.id}.${at}.mjs`), stripTypeScriptTypes(mutant));
      };
      expect.soft(write, mutation.id).not.toThrow();
    }
  }
  const config = {
    categories: { correctness: "off" },
    env: { builtin: true, node: true },
    rules: { "no-undef": "error" },
  };
  writeFileSync(join(folder, ".oxlintrc.json"), JSON.stringify(config));
  const linter = [join(root, "node_modules/.bin/oxlint"), "--format=json"];
  const { stdout } = spawnSync(process.execPath, linter, { cwd: folder, encoding: "utf8" });
  const { diagnostics, number_of_files } = JSON.parse(stdout);
  expect(diagnostics.map(({ filename, message }) => `${filename}: ${message}`)).toEqual([]);
  expect(number_of_files).toBeGreaterThanOrEqual(checked.length);
});

test("the tests that mutants name exist", () => {
  const named = catalogue.flatMap(({ tests = [] }) => tests);
  expect(named.filter((path) => !existsSync(join(root, path)))).toEqual([]);
});

test("a sample has distinct mutants, and depends only on its seed", () => {
  const sample = sampleOf(catalogue, 20, "a");
  expect(new Set(sample).size).toBe(20);
  expect(sampleOf(catalogue.toReversed(), 20, "a")).toEqual(sample);
  expect(sampleOf(catalogue, 20, "b")).not.toEqual(sample);
});

test("the tests of a mutant do not write to the report of the release check", async () => {
  vi.stubEnv("TEST_REPORT", "report.json");
  onTestFinished(() => void vi.unstubAllEnvs());
  const args = ["--print", "process.env.TEST_REPORT"];
  const { output } = await run(process.execPath, args, { cwd: root, timeoutMs: 60_000 });
  expect(output).toContain("undefined");
});
