/** The configuration file and the editor take the YAML that etcd's parser takes. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { yamlProblem } from "../../../../src/http/values/yaml-problem.ts";
import { parseConfigFile } from "../../../../src/server/config/etcd/yaml-file.ts";

function settingsOf(text: string): Record<string, string> {
  const { values } = parseConfigFile(text, "etcd.yml");
  return Object.fromEntries([...values].map(([flag, value]) => [flag, value.text]));
}

test("inside brackets and quotes, a line may have any indentation", async () => {
  const indentation = fc.constantFrom("", " ", "  ", "      ", "\t", " \t");
  const comment = fc.constantFrom("", "# c", " # c", "\t#");
  const forms = fc.constantFrom(
    ["[¶↵x,¶↵'y'¶↵]¶", "x,y"],
    ["[x↵y, z]¶", "x y,z"],
    ["'x↵y'¶", "x y"],
    ['"x\\↵y↵z"¶', "xy z"],
    ['["x↵y",↵z]', "x y,z"],
  );
  const property = fc.property(forms, indentation, comment, ([form, value], spaces, note) => {
    const written = form.replaceAll("↵", `\n${spaces}`).replaceAll("¶", note);
    const block = `peer-transport-security:\n  allowed-cn: ${written}\n  auto-tls: true\n`;
    const text = `${block}name: one\n  two\ndata-dir: |-\n  d\n`;
    expect(settingsOf(text)).toEqual({
      "peer-cert-allowed-cn": value,
      "peer-auto-tls": "true",
      name: "one two",
      "data-dir": "d",
    });
    expect(yamlProblem(text)).toBeNull();
  });
  await fc.assert(property, { numRuns: 50 });
});

test.each([
  ["name: >-# c\n  a\n", "a"],
  ["name: \"it\\'s \\\\'\"\n", "it's \\'"],
  ["name: a#b\n", "a#b"],
  ['name: |-\n  "\\\'"\n', '"\\\'"'],
  ["<<: {\nname: a\n}\n", "a"],
  ["<<: {name: a}\nname: b\n", "b"],
  ["!!merge <<: {name: a}\n", "a"],
  ["<<: [{name: a}, {name: b}]\n", "a"],
  ["<<: {name: a}\n<<: {max-wals: 5}\n", "a"],
  ["name: a\n<<: {name: a}\n", "a"],
  ["%YAML 1.1\n---\nname: no\n", "no"],
])("%j sets the name %j", (text, name) => {
  expect(settingsOf(text)).toMatchObject({ name });
  expect(parseConfigFile(text, "etcd.yml").warnings).toEqual([]);
  expect(yamlProblem(text)).toBeNull();
});

test.each(["name: a\n<<: {name: b}\n", "<<: {name: a}\n<<: {name: b}\n"])(
  "a merge replaces an earlier key, with a warning: %j",
  (text) => {
    expect(settingsOf(text)).toEqual({ name: "b" });
    expect(parseConfigFile(text, "etcd.yml").warnings).toEqual([
      'etcd.yml: as in etcd, the "<<" in line 2 replaces the earlier value of "name"',
    ]);
  },
);

test("a merge that repeats an earlier list causes no warning", () => {
  const text = "cipher-suites: [x, y]\n<<: {cipher-suites: [x, y]}\n";
  expect(parseConfigFile(text, "etcd.yml").warnings).toEqual([]);
});

test.each([
  ["name: 'a\ndata-dir: b\nmax-wals: 5\n", 1],
  ["name: 'a\nmax-wals: 5\ndata-dir: 'b'\n", 1],
  ["name: a\ncipher-suites: [x,\nmax-wals: 5\nlog-outputs: [y]\n", 2],
  ['name: "a\n---\nb"\n', 1],
  ["name: \"\\'\\'\\'\\'\\'\"\n]\n\n\n\n\n\nmax-wals: 5\n", 2],
  // etcd would drop the second line without a word.
  [" name: a\nauto-tls: true\n", 2],
])("%j has an error in line %i", (text, line) => {
  expect(() => settingsOf(text)).toThrow(`is not valid YAML (line ${line})`);
  expect(yamlProblem(text)).toMatchObject({ line });
});
