/** The formatting of command output for terminals and pipes. */
import * as fc from "fast-check";
import { expect, onTestFinished, test, vi } from "vitest";
import {
  displayValue,
  escapeForTerminal,
  previewValue,
  truncate,
} from "../../src/cli/output/display.ts";
import { Output } from "../../src/cli/output/output.ts";
import { oneLine } from "../../src/lib/text.ts";

async function printedBy(
  isTTY: boolean,
  use: (output: Output) => unknown,
  hasColors: () => boolean = () => false,
): Promise<string> {
  let text = "";
  await use(new Output({ isTTY, hasColors, write: (part) => (text += String(part)) }));
  return text;
}

const rows = [
  { name: "n1", role: "leader", term: 12 },
  { name: "n2", role: null, term: null },
];

test("prints text and tables at a terminal", async () => {
  expect(await printedBy(true, (output) => output.print("blue", { value: "blue" }))).toBe("blue\n");
  expect(await printedBy(true, (output) => output.table(rows))).toBe(
    "NAME  ROLE    TERM\nn1    leader  12\nn2    -       -\n",
  );
});

test("aligns columns by the width that a terminal gives each character", async () => {
  const wide = ["東京", "e\u0301", "👍", "ab…", "abcde"].map((key) => ({ key, version: 1 }));
  expect(await printedBy(true, (output) => output.table(wide))).toBe(
    "KEY    VERSION\n東京   1\ne\u0301      1\n👍     1\nab…    1\nabcde  1\n",
  );
});

test.each([
  ["हिन्दी", 5],
  ["भारत", 4],
  ["தமிழ்", 4],
  ["สวัสดี", 4],
])("in %s, only the marks that take space count as columns", async (name, width) => {
  expect(await printedBy(true, (output) => output.table([{ language: name, n: 1 }]))).toBe(
    `LANGUAGE  N\n${name}${" ".repeat(10 - width)}1\n`,
  );
});

test("a table does not need Intl.Segmenter, which crashes without ICU's full data", async () => {
  const segment = vi.spyOn(Intl.Segmenter.prototype, "segment");
  onTestFinished(() => segment.mockRestore());
  const names = ["Zürich", "한국".normalize("NFD")];
  const table = names.map((city) => ({ city, n: 1 }));
  expect(await printedBy(true, (output) => output.table(table))).toBe(
    `CITY    N\nZürich  1\n${names[1]}    1\n`,
  );
  expect(segment).not.toHaveBeenCalled();
});

test("prints JSON lines in a pipe", async () => {
  expect(await printedBy(false, (output) => output.print("blue", { value: "blue" }))).toBe(
    '{"value":"blue"}\n',
  );
  expect(await printedBy(false, (output) => output.table(rows))).toBe(
    '{"name":"n1","role":"leader","term":12}\n{"name":"n2","role":null,"term":null}\n',
  );
});

test("a long list is written at once, in whole lines that a pipe does not divide", () => {
  const writes: string[] = [];
  const output = new Output({ write: (part) => writes.push(String(part)) });
  const keys = Array.from({ length: 20_000 }, (_, number) => `東京/${number}`);
  const unused = () => expect.unreachable("only the printed format is built");
  output.printAll(keys, { data: (key) => ({ key }), text: unused, raw: unused });
  expect(writes.join("")).toBe(keys.map((key) => `{"key":"${key}"}\n`).join(""));
  expect(writes.length).toBeLessThan(keys.length / 100);
  for (const write of writes) {
    expect(write.at(-1)).toBe("\n");
    expect(Buffer.byteLength(write)).toBeLessThanOrEqual(4_096);
  }
});

test("the preview of a value is the start of its whole text", async () => {
  const character = fc.constantFrom("a", "é", "€", "👍");
  const runs = fc.array(fc.tuple(character, fc.nat(100)), { maxLength: 3 });
  const ending = fc.constantFrom(Buffer.of(), Buffer.of(0xff));
  await fc.assert(
    fc.property(runs, ending, (given, end) => {
      const text = given.map(([each, count]) => each.repeat(count)).join("");
      const bytes = Buffer.concat([Buffer.from(text), end]);
      expect(previewValue(bytes)).toBe(truncate(displayValue(bytes)));
    }),
  );
});

test("uses colours only at a terminal that supports them", async () => {
  const paint = (output: Output) => {
    output.printUnescaped(output.colourize("green", "put"), { event: "put" });
  };
  expect(await printedBy(true, paint, () => true)).toBe("\u001b[32mput\u001b[39m\n");
  expect(await printedBy(true, paint)).toBe("put\n");
  expect(await printedBy(false, paint, () => true)).toBe('{"event":"put"}\n');
});

test("a terminal gets escape sequences as text, and a pipe gets the exact bytes", async () => {
  const text = "a\u001b[2J\r\n\tb\u202e";
  expect(await printedBy(true, (output) => output.print(text, {}))).toBe(
    "a\\u001b[2J\\r\n\tb\\u202e\n",
  );
  expect(await printedBy(true, (output) => output.value(Buffer.of(0x1b, 0xff)))).toBe(
    "\\u001b\\xff",
  );
  expect(await printedBy(false, (output) => output.value(Buffer.from(text)))).toBe(text);
});

test("escapeForTerminal keeps lines and spaces, so that a printed command can be copied", () => {
  expect(escapeForTerminal("get 'a\u00a0b'\n\t\r")).toBe("get 'a\u00a0b'\n\t\\r");
});

test("oneLine escapes tabs, line feeds and escape sequences", () => {
  expect(oneLine("a\tb\nc\u001b[2J\u009b1m€")).toBe("a\\tb\\nc\\u001b[2J\\u009b1m€");
});
