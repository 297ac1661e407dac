/** The console shows and edits values without changing them. */
import { expect, test } from "vitest";
import {
  normalizeLineEndings,
  revealInvisible,
  applyEdit,
} from "../../../src/http/console/exact-text.js";
import { indentJson, jsonTree } from "../../../src/http/values/json-tree.ts";

test("formatting JSON preserves digits, escapes, key order and duplicate keys", () => {
  const json = '{"b":1234567890123456789,"1":[1.0,{}],"b":"\\u00e4\\",]"}';
  expect(indentJson(jsonTree(json)).replace(/\s/g, "")).toBe(json);
  expect([jsonTree("{"), jsonTree("7"), jsonTree("[".repeat(500) + "]".repeat(500))]).toEqual([
    undefined,
    undefined,
    undefined,
  ]);
});

test.each([
  ["a\r\nb\r\n", "a\nb\n", "a\r\nb\r\n"],
  ["a\r\nb\r\n", "a\nx\ny\n", "a\r\nx\r\ny\r\n"],
  ["a\r\nb\nc\rd", "a\nB\nc\nd", "a\r\nB\nc\rd"],
  ["a\r\n\r\nb", "a\nb", "a\r\nb"],
  ["a\rb", "a\n\nb", "a\r\n\nb"],
])("%j edited to %j is saved as %j", (original, edited, saved) => {
  expect(applyEdit(original, edited)).toBe(saved);
  expect(normalizeLineEndings(saved)).toBe(edited);
});

test("control characters are visible", () => {
  expect(revealInvisible("a\r\n\t\u001b\u202e")).toBe("a␍\n\t␛\\u202e");
});

test("outside a diff, the spaces and marks of ordinary text are not escaped", () => {
  const text = "1\u3000東京 prix\u00a0: 5\u202f€ שלום\u200f!";
  expect(revealInvisible(text)).toBe(text);
});
