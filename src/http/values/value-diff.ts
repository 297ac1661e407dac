/**
 * Compares two values by lines, with a limit on the work and on the size of the result.
 *
 * JSON is reformatted if it is on one line or its indentation has changed, without rounding
 * numbers. The search for shared lines is limited in lines and in time, and very large JSON is
 * compared as text.
 */
import { diffArrays } from "diff";
import { comparedTexts, mapPair, type Pair } from "./compared-texts.ts";

/**
 * Lines that are equal on both sides, or the lines that were removed and added in one place. Each
 * ends with a line feed, except the last of a value whose counterpart does end with one.
 */
export interface Block {
  readonly isChanged: boolean;
  readonly lines: Pair<readonly string[]>;
  /** The names of the JSON or YAML fields around a change, such as `services.db`. */
  readonly section: string;
}

/** Changes that are close to each other, with their context. */
export interface Hunk {
  /** The number of lines before the hunk. */
  readonly starts: Pair<number>;
  readonly blocks: Block[];
}

export interface ValueDiff {
  readonly hunks: readonly Hunk[];
  /** The numbers of removed and added lines, including those beyond the limit. */
  readonly counts: Pair<number>;
  /** Sentences about what the hunks do not show, such as a limit that was reached. */
  readonly notes: readonly string[];
}

/** The lines from `starts` up to `ends` have been replaced. */
interface Edit {
  readonly starts: Pair<number>;
  readonly ends: Pair<number>;
}

/** The limits on the search for equal lines between the first and the last change. */
const SEARCH_MS = 500;
const SEARCHED_LINES_MAX = 200_000;
/** The limit on the removed lines, and on the added ones, that a diff shows. */
const SHOWN_LINES_MAX = 5_000;
const LINE_CHARS_MAX = 10_000;
/** How far above a change the names of its section are looked for. */
const SECTION_LINES_MAX = 1_000;
const SECTION_CHARS_MAX = 100;

const LIMIT_NOTES = {
  search: "Limit reached: the values differ too much, so equal lines may be shown as changed.",
  lines: `Limit reached: at most ${SHOWN_LINES_MAX} removed and added lines each are shown.`,
  chars: `Limit reached: long lines are cut to ${LINE_CHARS_MAX} characters at their first change.`,
};

/** `text` is null if the value is not UTF-8. As in Git, a zero byte also makes a value binary. */
export function isText(text: string | null): text is string {
  return text !== null && !text.includes("\0");
}

/** `context` is the number of equal lines on each side of a change. A missing key has no text. */
export function diffTexts(values: Pair<string>, context: number): ValueDiff {
  if (values[0] === values[1]) return { hunks: [], counts: [0, 0], notes: [] };
  const { texts, isByFields, note } = comparedTexts(values);
  const notes = new Set(note === null ? [] : [note]);
  const hasLineFeed = texts.some((text) => text.endsWith("\n"));
  const sides = mapPair(texts, (text) => (text === "" ? [] : text.replace(/\n$/, "").split("\n")));
  const lacksLineFeed = mapPair(texts, (text) => hasLineFeed && !text.endsWith("\n"));
  const isUnended = (side: 0 | 1, at: number): boolean =>
    lacksLineFeed[side] && at === sides[side].length - 1;
  const compared = mapPair(sides, (lines, side) => {
    // A comma is added whenever a field is appended.
    if (isByFields) return lines.map((line) => (line.endsWith(",") ? line.slice(0, -1) : line));
    // No other line contains a line feed, so this one equals none of them.
    return isUnended(side, lines.length - 1) && lines.length > 0 ? lines.with(-1, "\n") : lines;
  });
  const blockOf = ({ starts, ends }: Edit, isChanged: boolean): Block => {
    const whole = mapPair(sides, (lines, side) => lines.slice(starts[side], ends[side]));
    const lines = mapPair(whole, (own, side) =>
      own.map((line, at) => {
        const other = isChanged ? whole[side === 0 ? 1 : 0][at] : undefined;
        if (line.length > LINE_CHARS_MAX) notes.add(LIMIT_NOTES.chars);
        const shown = excerpt(line, other ?? "", LINE_CHARS_MAX);
        return isUnended(side, starts[side] + at) ? shown : `${shown}\n`;
      }),
    );
    const side = whole[1].length > 0 ? 1 : 0;
    return { isChanged, lines, section: isChanged ? sectionOf(sides[side], starts[side]) : "" };
  };
  const span = changedSpan(compared);
  const found = editsIn(span, compared);
  if (found === null) notes.add(LIMIT_NOTES.search);
  const edits = found ?? [span];
  const counts = mapPair(sides, (_, side) => {
    return edits.reduce((sum, { starts, ends }) => sum + ends[side] - starts[side], 0);
  });
  const isCut = counts.some((count) => count > SHOWN_LINES_MAX);
  if (isCut) notes.add(LIMIT_NOTES.lines);
  const shown = isCut ? firstEdits(edits) : edits;
  // The lines after a cut are not equal, so they cannot be context.
  const end = isCut ? (shown.at(-1)?.ends[0] ?? 0) : sides[0].length;
  return { hunks: hunksOf(shown, { context, end }, blockOf), counts, notes: [...notes] };
}

