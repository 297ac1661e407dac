/** Two values side by side, with the lines that differ highlighted. */
import { html, useEffect, useMemo, useRef } from "./html.js";
import { hexDump, decodeUtf8 } from "./bytes.js";
import { revealChanges, revealContext } from "./exact-text.js";
import { bytes, plural } from "./format.js";
import { useSlice } from "./hooks.js";
import { Pager } from "./components.js";
import { changedSpan, diffTexts, isText } from "./value-diff.js";

const PAGE = 200;
/** Unchanged lines that are shown on each side of a change. */
const CONTEXT = 5;
const HEX_LINE_BYTES = 16;
/** Binary values are compared for this many bytes, from their first difference. */
const HEX_BYTES_MAX = 256_000;
export const SIDES = ["removed", "added"];

/** `values` are two byte strings, or null for a key that does not exist. */
export function binaryNote(values) {
  const sizes = values.map((value) => (value === null ? "no key" : plural(value.length, "byte")));
  return `Binary values differ: ${sizes.join(", then ")}.`;
}

/** `firstLine` is the number of lines before those that were compared. */
function diffOf(values) {
  const both = values.map((value) => value ?? "");
  const texts = both.map(decodeUtf8);
  if (texts.every(isText)) return { ...diffTexts(texts, CONTEXT), firstLine: 0 };
  const firstLine = Math.max(0, Math.floor(changedSpan(both).starts[0] / HEX_LINE_BYTES) - CONTEXT);
  const start = firstLine * HEX_LINE_BYTES;
  const end = start + HEX_BYTES_MAX;
  const dumps = both.map((value) => hexDump(value.slice(start, end), start).join("\n"));
  const { notes, ...diff } = diffTexts(dumps, CONTEXT);
  const isCut = both[0].slice(end) !== both[1].slice(end);
  const limits = isCut ? [`Limit reached: only ${bytes(HEX_BYTES_MAX)} are compared.`] : [];
  return { ...diff, notes: [binaryNote(values), ...limits, ...notes], firstLine };
}

/** Pairs the lines of a block. A side without a line has undefined. */
export function rowsOfBlock({ lines: [left, right], ...about }) {
  const length = Math.max(left.length, right.length);
  return Array.from({ length }, (_, at) => ({ ...about, lines: [left[at], right[at]] }));
}

function revealBlock(block) {
  const { isChanged, lines } = block;
  const shown = isChanged ? revealChanges(lines) : lines.map((own) => own.map(revealContext));
  return { ...block, lines: shown };
}

/** Each hunk starts with a row that has its `heading`, unless it starts at the first line. */
function rowsOf({ hunks, firstLine }) {
  return hunks.flatMap(({ starts, blocks }) => {
    const line = firstLine + starts[1] + 1;
    const { section } = blocks.find(({ isChanged }) => isChanged);
    const heading = `From line ${line}${section && `, with a change in ${section}`}`;
    const rows = blocks.map(revealBlock).flatMap(rowsOfBlock);
    return [...(line > 1 ? [{ heading }] : []), ...rows];
  });
}

/** One of two changed lines from `revealChanges`, in which the part that differs is marked. */
export function ChangedLine({ lines, side }) {
  const own = lines[side];
  const ending = !own.endsWith("\n") && html`<small> (no final newline)</small>`;
  const both = lines.map((line = own) => Array.from(line.replace(/\n$/, "")));
  const { starts, ends } = changedSpan(both);
  const part = (from, to) => both[side].slice(from, to).join("");
  const changed = part(starts[side], ends[side]);
  return [part(0, starts[side]), changed && html`<b>${changed}</b>`, part(ends[side]), ending];
}

function Row({ heading, lines, isChanged }) {
  if (heading) return html`<p class="skipped">${revealContext(heading)}</p>`;
  return lines.map((line, side) => {
    if (line === undefined) return html`<pre class="wide-only"></pre>`;
    if (!isChanged) return html`<pre class=${side === 0 && "wide-only"}>${line}</pre>`;
    return html`<pre class=${SIDES[side]}><${ChangedLine} lines=${lines} side=${side} /></pre>`;
  });
}

/** Long lines wrap, which can push the first change out of a box that scrolls. */
function scrollToChange(box) {
  const line = box?.querySelector(".removed, .added");
  if (!line) return;
  const mark = line.querySelector("b") ?? line.nextElementSibling?.querySelector("b") ?? line;
  const top = mark.getBoundingClientRect().top - box.getBoundingClientRect().top + box.scrollTop;
  box.scrollTop = top > 0.8 * box.clientHeight ? top - box.clientHeight / 2 : 0;
}

/** `left` and `right` are byte strings, or null for a key that does not exist. */
export function Comparison({ left, right, titles }) {
  const diff = useMemo(() => diffOf([left, right]), [left, right]);
  // The page is redrawn several times a second, but elements that stay the same are skipped.
  const rows = useMemo(() => rowsOf(diff).map((row) => html`<${Row} ...${row} />`), [diff]);
  const { shown, offset, pager } = useSlice(rows, PAGE);
  const box = useRef(null);
  useEffect(() => scrollToChange(box.current), [diff, offset]);
  if (left === right) return html`<p class="empty">There is no difference.</p>`;
  return html`
    <div class="comparison" ref=${box} tabindex="0" role="group" aria-label="Comparison">
      ${[left, right].map((value, side) => {
        const about =
          value === null ? "no key" : `${plural(diff.counts[side], "line")} ${SIDES[side]}`;
        return html`<h3>${titles[side]} <small>${about}</small></h3>`;
      })}
      ${diff.notes.map((note) => html`<p class="note">${note}</p>`)}
      ${shown}
    </div>
    <${Pager} label="lines" ...${pager} />
  `;
}
