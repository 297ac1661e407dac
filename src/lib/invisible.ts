/**
 * The rule of diffs for characters that a screen does not show, or shows like others. The console
 * shares this file with the command line.
 */
import { escapeCharacter } from "./text.ts";

/** Control, format, private and unassigned characters, spaces, and the blank of Braille. */
const HIDDEN = String.raw`[\p{C}\p{Z}\p{Default_Ignorable_Code_Point}\u2800]`;

/** The places where a hidden character is a part of ordinary text. */
const ORDINARY = [
  // The wide space of Chinese and Japanese can follow any character.
  String.raw`[ \t\n\u3000]`,
  // Joiners shape the letters of scripts without case, such as Persian and Hindi, and join emoji.
  String.raw`(?<=[\p{Lo}\p{M}\p{Extended_Pictographic}\p{Emoji_Modifier}])[\u200c\u200d]`,
  String.raw`(?<=[\p{Lo}\p{Extended_Pictographic}])\p{Variation_Selector}|\ufe0f\u20e3`,
  // Tags spell the region of a flag.
  String.raw`(?<=\u{1f3f4}[\u{e0030}-\u{e007a}]{0,6})[\u{e0030}-\u{e007a}]{0,6}\u{e007f}`,
  // These scripts have their own space between words.
  String.raw`(?<=[\p{sc=Thai}\p{sc=Lao}\p{sc=Khmer}\p{sc=Myanmar}])\u200b(?=\p{Lo})`,
];

/** The source of a regular expression with the flag `u`, which matches one character. */
const INVISIBLE = `(?=${HIDDEN})(?!${ORDINARY.join("|")})[^]`;

/** Compiled at the first use, as that would slow the start of every command. */
let patterns: { readonly hidden: RegExp; readonly invisible: RegExp } | undefined;

function compiled(): NonNullable<typeof patterns> {
  return (patterns ??= {
    hidden: new RegExp(`(?![ \\t])${HIDDEN}`, "gu"),
    invisible: new RegExp(INVISIBLE, "gu"),
  });
}

/** Writes a character visibly. */
type Notation = (character: string) => string;

/** Keeps line feeds and tabs. */
export function escapeInvisible(text: string, notation: Notation = escapeCharacter): string {
  return /[^ -~\t\n]/.test(text) ? text.replace(compiled().invisible, notation) : text;
}

/**
 * Returns a function like `escapeInvisible` for the lines on one side of a diff. `others` are the
 * changed lines of the other side. Where a line would look like one of them, it is spelled out.
 * No line has a line feed.
 */
export function escapeBeside(
  others: readonly string[],
  notation: Notation = escapeCharacter,
): (line: string) => string {
  const lookOf = (line: string): string => {
    const drawn = escapeInvisible(line, notation).replaceAll("\u3000", " ");
    const letters = drawn.replace(compiled().hidden, "").normalize();
    return letters.replace(/[ \t]+/g, " ").trim();
  };
  const byLook = Map.groupBy(new Set(others), lookOf);
  return (line) => {
    const twin = byLook.get(lookOf(line))?.find((other) => other !== line);
    if (twin === undefined) return escapeInvisible(line, notation);
    const shown = escapeInvisible(spelledOut(line, twin), notation);
    if (shown !== escapeInvisible(spelledOut(twin, line), notation)) return shown;
    // One line has the text of an escape where the other has the character.
    return escapeInvisible(spelledOut(line, twin, { hasFalseEscape: true }), notation);
  };
}

/** Escapes whatever can be mistaken between the first and the last difference from `twin`. */
function spelledOut(line: string, twin: string, { hasFalseEscape = false } = {}): string {
  const [own, other] = [Array.from(line), Array.from(twin)];
  const shared = Math.min(own.length, other.length);
  let head = 0;
  while (head < shared && own[head] === other[head]) head++;
  let tail = 0;
  while (head + tail < shared && own.at(-1 - tail) === other.at(-1 - tail)) tail++;
  const lastInk = own.findLastIndex((character) => /\S/.test(character));
  const differsOnlyInTabs = line.replaceAll("\t", "") === twin.replaceAll("\t", "");
  const isComposed = line === line.normalize();
  const isUnclear = (character: string, at: number): boolean => {
    if (character === " ") return at > lastInk || own[at + 1] === "\t";
    if (character === "\t") return at > lastInk || !differsOnlyInTabs;
    if (/[!-~]/.test(character)) return hasFalseEscape && character === "\\";
    return !isComposed || character.search(compiled().hidden) !== -1;
  };
  const spelled = own.map((character, at) => {
    const differs = at >= head && at < own.length - tail;
    return differs && isUnclear(character, at) ? escapeCharacter(character) : character;
  });
  return spelled.join("");
}