/** Everything from the first difference to the last, in two strings or lists of lines. */
export function changedSpan(sides: Pair<ArrayLike<string>>): Edit {
  const [before, after] = sides;
  const shared = Math.min(before.length, after.length);
  let head = 0;
  while (head < shared && before[head] === after[head]) head++;
  let tail = 0;
  while (
    head + tail < shared &&
    before[before.length - 1 - tail] === after[after.length - 1 - tail]
  )
    tail++;
  return { starts: [head, head], ends: mapPair(sides, ({ length }) => length - tail) };
}

/** Cuts a long line to `charsMax` characters around its first difference from `other`. */
export function excerpt(line: string, other: string, charsMax: number): string {
  if (line.length <= charsMax) return line;
  const [head] = changedSpan([line, other]).starts;
  const start = Math.max(0, head - Math.floor(charsMax / 2));
  const end = start + charsMax;
  const text = line.slice(start, end).replace(/^\p{Surrogate}|\p{Surrogate}$/gu, "");
  return `${start > 0 ? "…" : ""}${text}${end < line.length ? "…" : ""}`;
}

/** Splits a span at its equal lines. Returns null if that is too much work. */
function editsIn(span: Edit, sides: Pair<readonly string[]>): Edit[] | null {
  const inside = mapPair(sides, (lines, side) => lines.slice(span.starts[side], span.ends[side]));
  if (inside.some(({ length }) => length === 0)) return [span];
  if (inside.some(({ length }) => length > SEARCHED_LINES_MAX)) return null;
  const parts = diffArrays(...inside, { timeout: SEARCH_MS });
  if (parts === undefined) return null;
  const edits: Edit[] = [];
  let at = span.starts;
  for (const { added, removed, count } of parts) {
    const ends = [at[0] + (added ? 0 : count), at[1] + (removed ? 0 : count)] as const;
    if (added || removed) {
      const adjacent = edits.at(-1)?.ends === at ? edits.pop() : undefined;
      edits.push({ starts: adjacent?.starts ?? at, ends });
    }
    at = ends;
  }
  return edits;
}

function firstEdits(edits: readonly Edit[]): Edit[] {
  const kept: Edit[] = [];
  let room: Pair<number> = [SHOWN_LINES_MAX, SHOWN_LINES_MAX];
  for (const { starts, ends: wanted } of edits) {
    const ends = mapPair(room, (lines, side) => Math.min(wanted[side], starts[side] + lines));
    kept.push({ starts, ends });
    room = mapPair(room, (lines, side) => lines - (ends[side] - starts[side]));
    if (room.includes(0)) break;
  }
  return kept;
}

/** `end` is the line of the earlier value at which the context must end. */
function hunksOf(
  edits: readonly Edit[],
  { context, end }: { readonly context: number; readonly end: number },
  blockOf: (span: Edit, isChanged: boolean) => Block,
): Hunk[] {
  const moved = (place: Pair<number>, lines: number): Pair<number> =>
    mapPair(place, (line) => line + lines);
  const hunks: Hunk[] = [];
  let isJoined = false;
  for (const [at, edit] of edits.entries()) {
    if (!isJoined) {
      const starts = moved(edit.starts, -Math.min(context, edit.starts[0]));
      hunks.push({ starts, blocks: [blockOf({ starts, ends: edit.starts }, false)] });
    }
    const next = edits[at + 1];
    const equalLines = (next?.starts[0] ?? end) - edit.ends[0];
    isJoined = next !== undefined && equalLines <= 2 * context;
    const ends = moved(edit.ends, isJoined ? equalLines : Math.min(context, equalLines));
    hunks.at(-1)?.blocks.push(blockOf(edit, true), blockOf({ starts: edit.ends, ends }, false));
  }
  return hunks;
}

/** The enclosing fields of a line are those above it with less indentation. */
function sectionOf(lines: readonly string[], line: number): string {
  const names: string[] = [];
  const headOf = (at: number): string => lines[at]?.slice(0, SECTION_CHARS_MAX) ?? "";
  let depth = headOf(line).search(/\S/);
  for (let at = line - 1; depth > 0 && at >= Math.max(0, line - SECTION_LINES_MAX); at--) {
    const head = headOf(at);
    // The dash of a YAML list counts as indentation.
    const indent = head.search(/[^\s-]/);
    if (indent === -1 || indent >= depth || head[indent] === "#") continue;
    depth = indent;
    const [, quoted, plain] = /^(?:"([^"]*)"|([^\s:"]+)) ?:/.exec(head.slice(indent)) ?? [];
    const name = quoted ?? plain;
    if (name !== undefined) names.unshift(name);
  }
  return names.join(".");
}
