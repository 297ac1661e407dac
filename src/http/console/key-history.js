/** The versions of a key, with what each has changed. */
import { html } from "./html.js";
import { decodeUtf8, keyLabel } from "./bytes.js";
import { binaryNote, ChangedLine, Comparison, rowsOfBlock, SIDES } from "./comparison.js";
import { Pager, Status, Table } from "./components.js";
import { openDialog } from "./dialog.js";
import { revealInvisible } from "./exact-text.js";
import { plural } from "./format.js";
import { unlessHidden } from "./hidden-values.js";
import { usePages } from "./hooks.js";
import { readKey } from "./key-api.js";
import { REVISION_COLUMNS, withTime } from "./revision-times.js";
import { keysHash } from "./routes.js";
import { state } from "./store.js";
import { planAndAsk } from "./undo-dialog.js";
import { diffTexts, excerpt, isText } from "./value-diff.js";
import { previewOf } from "./values.js";

const PAGE = 10;
/** The pairs of changed lines in a row of the table, and the length of each. */
const SUMMARY_PAIRS = 3;
const SUMMARY_CHARS = 60;

/** Resolves to null for the first version, and to undefined if the previous one is compacted. */
async function readPrevious({ key, version, revision }, signal) {
  try {
    return version === 1 ? null : await readKey(key, revision - 1, signal);
  } catch (error) {
    if (error.code === "REVISION_COMPACTED") return undefined;
    throw error;
  }
}

/** Reads a page of versions, from `newest` backwards. `next` is the newest of the next page. */
async function readVersions(newest, signal) {
  const items = [];
  let item = newest;
  while (item && items.length < PAGE) {
    const previous = await readPrevious(item, signal);
    items.push({ ...item, previous, summary: summaryOf(item, previous) });
    item = previous;
  }
  return { items, next: item ?? null, isCompacted: item === undefined };
}

function summaryOf(item, previous) {
  if (!previous) {
    const text = previous === null ? "Created" : "The previous value is compacted.";
    return html`<p>${text}</p><pre class="start">${previewOf(item)}</pre>`;
  }
  if (previous.value === item.value) return html`<p>The value is unchanged.</p>`;
  const values = [previous.value, item.value];
  const texts = values.map(decodeUtf8);
  if (!texts.every(isText)) return html`<p>${binaryNote(values)}</p>`;
  const { hunks, counts, notes } = diffTexts(texts, 0);
  const pairs = hunks.flatMap(({ blocks }) => blocks.flatMap(rowsOfBlock)).slice(0, SUMMARY_PAIRS);
  const more = counts[0] + counts[1] - pairs.flatMap(({ lines }) => lines).filter(Boolean).length;
  return html`
    ${notes.map((note) => html`<p>${note}</p>`)}
    ${pairs.map(({ lines, section }, at) => {
      const isNew = section !== (pairs[at - 1]?.section ?? "");
      const title = isNew && html`<p>${revealInvisible(section) || "Top level"}</p>`;
      return html`${title}<${ShortLines} lines=${shortened(lines)} />`;
    })}
    ${more > 0 && html`<p>and ${plural(more, "more line")}</p>`}
  `;
}

/** Removes the indentation that both lines have, and cuts them at their first difference. */
function shortened(lines) {
  const indent = Math.min(...lines.filter(Boolean).map((line) => line.search(/[^ \t]|$/)));
  const texts = lines.map((line = "") => line.slice(indent).replace(/\n$/, ""));
  return lines.map((line, side) => {
    const ending = line?.endsWith("\n") ? "\n" : "";
    return line && excerpt(texts[side], texts[1 - side], SUMMARY_CHARS) + ending;
  });
}

function ShortLines({ lines }) {
  return SIDES.map((kind, side) => {
    if (lines[side] === undefined) return null;
    return html`<pre class=${kind}><${ChangedLine} lines=${lines} side=${side} /></pre>`;
  });
}

function showDiff(item) {
  const { key, version, revision, previous } = item;
  const titles = [previous, item].map((one) => {
    return one === null ? "Before" : `Version ${one.version}, revision ${withTime(one.revision)}`;
  });
  openDialog({
    title: `Changes in version ${version} of ${keyLabel(key)}`,
    body: html`<${Comparison} left=${previous?.value ?? null} right=${item.value}
      titles=${titles} />`,
    isWide: true,
    cancel: "Close",
    action: "Undo from here",
    run: () => planAndAsk({ target: { key }, revision: revision - 1 }),
  });
}

function Actions({ item }) {
  const { key, revision, previous } = item;
  return html`<div class="actions">
    ${previous !== undefined && html`<button onClick=${() => showDiff(item)}>Show diff</button>`}
    <a href=${keysHash({ key, revision, view: "compare" })}
      title="Compare with the current value">Compare</a>
  </div>`;
}

export function History({ item }) {
  const { key } = item;
  const read = (start, signal) => readVersions(start ?? item, signal);
  const { data, error, pager } = usePages(read, [key, state.route.revision], item.revision);
  const link = ({ version, revision }) =>
    html`<a href=${keysHash({ key, revision })}>Version ${version}</a>`;
  const columns = [
    ["Version", link],
    ["Change", ({ summary }) => unlessHidden(summary), "preview change"],
    ...REVISION_COLUMNS,
    ["", (row) => html`<${Actions} item=${row} />`, "action"],
  ];
  return html`
    <${Status} data=${data} error=${error} />
    <${Table} columns=${columns} rows=${data?.items} keyOf=${(one) => one.revision} />
    ${data?.isCompacted && html`<p class="hint">Older versions have been compacted.</p>`}
    <${Pager} label="versions" ...${pager} />
  `;
}
