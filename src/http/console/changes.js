/** The recent changes of the selected key or prefix, which a watch reads from the history. */
import { html, useRef } from "./html.js";
import { parentFolders } from "./bytes.js";
import { KeyLink, Pager, Status } from "./components.js";
import { count } from "./format.js";
import { useCurrent, useSlice } from "./hooks.js";
import { hidesRenewals, LOCKS_PREFIX } from "./lock-renewals.js";
import { readHistory, Time, timeOfRevision } from "./revision-times.js";
import { keysHash } from "./routes.js";
import { state } from "./store.js";
import { askToUndoChange } from "./undo-dialog.js";
import { changesIn } from "./watch.js";

const ROWS_MAX = 40;
const PAGE = 8;
/** A watch reads forwards, so the history is searched backwards in growing spans. */
const FIRST_SPAN = 200;
const SPAN_GROWTH = 4;
/** The rest of a larger change is skipped. */
const COUNTED_MAX = 10_000;
/** The search starts no further span once it has passed this many renewals of locks. */
const RENEWALS_MAX = 50_000;

/** The extent of the history, including the console's own writes. */
export function readCurrentHistory(signal) {
  return readHistory({ min_revision: state.minRevision }, signal);
}

/**
 * Returns one row for each revision after `since` and up to `until`, oldest first. Unless the
 * target is among the keys of locks, it calls `onRenewal` for a renewal instead.
 */
async function readSpan(target, span, signal) {
  const rows = [];
  const changes = changesIn(target, { ...span, prev: hidesRenewals(target) }, signal);
  for await (const { key, what, revision, renewsLock } of changes) {
    if (renewsLock) {
      span.onRenewal();
      continue;
    }
    if (rows.at(-1)?.revision !== revision) rows.push({ revision, key, what, keys: 0 });
    const row = rows.at(-1);
    if (row.what !== what) row.what = "changed";
    while (!key.startsWith(row.key) || (row.keys > 0 && /[^/]$/.test(row.key))) {
      row.key = parentFolders(row.key.slice(0, -1)).at(-1) ?? "";
    }
    if (++row.keys === COUNTED_MAX) break;
  }
  if (rows.at(-1)?.keys !== COUNTED_MAX) return rows;
  return [...rows, ...(await readSpan(target, { ...span, since: rows.at(-1).revision }, signal))];
}

/**
 * Reads the rows after `floor`, newest first, until it has the `wanted` number. If too many
 * renewals end the search before that, `stoppedAt` is the newest revision that it has not read.
 */
async function readBackwards(target, { floor, until: newest, wanted, events }, signal) {
  const rows = [];
  let renewals = 0;
  const onRenewal = () => renewals++;
  let span = FIRST_SPAN;
  for (let until = newest; until > floor && rows.length < wanted; span *= SPAN_GROWTH) {
    if (renewals >= RENEWALS_MAX) return { rows, renewals, stoppedAt: until };
    const since = Math.max(floor, until - (renewals > 0 ? Math.min(span, RENEWALS_MAX) : span));
    const found = await readSpan(target, { since, until, events, onRenewal }, signal);
    rows.push(...found.slice(-wanted).reverse());
    until = since;
  }
  return { rows, renewals, stoppedAt: null };
}

/** The row of the key's last delete or expiry after `floor` and up to `until`, or null. */
export async function readLastRemoval(key, { floor, until }, signal) {
  const history = await readCurrentHistory(signal);
  const range = { floor: Math.max(floor, history.oldest_revision), until };
  const search = { ...range, wanted: 1, events: "delete,expire" };
  return (await readBackwards({ key }, search, signal)).rows[0] ?? null;
}

/** Adds the changes since `known` was read. The rows are newest first. */
async function readRecent(target, known, signal) {
  const history = await readCurrentHistory(signal);
  const { current_revision: current, oldest_revision: oldest } = history;
  const floor = Math.max(known.current, oldest);
  const found = await readBackwards(target, { floor, until: current, wanted: ROWS_MAX }, signal);
  const start = Math.max(oldest, found.stoppedAt ?? known.stoppedAt ?? 0);
  const all = [...found.rows, ...known.rows].filter(({ revision }) => revision > start);
  return {
    current: Math.max(current, known.current),
    rows: all.slice(0, ROWS_MAX),
    hasRenewals: known.hasRenewals || found.renewals > 0,
    stoppedAt: start > oldest && all.length < ROWS_MAX ? start : null,
  };
}

/** `target` is `{ key }` or `{ prefix }`. */
export function Changes({ target }) {
  // The rows of a cluster that was replaced must not be kept.
  return html`<${ChangeList} key=${state.overview?.cluster.id} target=${target} />`;
}

function ChangeList({ target }) {
  const known = useRef({ current: 0, rows: [], hasRenewals: false, stoppedAt: null });
  const read = async (signal) => (known.current = await readRecent(target, known.current, signal));
  const { data, error } = useCurrent(read, target);
  const { shown, pager } = useSlice(data?.rows ?? [], PAGE);
  const isEmpty = data?.rows.length === 0 && !data.hasRenewals;
  return html`
    <section class="changes" aria-label="Recent changes">
      <h3>Recent changes</h3>
      <${Status} data=${data} error=${error} />
      ${data?.hasRenewals && html`<${RenewalsNote} stoppedAt=${data.stoppedAt} />`}
      ${isEmpty && html`<p class="empty">There are none in the history.</p>`}
      <ol>
        ${shown.map((row) => {
          return html`<${Change} key=${row.revision} row=${row} target=${target} />`;
        })}
      </ol>
      <${Pager} label="changes" ...${pager} />
    </section>
  `;
}

function RenewalsNote({ stoppedAt }) {
  const link = html`<a href=${keysHash({ prefix: LOCKS_PREFIX })}>${LOCKS_PREFIX}</a>`;
  const limit = `For changes up to revision ${stoppedAt}, open a prefix that has no locks.`;
  return html`<p class="hint">
    Renewals of locks are left out. Open ${link} to see them. ${stoppedAt !== null && limit}
  </p>`;
}

/** The key or folder that has all keys of a row, followed by the open target if that is wider. */
function targetsOf({ key, keys }, open) {
  if (open.key !== undefined) return [open];
  if (keys === 1) return [{ key }, open];
  // The folder of a change that was not read to its end may lack some of its keys.
  const hasFolder = key !== "/" && key.length > open.prefix.length && keys < COUNTED_MAX;
  return hasFolder ? [{ prefix: key }, open] : [open];
}

/** For several keys, `row.key` is the folder that has them all. */
function Change({ row, target }) {
  const { revision, key, keys, what } = row;
  const undo = () => askToUndoChange(revision, targetsOf(row, target));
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
