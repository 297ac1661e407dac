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

/** Returns one row for each revision after `since` and up to `until`, oldest first. */
async function readSpan(target, { since, until }, signal) {
  const rows = [];
  for await (const { key, what, revision } of eventsOf(target, { since }, signal)) {
    if (revision > until || (key === undefined && revision === until)) break;
    if (key === undefined) continue;
    if (rows.at(-1)?.revision !== revision) rows.push({ revision, key, what, keys: 0 });
    const row = rows.at(-1);
    if (row.what !== what) row.what = "changed";
    while (!key.startsWith(row.key) || (row.keys > 0 && /[^/]$/.test(row.key))) {
      row.key = parentFolders(row.key.slice(0, -1)).at(-1) ?? "";
    }
    if (++row.keys < COUNTED_MAX) continue;
    return [...rows, ...(await readSpan(target, { since: revision, until }, signal))];
  }
  return rows;
}

/** Adds the changes since `known` was read. The rows are newest first. */
async function readRecent(target, known, signal) {
  const history = await readHistory({ min_revision: state.minRevision }, signal);
  const { current_revision: current, oldest_revision: oldest } = history;
  const floor = Math.max(known.current, oldest);
  const rows = [];
  let span = FIRST_SPAN;
  for (let until = current; until > floor && rows.length < ROWS_MAX; span *= SPAN_GROWTH) {
    const since = Math.max(floor, until - span);
    rows.push(...(await readSpan(target, { since, until }, signal)).slice(-ROWS_MAX).reverse());
    until = since;
  }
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
