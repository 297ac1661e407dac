/** The formatting of command output for terminals and pipes. */
import { expect, test } from "vitest";
import { escapeForTerminal, Output } from "../../src/cli/output.ts";
import { oneLine } from "../../src/lib/text.ts";

function printedBy(
  isTTY: boolean,
  use: (output: Output) => void,
  hasColors: () => boolean = () => false,
): string {
  let text = "";
  use(new Output({ isTTY, hasColors, write: (part) => (text += String(part)) }));
  return text;
}

const rows = [
  { name: "n1", role: "leader", term: 12 },
  { name: "n2", role: null, term: null },
];

test("prints text and tables at a terminal", () => {
  expect(printedBy(true, (output) => output.print("blue", { value: "blue" }))).toBe("blue\n");
  expect(printedBy(true, (output) => output.table(rows))).toBe(
    "NAME  ROLE    TERM\nn1    leader  12\nn2    -       -\n",
  );
});

test("prints JSON lines in a pipe", () => {
  expect(printedBy(false, (output) => output.print("blue", { value: "blue" }))).toBe(
    '{"value":"blue"}\n',
  );
  expect(printedBy(false, (output) => output.table(rows))).toBe(
    '{"name":"n1","role":"leader","term":12}\n{"name":"n2","role":null,"term":null}\n',
  );
});

test("uses colours only at a terminal that supports them", () => {
  const paint = (output: Output) => {
    output.printUnescaped(output.colourize("green", "put"), { event: "put" });
  };
  expect(printedBy(true, paint, () => true)).toBe("\u001b[32mput\u001b[39m\n");
  expect(printedBy(true, paint)).toBe("put\n");
  expect(printedBy(false, paint, () => true)).toBe('{"event":"put"}\n');
});

test("a terminal gets escape sequences as text, and a pipe gets the exact bytes", () => {
  const text = "a\u001b[2J\r\n\tb\u202e";
  expect(printedBy(true, (output) => output.print(text, {}))).toBe("a\\u001b[2J\\r\n\tb\\u202e\n");
  expect(printedBy(true, (output) => output.value(Buffer.of(0x1b, 0xff)))).toBe("\\u001b\\xff");
  expect(printedBy(false, (output) => output.value(Buffer.from(text)))).toBe(text);
});

test("escapeForTerminal keeps lines and spaces, so that a printed command can be copied", () => {
  expect(escapeForTerminal("get 'a\u00a0b'\n\t\r")).toBe("get 'a\u00a0b'\n\t\\r");
});

test("oneLine escapes tabs, line feeds and escape sequences", () => {
  expect(oneLine("a\tb\nc\u001b[2J\u009b1m€")).toBe("a\\tb\\nc\\u001b[2J\\u009b1m€");
});
