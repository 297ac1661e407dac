/** The formatting of command output for terminals and pipes. */
import { expect, test } from "vitest";
import { escapeForTerminal, Output } from "../../src/cli/output.ts";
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
  const wide = ["東京", "e\u0301", "👍", "abcde"].map((key) => ({ key, version: 1 }));
  expect(await printedBy(true, (output) => output.table(wide))).toBe(
    "KEY    VERSION\n東京   1\ne\u0301      1\n👍     1\nabcde  1\n",
  );
});

test("prints JSON lines in a pipe", async () => {
  expect(await printedBy(false, (output) => output.print("blue", { value: "blue" }))).toBe(
    '{"value":"blue"}\n',
  );
  expect(await printedBy(false, (output) => output.table(rows))).toBe(
    '{"name":"n1","role":"leader","term":12}\n{"name":"n2","role":null,"term":null}\n',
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
