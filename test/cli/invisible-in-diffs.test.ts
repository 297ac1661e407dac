/** Two different lines never look the same in a diff, and ordinary text stays readable. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { Output } from "../../src/cli/output/output.ts";
import { printWithDiff } from "../../src/cli/output/unified-diff.ts";

function printed(use: (output: Output) => unknown): string {
  let text = "";
  use(new Output({ isTTY: true, write: (part) => (text += String(part)) }));
  return text;
}

function shown(before: string, after: string): string[] {
  const result = { text: "", data: {}, raw: [] };
  const text = printed((output) => printWithDiff(output, result, [`-${before}`, `+${after}`]));
  const lines = text.split("\n").slice(1, 3);
  return lines.map((line) => line.slice(1));
}

/** What a screen makes of a line. */
function onScreen(line: string): string {
  const drawn = line.replace(/[\p{Cf}\p{DI}]|(?!\t)\p{Cc}/gu, "").replace(/[\p{Z}\u2800]/gu, " ");
  let cells = "";
  for (const each of drawn.normalize()) {
    cells += each === "\t" ? " ".repeat(4 - (cells.length % 4)) : each;
  }
  return cells.trimEnd();
}

test("different lines look different", async () => {
  const hidden = "\r\u00a0\u00ad\u200b\u200c\u200d\u200e\u2060\u3000\u3164\ufe0f\u{e0041}";
  const visible = [...Array.from("aéرक字❤\\ \t\u0301\u2800"), "e\u0301", "\\u200b", "\\r", "    "];
  const piece = fc.constantFrom(...Array.from(hidden), ...visible, "");
  const text = fc.array(piece, { maxLength: 2 }).map((pieces) => pieces.join(""));
  const property = fc.property(fc.tuple(text, piece, piece, text), ([start, one, other, end]) => {
    const [before, after] = shown(start + one + end, start + other + end).map(onScreen);
    expect(before === after).toBe(one === other);
  });
  await fc.assert(property, { numRuns: 500 });
});

test.each([
  ["db", "db\u200e\u00ad\u2060", ["db", "db\\u200e\\u00ad\\u2060"]],
  ["db", "db\u{e0041}", ["db", "db\\u{e0041}"]],
  ["a\\u200b", "a\u200b", ["a\\\\u200b", "a\\u200b"]],
  ['x = "a\\n" + y', 'x  =  "a\\n"  +  y', ['x = "a\\n" + y', 'x  =  "a\\n"  +  y']],
  ["a C:\\temp b", "a\tC:\\temp\tb", ["a C:\\temp b", "a\\tC:\\temp\\tb"]],
  ["東京 1", "東京\u30001", ["東京 1", "東京\\u30001"]],
  ["a b", "a b ", ["a b", "a b\\u0020"]],
  ["    a", "\ta", ["    a", "\\ta"]],
  ["\ta", "\t\ta", ["\ta", "\t\ta"]],
  ["café", "cafe\u0301", ["café", "cafe\\u0301"]],
  ["میخواهم", "می\u200cخواهم", ["میخواهم", "می\\u200cخواهم"]],
  ["❤", "❤\ufe0f", ["❤", "❤\\ufe0f"]],
])("%j and %j are shown as %j", (before, after, expected) => {
  expect(shown(before, after)).toEqual(expected);
});

test.each([
  "C:\\temp\\new \t",
  "می\u200cخواهم",
  "क्\u200dष हिन्दी",
  "東京\u3000タワー。\u3000葛\u{e0100}",
  "\u3000第1\u3000ＡＢ\u3000\u3000（注）\u3000東京",
  "สวัสดี\u200bครับ",
  "👩🏽\u200d💻 ❤\ufe0f\u200d🔥 1\ufe0f\u20e3",
  "🏴\u{e0067}\u{e0062}\u{e0073}\u{e0063}\u{e0074}\u{e007f}",
])("%j stays readable", (text) => {
  expect(shown(`1 ${text}`, `2 ${text}`)).toEqual([`1 ${text}`, `2 ${text}`]);
  expect(printed((output) => output.value(Buffer.from(text)))).toBe(text);
});

test("outside a diff, a terminal shows the spaces and marks of ordinary text", async () => {
  const text = "1\u3000東京 prix\u00a0: 5\u202f€ שלום\u200f!";
  expect(printed((output) => output.value(Buffer.from(text)))).toBe(text);
  let table = "";
  const terminal = { isTTY: true, write: (part) => (table += String(part)) };
  await new Output(terminal).table([{ value: text }]);
  expect(table).toBe(`VALUE\n${text}\n`);
});
