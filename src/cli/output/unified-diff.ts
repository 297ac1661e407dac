/** Formats the change of a value as a unified diff, for `history --diff` and `undo --diff`. */
import { Buffer } from "node:buffer";
import type { Step } from "../../client/undo/undo.ts";
import { mapPair, type Pair } from "../../http/values/compared-texts.ts";
import { diffTexts, type Hunk, isText } from "../../http/values/value-diff.ts";
import { escapeBeside, escapeInvisible } from "../../lib/invisible.ts";
import { oneLine } from "../../lib/text.ts";
import { type Change, lacksPrevious } from "./change-output.ts";
import { decodeUtf8, displayKey, displayValue } from "./display.ts";
import type { Colour, Output, Result } from "./output.ts";
import { pluralize } from "./units.ts";

interface Version {
  /** Or a word for a value that has no revision yet. */
  readonly revision: number | string;
  readonly bytes: Uint8Array;
}

const CONTEXT_LINES = 3;
const NO_NEWLINE = "\\ No newline at end of value";
const COLOURS: Readonly<Record<string, Colour>> = { "-": "red", "+": "green", "\\": "yellow" };

/** The change must have been read with its previous value. */
export function diffOfChange(change: Change): string[] {
  const { previous } = change;
  const after = change.type === "put" ? change : null;
  if (lacksPrevious(change)) return ["\\ The previous value is compacted."];
  const before = previous && { revision: previous.modRevision, bytes: previous.bytes };
  return unifiedDiff(displayKey(change), [before, after]);
}

/** What a step does to a key, if its value is from `revision`. It must have the current value. */
export function diffOfStep(step: Step, revision: Version["revision"]): string[] {
  const bytesOf = (text = ""): Uint8Array => Buffer.from(text, "latin1");
  const { key, action, value, currentValue, modRevision } = step;
  return unifiedDiff(displayValue(bytesOf(key)), [
    action === "create" ? null : { revision: modRevision, bytes: bytesOf(currentValue) },
    action === "delete" ? null : { revision, bytes: bytesOf(value) },
  ]);
}

/** Returns the lines of the diff. A version is null if the key does not exist. */
function unifiedDiff(key: string, versions: Pair<Version | null>): string[] {
  const [old, now] = versions;
  if (old !== null && now !== null && Buffer.compare(old.bytes, now.bytes) === 0) {
    return ["\\ The value is unchanged."];
  }
  const [before, after] = mapPair(versions, (each) => (each ? decodeUtf8(each.bytes) : ""));
  if (!isText(before) || !isText(after)) {
    const sizes = versions.map((each) => (each ? pluralize(each.bytes.length, "byte") : "no key"));
    return [`\\ Binary values differ: ${sizes.join(", then ")}.`];
  }
  if (before === after) return ["\\ The value is empty."];
  const { hunks, notes } = diffTexts([before, after], CONTEXT_LINES);
  const names = versions.map((each) => (each ? `${oneLine(key)}@${each.revision}` : "/dev/null"));
  // After a hunk, patch tools would take a note for the marker of a missing line feed.
  const head = [...notes.map((note) => `\\ ${note}`), `--- ${names[0]}`, `+++ ${names[1]}`];
  return [...head, ...hunks.flatMap(linesOf)];
}

function linesOf({ starts, blocks }: Hunk): string[] {
  const [from, to] = mapPair(starts, (start, side) => {
    const count = blocks.reduce((sum, { lines }) => sum + lines[side].length, 0);
    return `${count === 0 ? start : start + 1},${count}`;
  });
  const marked = (sign: string, lines: readonly string[]): string[] =>
    lines.flatMap((line) => {
      return line.endsWith("\n") ? sign + line.slice(0, -1) : [sign + line, NO_NEWLINE];
    });
  const body = blocks.flatMap(({ isChanged, lines: [before, after] }) => {
    return isChanged ? [...marked("-", before), ...marked("+", after)] : marked(" ", after);
  });
  const section = blocks.find(({ isChanged }) => isChanged)?.section ?? "";
  return [`@@ -${from} +${to} @@ ${section}`.trimEnd(), ...body];
}

/** Prints a result with its diff: below it, as the JSON field `diff`, or as the last raw column. */
export function printWithDiff(
  output: Output,
  { text, data, raw }: Result,
  lines: readonly string[],
): Promise<void> {
  const signed = (sign: string): string[] =>
    lines.filter((line) => line.startsWith(sign)).map((line) => line.slice(1));
  const escapers = new Map([
    ["-", escapeBeside(signed("+"))],
    ["+", escapeBeside(signed("-"))],
  ]);
  const shown = lines.map((line) => {
    const sign = line.charAt(0);
    const escape = escapers.get(sign);
    const escaped = escape === undefined ? escapeInvisible(line) : sign + escape(line.slice(1));
    const colour = COLOURS[sign];
    return colour === undefined ? escaped : output.colourize(colour, escaped);
  });
  const diff = `${lines.join("\n")}\n`;
  output.printUnescaped(`${text}\n${shown.join("\n")}\n`, { ...data, diff }, [...raw, diff]);
  return output.drain();
}
