/** The recent changes of the selected key or prefix, which a watch reads from the history. */
import { html, useRef } from "./html.js";
import { parentFolders } from "./bytes.js";
import { KeyLink, Pager, Status } from "./components.js";
import { count } from "./format.js";
import { useCurrent, useSlice } from "./hooks.js";
import { readHistory, Time, timeOfRevision } from "./revision-times.js";
import { keysHash } from "./routes.js";
import { state } from "./store.js";
import { planAndAsk } from "./undo-dialog.js";
import { eventsOf } from "./watch.js";

const ROWS_MAX = 40;
const PAGE = 8;
/** A watch reads forwards, so the history is searched backwards in growing spans. */
const FIRST_SPAN = 200;
const SPAN_GROWTH = 4;
/** The rest of a larger change is skipped. */
const COUNTED_MAX = 10_000;

/** The extent of the history, including the console's own writes. */
export function readCurrentHistory(signal) {
  return readHistory({ min_revision: state.minRevision }, signal);
}

/** Returns one row for each revision after `since` and up to `until`, oldest first. */
async function readSpan(target, { since, until, events }, signal) {
  const rows = [];
  for await (const { key, what, revision } of eventsOf(target, { since, events }, signal)) {
    if (revision > until || (key === undefined && revision === until)) break;
    if (key === undefined) continue;
    if (rows.at(-1)?.revision !== revision) rows.push({ revision, key, what, keys: 0 });
    const row = rows.at(-1);
    if (row.what !== what) row.what = "changed";
    while (!key.startsWith(row.key) || (row.keys > 0 && /[^/]$/.test(row.key))) {
      row.key = parentFolders(row.key.slice(0, -1)).at(-1) ?? "";
    }
    if (++row.keys < COUNTED_MAX) continue;
    return [...rows, ...(await readSpan(target, { since: revision, until, events }, signal))];
  }
  return rows;
}

/** Reads the rows after `floor`, newest first, until it has the `wanted` number. */
async function readBackwards(target, { floor, until: newest, wanted, events }, signal) {
  const rows = [];
  let span = FIRST_SPAN;
  for (let until = newest; until > floor && rows.length < wanted; span *= SPAN_GROWTH) {
    const since = Math.max(floor, until - span);
    const found = await readSpan(target, { since, until, events }, signal);
    rows.push(...found.slice(-wanted).reverse());
    until = since;
  }
  return rows;
}

/** The row of the key's last delete or expiry after `floor` and up to `until`, or null. */
export async function readLastRemoval(key, { floor, until }, signal) {
  const history = await readCurrentHistory(signal);
  const range = { floor: Math.max(floor, history.oldest_revision), until };
  const search = { ...range, wanted: 1, events: "delete,expire" };
  return (await readBackwards({ key }, search, signal))[0] ?? null;
}

/** Adds the changes since `known` was read. The rows are newest first. */
async function readRecent(target, known, signal) {
  const history = await readCurrentHistory(signal);
  const { current_revision: current, oldest_revision: oldest } = history;
  const floor = Math.max(known.current, oldest);
  const rows = await readBackwards(target, { floor, until: current, wanted: ROWS_MAX }, signal);
  const all = [...rows, ...known.rows].filter(({ revision }) => revision > oldest);
  return { current: Math.max(current, known.current), rows: all.slice(0, ROWS_MAX) };
}

/** `target` is `{ key }` or `{ prefix }`. */
export function Changes({ target }) {
  // The rows of a cluster that was replaced must not be kept.
  return html`<${ChangeList} key=${state.overview?.cluster.id} target=${target} />`;
}

function ChangeList({ target }) {
  const known = useRef({ current: 0, rows: [] });
  const read = async (signal) => (known.current = await readRecent(target, known.current, signal));
  const { data, error } = useCurrent(read, target);
  const { shown, pager } = useSlice(data?.rows ?? [], PAGE);
  return html`
    <section class="changes" aria-label="Recent changes">
      <h3>Recent changes</h3>
      <${Status} data=${data} error=${error} />
      ${data?.rows.length === 0 && html`<p class="empty">There are none in the history.</p>`}
      <ol>
        ${shown.map((row) => {
          return html`<${Change} key=${row.revision} row=${row} target=${target} />`;
        })}
      </ol>
      <${Pager} label="changes" ...${pager} />
    </section>
  `;
}

/** What an undo from a row can cover. The first is the default. */
function choicesOf({ revision, key, keys }, target) {
  const open = { target, revision: revision - 1 };
  if (target.key !== undefined) return [open];
  if (keys === 1) return [{ ...open, target: { key } }, open];
  const changed = { ...open, changedAt: revision };
  const hasFolder = key !== "" && key !== "/" && key.startsWith(target.prefix);
  // The folder of a change that was not read to its end may lack some of its keys.
  if (!hasFolder || keys === COUNTED_MAX) return [changed, open];
  if (key === target.prefix) return [open, changed];
  const folder = { ...open, target: { prefix: key } };
  return [folder, { ...folder, changedAt: revision }, open];
}

/** For several keys, `row.key` is the folder that has them all. */
function Change({ row, target }) {
  const { revision, key, keys, what } = row;
  const choices = choicesOf(row, target);
  const undo = () => planAndAsk(choices[0], choices);
  const isInside = target.key === undefined && (keys === 1 || key.length > target.prefix.length);
  return html`
    <li>
      <${Time} at=${timeOfRevision(revision)} />
      <span>
        ${isInside && html`<${KeyLink} name=${key} from=${target.prefix} isPrefix=${keys > 1} /> `}
        ${keys > 1 && `${count(keys)}${keys === COUNTED_MAX ? " or more" : ""} keys `}${what}
      </span>
      <a href=${keysHash({ ...target, revision })}>revision ${revision}</a>
      <button type="button" onClick=${undo}>Undo from here</button>
    </li>
  `;
}
