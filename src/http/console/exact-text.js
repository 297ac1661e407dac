/** Shows and edits text exactly. Browsers would hide characters and convert line endings. */
import { escapeBeside, escapeInvisible } from "./invisible.js";

/** The control characters of ASCII have symbols, such as ␍. */
function symbolOf(character) {
  if (character >= " ") return escapeInvisible(character);
  return String.fromCharCode(0x2400 + character.charCodeAt(0));
}

/** Replaces control characters, and those that reorder the text, by visible symbols. */
export function revealInvisible(text) {
  return text.replace(/(?![\n\t])[\p{Cc}\u202a-\u202e\u2066-\u2069\ufeff]/gu, symbolOf);
}

/** Reveals a preview or an unchanged line of a diff, by the same rule as the changed lines. */
export function revealContext(text) {
  return escapeInvisible(text, symbolOf);
}

/** Reveals the removed and the added lines of a diff, so that different ones look different. */
export function revealChanges(sides) {
  const bare = sides.map((lines) => lines.map((line) => line.replace(/\n$/, "")));
  return sides.map((lines, side) => {
    const reveal = escapeBeside(bare[1 - side], symbolOf);
    return lines.map((line, at) => reveal(bare[side][at]) + (line.endsWith("\n") ? "\n" : ""));
  });
}

/** Normalizes line endings to LF, as the editor does. */
export function normalizeLineEndings(text) {
  return text.replace(/\r\n?/g, "\n");
}

/** `all` has the ending of each line. `usual` is for a break in the last line, which has none. */
export function lineEndingsOf(text) {
  return { all: text.match(/\r\n?|\n/g) ?? [], usual: /\r?\n/.exec(text)?.[0] ?? "\n" };
}

/** Gives the lines of a normalized text their endings. */
export function withLineEndings(text, { all }) {
  if (all.every((ending) => ending === "\n")) return text;
  const lines = text.split("\n");
  const ended = lines.map((line, at) => {
    // A lone CR and an LF that now follows it must remain two line endings.
    const wouldJoin = all[at] === "\r" && lines[at + 1] === "" && all[at + 1] === "\n";
    return line + (wouldJoin ? "\r\n" : (all[at] ?? ""));
  });
  return ended.join("");
}

function countLineFeeds(text) {
  return text.split("\n").length - 1;
}

/** Narrows an edit to the line feeds between its first and its last difference. */
function changedLineFeeds({ line, removed, inserted, own }) {
  if (own) return { start: line, end: line + countLineFeeds(removed), added: own.length, own };
  const shared = Math.min(removed.length, inserted.length);
  let head = 0;
  while (head < shared && removed[head] === inserted[head]) head += 1;
  let tail = 0;
  while (head + tail < shared && removed.at(-1 - tail) === inserted.at(-1 - tail)) tail += 1;
  const inside = (text) => countLineFeeds(text.slice(head, text.length - tail));
  const start = line + countLineFeeds(removed.slice(0, head));
  return { start, end: start + inside(removed), added: inside(inserted) };
}

/**
 * The line endings after the edits `{ line, removed, inserted }` of a normalized text, which are in
 * order. An edit may bring its `own` endings. Other new lines reuse those that the edits remove, so
 * a line that is moved keeps its ending, or else take that of the line which they break.
 */
export function endingsAfter(endings, edits) {
  const { all, usual } = endings;
  const spans = edits.map(changedLineFeeds).filter(({ start, end, added }) => end + added > start);
  if (spans.length === 0) return endings;
  const spare = spans.flatMap(({ start, end }) => all.slice(start, end)).reverse();
  const parts = spans.flatMap(({ start, end, added, own }, at) => [
    all.slice(spans[at - 1]?.end ?? 0, start),
    own ?? Array.from({ length: added }, () => spare.pop() ?? all[end] ?? usual),
  ]);
  return { ...endings, all: [...parts, all.slice(spans.at(-1).end)].flat() };
}

/** The endings of the lines that an edit removes. */
export function removedEndings({ all }, { line, removed }) {
  return all.slice(line, line + countLineFeeds(removed));
}

/** Applies one edit of a textarea, which reports only its whole text, normalized. */
export function applyEdit(original, edited) {
  const edit = { line: 0, removed: normalizeLineEndings(original), inserted: edited };
  return withLineEndings(edited, endingsAfter(lineEndingsOf(original), [edit]));
}

/**
 * Gives a text the layout of `formatted`, which has the same characters apart from white space. The
 * blank lines around it stay, and so does the ending of each line that remains.
 */
export function withLayout(text, formatted) {
  const endOfEachLine = (normalized) => {
    let count = 0;
    return normalized.split("\n").map((line) => (count += line.replace(/\s/g, "").length));
  };
  const { all, usual } = lineEndingsOf(text);
  const places = endOfEachLine(normalizeLineEndings(text));
  const endingAt = new Map(all.map((ending, at) => [places[at], ending]).reverse());
  const kept = endOfEachLine(formatted).map((place) => endingAt.get(place) ?? usual);
  const inner = withLineEndings(formatted, { all: kept.slice(0, -1) });
  const [start] = /^(?:\s*[\r\n\ufeff])?/.exec(text);
  return start + inner + text.slice(text.trimEnd().length);
}
