/** The versions and deletes of a key, with what each has changed. */
import { html, useRef } from "./html.js";
import { decodeUtf8, keyLabel } from "./bytes.js";
import { readCurrentHistory, readLastRemoval } from "./changes.js";
import { binaryNote, ChangedLine, Comparison, rowsOfBlock, SIDES } from "./comparison.js";
import { Pager, Status, Table } from "./components.js";
import { openDialog } from "./dialog.js";
import { revealChanges, revealContext } from "./exact-text.js";
import { plural } from "./format.js";
import { unlessHidden } from "./hidden-values.js";
import { usePages, whenKeysChange } from "./hooks.js";
import { readKey } from "./key-api.js";
import { REVISION_COLUMNS, withTime } from "./revision-times.js";
import { keysHash } from "./routes.js";
import { state } from "./store.js";
import { askToUndoChange } from "./undo-dialog.js";
import { changedSpan, diffTexts, excerpt, isText } from "./value-diff.js";
import { previewOf } from "./values.js";

const PAGE = 10;
/** The pairs of changed lines in a row of the table, and the length of each. */
const SUMMARY_PAIRS = 3;
const SUMMARY_CHARS = 60;

/** A delete or an expiry is a row without a value. */
function isRemoval(row) {
  return row.value === null;
}

async function readRemoval(key, range, signal) {
  const found = await readLastRemoval(key, range, signal);
  return found && { ...found, key, value: null };
}

/** Resolves to the row before `row`, to null if there is none, or to undefined if compacted. */
async function readOlder({ key, version, revision }, signal) {
  const until = revision - 1;
  try {
    const item = await readKey(key, until, signal);
    return item ?? (await readRemoval(key, { floor: 0, until }, signal));
  } catch (error) {
    if (error.code === "REVISION_COMPACTED") return version === 1 ? null : undefined;
    throw error;
  }
}

/** Reads a page of rows, from `newest` backwards. `next` is the newest of the next page. */
async function readVersions(newest, signal) {
  const items = [];
  let item = newest;
  while (item && items.length < PAGE) {
    const older = await readOlder(item, signal);
    const previous = older && isRemoval(older) ? null : older;
    items.push({ ...item, previous, summary: summaryOf(item, previous) });
    item = older;
  }
  return { items, next: item ?? null, isCompacted: item === undefined };
}

function summaryOf(item, previous) {
  if (isRemoval(item)) {
    return previous && html`<p>The last value:</p><pre class="start">${previewOf(previous)}</pre>`;
  }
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
      const title = isNew && html`<p>${revealContext(section) || "Top level"}</p>`;
      return html`${title}<${ShortLines} lines=${shortened(lines)} />`;
    })}
    ${more > 0 && html`<p>and ${plural(more, "more line")}</p>`}
  `;
}

/** Removes the indentation that both lines have, and cuts them at their first difference. */
function shortened(lines) {
  const indents = lines.map((line) => /^[ \t]*/.exec(line ?? lines.find(Boolean))[0]);
  const [indent] = changedSpan(indents).starts;
  const texts = lines.map((line = "") => line.slice(indent).replace(/\n$/, ""));
  return lines.map((line, side) => {
    const ending = line?.endsWith("\n") ? "\n" : "";
    return line && excerpt(texts[side], texts[1 - side], SUMMARY_CHARS) + ending;
  });
}

function ShortLines({ lines: exact }) {
  const sides = exact.map((line) => (line === undefined ? [] : [line]));
  const lines = revealChanges(sides).map(([line]) => line);
  return SIDES.map((kind, side) => {
    if (lines[side] === undefined) return null;
    return html`<pre class=${kind}><${ChangedLine} lines=${lines} side=${side} /></pre>`;
  });
}

function titleOf(row) {
  if (!isRemoval(row)) return `Version ${row.version}`;
  return row.what === "expired" ? "Expired" : "Deleted";
}

function showDiff(item) {
  const { key, version, revision, previous } = item;
  const titles = [previous, item].map((one) => {
    return one === null ? "Before" : `${titleOf(one)}, revision ${withTime(one.revision)}`;
  });
  const subject = isRemoval(item) ? titleOf(item) : `Changes in version ${version} of`;
  openDialog({
    title: `${subject} ${keyLabel(key)}`,
    body: html`<${Comparison} left=${previous?.value ?? null} right=${item.value}
      titles=${titles} />`,
    isWide: true,
    cancel: "Close",
    action: "Undo from here",
    run: () => void askToUndoChange(revision, [{ key }]),
  });
}

/** The revision that a row links to. For a removal, it is the last one with the key's value. */
function linkedRevision(row) {
  return isRemoval(row) && row.previous ? row.revision - 1 : row.revision;
}

function Actions({ item }) {
  const { key, previous } = item;
  const revision = linkedRevision(item);
  return html`<div class="actions">
    ${previous !== undefined && html`<button onClick=${() => showDiff(item)}>Show diff</button>`}
    <a href=${keysHash({ key, revision, view: "compare" })}
      title="Compare with the current value">Compare</a>
  </div>`;
}

/** `item` is null if the key does not exist at the revision that is shown. */
export function History({ item }) {
  const { key, revision } = state.route;
  // A key that does not exist is read again after every write, but only the new revisions.
  const searched = useRef({ until: 0, removal: null });
  const readNewest = async (signal) => {
    const { until: floor, removal } = searched.current;
    const until = revision ?? (await readCurrentHistory(signal)).current_revision;
    const found = (await readRemoval(key, { floor, until }, signal)) ?? removal;
    searched.current = { until, removal: found };
    return found;
  };
  const read = async (start, signal) => {
    return readVersions(start ?? item ?? (await readNewest(signal)), signal);
  };
  const trigger = item?.revision ?? whenKeysChange();
  const { data, error, pager } = usePages(read, [key, revision], trigger);
  const link = (row) => {
    return html`<a href=${keysHash({ key, revision: linkedRevision(row) })}>${titleOf(row)}</a>`;
  };
  const columns = [
    ["Version", link],
    ["Change", ({ summary }) => unlessHidden(summary), "preview change"],
    ...REVISION_COLUMNS,
    ["", (row) => html`<${Actions} item=${row} />`, "action"],
  ];
  return html`
    <${Status} data=${data} error=${error} />
    <${Table} columns=${columns} rows=${data?.items} keyOf=${(one) => one.revision} />
    ${data?.items.length === 0 && html`<p class="empty">The history has no version of it.</p>`}
    ${data?.isCompacted && html`<p class="hint">Older versions have been compacted.</p>`}
    <${Pager} label="versions" ...${pager} />
  `;
}
