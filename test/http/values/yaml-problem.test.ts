/** The editor's check of YAML. */
import { expect, test } from "vitest";
import { yamlProblem } from "../../../src/http/values/yaml-problem.ts";

test.each([
  "",
  "# only a comment\n",
  "a: 1\n---\na: 2\n",
  "base: &base {a: 1}\nown:\n  <<: *base\n  a: 2\n",
  '200: a\n"200": b\ntrue: c\n"true": d\n',
  "name: !Ref Bucket\n",
  "9007199254740992: a\n9007199254740993: b\n",
])("%j is valid", (text) => {
  expect(yamlProblem(text)).toBeNull();
});

test.each([
  ["a: 1\nb: [1, 2\n", 2, /this \[ is not closed/],
  ["a: [\n  {x: 1,\n  {y: 2}\n]\n", 2, /this \{ is not closed/],
  ["true: a\nTrue: b\n", 2, /duplicate/],
  ["16: a\n0x10: b\n", 2, /duplicate/],
  ["a:\n\tb: 1\n", 2, /Tabs are not allowed/],
  ["a:\n  b: 1\n c: 2\n", 3, /same column/],
  ["a: 1\n---\nb:\n  c: 1\n  'c': 2\n", 5, /duplicate/],
  ["a: &x 1\n---\nb: *x\n", 3, /no anchor/],
])("%j has an error in line %i", (text, line, why) => {
  expect(yamlProblem(text)).toEqual({ line, why: expect.stringMatching(why) });
});

test.each(["[", "- "])("nesting with %j that overflows the stack is an error", (start) => {
  expect(yamlProblem(`${start.repeat(10_000)}a\nb`)).toMatchObject({ line: 1 });
});
