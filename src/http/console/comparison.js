/** Two values side by side, with the lines that differ highlighted. */
import { diffArrays } from "./lib/diff/array.js";
import { html, useMemo } from "./html.js";
import { hexDump, decodeUtf8 } from "./bytes.js";
import { indentJson, jsonTree, revealInvisible } from "./exact-text.js";
import { plural } from "./format.js";
import { useSlice } from "./hooks.js";
import { Pager } from "./components.js";

const PAGE = 200;
/** Unchanged lines that are shown on each side of a change. */
const CONTEXT = 5;
/** The timeout of the diff, after which the values are shown as entirely different. */
const DIFF_MS = 500;

/** The lines of both values. JSON is indented, unless that would hide the only difference. */
function linesOf(values) {
  const texts = values.map((value) => decodeUtf8(value ?? ""));
  if (texts.includes(null)) return { sides: values.map((value) => hexDump(value ?? "")) };
  const pretty = texts.map((text, side) => {
    const tree = jsonTree(text);
    return values[side] === null ? "" : tree && indentJson(tree);
  });
  const isJson = !pretty.includes(undefined) && pretty[0] !== pretty[1];
  const sides = (isJson ? pretty : texts).map((text, side) => {
    return values[side] === null ? [] : text.split("\n");
  });
  return { sides, isJson };
}

/** Rows of `{ lines: [left, right], isChanged }`, or `{ skipped }` for a run of equal lines. */
function rowsOf(values) {
  const { sides, isJson } = linesOf(values);
  // Ignore trailing commas in JSON, which change whenever a line is appended.
  const [a, b] = isJson ? sides.map((all) => all.map((line) => line.replace(/,$/, ""))) : sides;
  const parts = diffArrays(a, b, { timeout: DIFF_MS }) ?? [
    { removed: true, count: a.length },
    { added: true, count: b.length },
  ];
  const rows = [];
  const at = [0, 0];
  let changed = [0, 0];
  const take = (counts, isChanged) => {
    for (let line = 0; line < Math.max(...counts); line += 1) {
      const lines = counts.map((count, side) => (line < count ? sides[side][at[side]++] : null));
      rows.push({ lines, isChanged });
    }
  };
  for (const { added, removed, count } of parts) {
    if (added || removed) {
      changed[added ? 1 : 0] += count;
      continue;
    }
    take(changed, true);
    changed = [0, 0];
    const start = rows.length;
    take([count, count], false);
    const skipped = count - 2 * CONTEXT;
    if (skipped > 1) rows.splice(start + CONTEXT, skipped, { skipped });
  }
  take(changed, true);
  return rows;
}

/** `left` and `right` are byte strings, or null for a key that does not exist. */
export function Comparison({ left, right, titles }) {
  const rows = useMemo(() => (left === right ? [] : rowsOf([left, right])), [left, right]);
  const { shown, pager } = useSlice(rows, PAGE);
  if (left === right) return html`<p class="empty">There is no difference.</p>`;
  return html`
    <div class="comparison" tabindex="0" role="group" aria-label="Comparison">
      ${[left, right].map((value, side) => {
        return html`<h3>${titles[side]} <small>${value === null && "(no key)"}</small></h3>`;
      })}
      ${shown.map(({ lines, isChanged, skipped }) => {
        if (skipped) return html`<p class="skipped">${plural(skipped, "unchanged line")}</p>`;
        return lines.map((line, side) => {
          const kind = isChanged && line !== null ? ["removed", "added"][side] : "";
          return html`<pre class=${kind}>${revealInvisible(line ?? "")}</pre>`;
        });
      })}
    </div>
    <${Pager} label="lines" ...${pager} />
  `;
}
