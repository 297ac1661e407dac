/** Checks that the commands and routes in the manual exist. */
import { globSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import openapi from "../../docs/openapi.json" with { type: "json" };
import about from "../../package.json" with { type: "json" };
import { sectionOf, textOf } from "./manual.ts";

const pages = globSync(["*.md", "docs/*.md"], { cwd: join(import.meta.dirname, "..", "..") });
const all = pages.map(textOf).join("\n");
const named = (pattern: RegExp) => [...all.matchAll(pattern)].map(([, name]) => name);

test("the top of the README has the commands to run and test the project", () => {
  const [firstScreen] = textOf("README.md").split("\n## ");
  expect(firstScreen).toMatch(/^make run\b/m);
  expect(firstScreen).toMatch(/^make test /m);
});

test("the page of recipes has at most 1,800 words", () => {
  expect(textOf("docs/RECIPES.md").trim().split(/\s+/).length).toBeLessThanOrEqual(1_800);
});

test("every make target and npm script that a page names exists", () => {
  const targets = new Set(named(/(?:`|^|\$ )make ([a-z][a-z0-9-]*)/gm));
  expect(targets.size).toBeGreaterThan(5);
  for (const target of targets) expect(textOf("Makefile")).toMatch(new RegExp(`^${target}:`, "m"));
  const scripts = named(/npm run (?:--silent |-s )?([a-z][a-z0-9:-]*)/g);
  expect(Object.keys(about.scripts)).toEqual(expect.arrayContaining(scripts));
});

test("every image tag and release file that a page names has the current version", () => {
  const versions = new Set(named(/quorate[:@-](\d+\.\d+\.\d+)/g));
  expect([...versions]).toEqual([about.version]);
});

test("the table of routes in docs/API.md has every operation, and no other", () => {
  const rows = sectionOf(textOf("docs/API.md"), "Routes").matchAll(/^\|(`.*?)\|(.*?)\|/gm);
  const listed = [...rows].flatMap(([, paths, methods]) => {
    return paths.split(", ").flatMap((path) => methods.split(", ").map((m) => `${m} ${path}`));
  });
  const real = Object.entries(openapi.paths)
    .filter(([path]) => !/^\/($|docs|ui|openapi)/.test(path))
    .flatMap(([path, operations]) => {
      const methods = Object.keys(operations).filter((method) => method !== "head");
      return methods.map((method) => `${method.toUpperCase()} \`${path}\``);
    });
  expect(listed.sort()).toEqual(real.sort());
});
