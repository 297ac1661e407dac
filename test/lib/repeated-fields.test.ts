/** The quick check that precedes the search for repeated fields. */
import { expect, test } from "vitest";
import { mayRepeatFields } from "../../src/lib/repeated-fields.ts";

const mayRepeat = (text: string): boolean => mayRepeatFields(text, JSON.parse(text));

test.each([
  '{"a":1,"a":2}',
  '{"a" :1,"a"\r\n\t:2}',
  '{"":1,"":2}',
  String.raw`{"a":1,"\u0061":2}`,
  String.raw`{"a\\":1,"a\\":2}`,
  String.raw`{"a\"":1,"a\"":2}`,
  '[{"a":1},{"b":{"c":1,"c":2}}]',
])("the repeated field in %s is not ruled out", (text) => {
  expect(mayRepeat(text)).toBe(true);
});

test.each([
  '{"key":"a","value":"http://b"}',
  '[{"a":1},{"a":{"a":2}}]',
  JSON.stringify({ value: '{"a":1,"a":2}' }),
])("a repeated field in %s is ruled out", (text) => {
  expect(mayRepeat(text)).toBe(false);
});

test("a deeply nested value does not overflow the stack", () => {
  const depth = 100_000;
  expect(mayRepeat(`${"[".repeat(depth)}{"a":1,"a":2}${"]".repeat(depth)}`)).toBe(true);
});
