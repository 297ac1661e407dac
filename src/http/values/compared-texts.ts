/**
 * Chooses the form in which two values are compared, so that a new layout does not hide a changed
 * setting. If the layout is the only difference, the values are compared as they are.
 */
import { indentJson, jsonTree, looksLikeJson } from "./json-tree.ts";

export type Pair<Item> = readonly [before: Item, after: Item];

export interface ComparedTexts {
  readonly texts: Pair<string>;
  /** Whether the texts are JSON that was indented for the comparison. */
  readonly isByFields: boolean;
  /** Says what the lines of a diff do not show. */
  readonly note: string | null;
}

/** JSON with more commas and opening brackets is compared as text. */
const FIELDS_MAX = 300_000;
const ONLY_SPACING = "Only the spacing differs.";

export function mapPair<From, To>(
  pair: Pair<From>,
  map: (item: From, side: 0 | 1) => To,
): Pair<To> {
  return [map(pair[0], 0), map(pair[1], 1)];
}

/** The texts must differ. That of a missing key is empty. */
export function comparedTexts(texts: Pair<string>): ComparedTexts {
  const withLf = mapPair(texts, (text) => text.replaceAll("\r\n", "\n"));
  const [from, to] = mapPair(texts, lineEndingOf);
  if (withLf[0] === withLf[1]) {
    return { texts, isByFields: false, note: `Only the line endings differ: ${from}, then ${to}.` };
  }
  const byFields = asFields(texts);
  if (byFields !== null) return byFields;
  // Mixed line endings stay, so that the diff shows which of them have changed.
  if (from === "mixed" || to === "mixed") return { texts, isByFields: false, note: null };
  const hasNewEndings = from !== null && to !== null && from !== to;
  const note = hasNewEndings ? `The line endings differ too: ${from}, then ${to}.` : null;
  return { texts: withLf, isByFields: false, note };
}

function lineEndingOf(text: string): "LF" | "CRLF" | "mixed" | null {
  const hasLf = /(?<!\r)\n/.test(text);
  if (text.includes("\r\n")) return hasLf ? "mixed" : "CRLF";
  return hasLf ? "LF" : null;
}

/** Returns null unless the texts are JSON that is on one line, or whose indentation has changed. */
function asFields(texts: Pair<string>): ComparedTexts | null {
  const present = texts.filter((text) => text !== "");
  const layouts = new Set(
    present.map((text) => /\r?\n[ \t]*/.exec(text.trim())?.[0] ?? "one line"),
  );
  if (layouts.size === 1 && !layouts.has("one line")) return null;
  if (!present.every(looksLikeJson)) return null;
  if (present.some((text) => text.split(/[,[{]/, FIELDS_MAX).length === FIELDS_MAX)) {
    const note = "Limit reached: there are too many fields, so the values are compared as text.";
    return { texts, isByFields: false, note };
  }
  const [before, after] = mapPair(texts, (text) => (text === "" ? "" : jsonTree(text)));
  if (before === undefined || after === undefined) return null;
  const indented = mapPair([before, after], (tree, side) => {
    return (texts[side].startsWith("\ufeff") ? "\ufeff" : "") + indentJson(tree);
  });
  if (indented[0] === indented[1]) return { texts, isByFields: false, note: ONLY_SPACING };
  const note = layouts.size > 1 ? "The spacing differs too." : null;
  return { texts: indented, isByFields: true, note };
}
