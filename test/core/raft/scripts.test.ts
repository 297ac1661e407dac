/**
 * Runs the golden scripts, each of which pins one schedule and its outcome. `UPDATE=1` rewrites the
 * expected output. Review that diff before keeping it.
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

  test.each(names)("%s starts with a description and lists its hazards", (name) => {
    const lines = readFileSync(join(folder, name), "utf8").split("\n");
    expect(lines[0]).toMatch(/^# \S/);
    expect(lines.some((line) => /^# Hazards: .+/.test(line))).toBe(true);
  });
});
