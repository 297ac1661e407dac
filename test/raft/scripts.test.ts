/**
 * The golden scripts: each pins one schedule and what must come of it. `UPDATE=1` writes what they
 * print now; read the difference, and keep it only if it is understood and wanted.
 */
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { runScript } from "./script.ts";

const folder = join(import.meta.dirname, "scripts");
const names = readdirSync(folder).filter((name) => name.endsWith(".txt"));

describe("scripts", () => {
  test.each(names)("%s", (name) => {
    const path = join(folder, name);
    const expected = readFileSync(path, "utf8");
    const actual = runScript(expected);
    if (process.env["UPDATE"] === "1") writeFileSync(path, actual);
    else expect(actual).toBe(expected);
  });

  test.each(names)("%s says what it is for and which hazards it is about", (name) => {
    const lines = readFileSync(join(folder, name), "utf8").split("\n");
    expect(lines[0]).toMatch(/^# \S/);
    expect(lines.some((line) => /^# Hazards: .+/.test(line))).toBe(true);
  });
});
