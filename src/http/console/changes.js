/** The recent changes of the selected key or prefix, which a watch reads from the history. */
import { html, useRef, useState } from "./html.js";
import {
  commonFolder,
  decidingRevisions,
  foldRows,
  isBusy,
  isRemoval,
  repeatedChanges,
} from "./change-rows.js";
import { KeyLink, Pager, Status } from "./components.js";
import { count, dateTime } from "./format.js";
import { useCurrent, useSlice } from "./hooks.js";
import { hidesRenewals, LOCKS_PREFIX } from "./lock-renewals.js";
import { readHistory, Time, timeOfRevision } from "./revision-times.js";
import { keysHash } from "./routes.js";
import { state } from "./store.js";
import { askToUndoChange, askToUndoDeletes } from "./undo-dialog.js";
import { changesIn } from "./watch.js";

const ROWS_MAX = 40;
const PAGE = 8;
const REPEATED_PAGE = 4;
/** A watch reads forwards, so the history is searched backwards in growing spans. */
const FIRST_SPAN = 200;
const SPAN_GROWTH = 4;
/** The rest of a larger change is skipped. */
const COUNTED_MAX = 10_000;
/** The row of a larger change has no `names`, and is never folded. */
const NAMES_MAX = 20;
const EXPIRED_NAMES_MAX = 1_000;
/** The search starts no further span once it has read this many rows and renewals of locks. */
const SEARCHED_MAX = 50_000;
/** The search of a prefix reads this many changes of keys, to recognize the busy ones. */
const SAMPLED_MIN = 5_000;
/** A watch sends the values too, so these bytes count as one more change for both limits. */
const BYTES_PER_CHANGE = 1_024;
/** The limit of `GET /v1/history`. */
const TIMES_MAX = 400;

/** The extent of the history, including the console's own writes. */
export function readCurrentHistory(signal) {
  return readHistory({ min_revision: state.minRevision }, signal);
}

/**
 * Returns one row for each revision after `since` and up to `until`, oldest first, and adds what
 * it has read to `tally`. Unless the target is among the keys of locks, a renewal has no row.
 */
async function readSpan(target, { tally, ...span }, signal) {
  const rows = [];
  const changes = changesIn(target, { ...span, prev: hidesRenewals(target) }, signal);
  for await (const { key, what, revision, renewsLock, size } of changes) {
    const isNewRow = rows.at(-1)?.revision !== revision;
    const extra = Math.floor(size / BYTES_PER_CHANGE);
    tally.sampled += Number(!renewsLock) + extra;
    tally.searched += Number(renewsLock || isNewRow) + extra;
    tally.hasRenewals ||= renewsLock;
    if (renewsLock) continue;
    if (isNewRow) rows.push({ revision, key, what, keys: 0, names: [] });
    const row = rows.at(-1);
    if (row.what !== what) row.what = "changed";
    if (!isNewRow) row.key = commonFolder(row.key, key);
    if (row.keys < (row.what === "expired" ? EXPIRED_NAMES_MAX : NAMES_MAX)) row.names.push(key);
    else row.names = null;
    if (++row.keys === COUNTED_MAX) break;
  }
  if (rows.at(-1)?.keys !== COUNTED_MAX) return rows;
  const rest = await readSpan(target, { ...span, tally, since: rows.at(-1).revision }, signal);
  return [...rows, ...rest];
}

/**
 * Reads the rows after `floor`, newest first, until `isEnough(rows, sampled)` or until its limit.
 * `stoppedAt` is the newest revision that it has not read, or null if it has read them all.
 */
async function readBackwards(target, { floor, until: newest, isEnough, events }, signal) {
  const tally = { sampled: 0, searched: 0, hasRenewals: false };
  let rows = [];
  let until = newest;
  for (let span = FIRST_SPAN; until > floor; span *= SPAN_GROWTH) {
    if (tally.searched >= SEARCHED_MAX || isEnough(rows, tally.sampled)) break;
    const since = Math.max(floor, until - Math.min(span, spanLimitOf(tally, newest - until)));
    const found = await readSpan(target, { since, until, events, tally }, signal);
    rows = rows.concat(found.reverse());
    until = since;
  }
  return { rows, hasRenewals: tally.hasRenewals, stoppedAt: until > floor ? until : null };
}

/** The span that exhausts the search, if it is as busy as the revisions that were read. */
function spanLimitOf({ searched }, revisions) {
  if (searched === 0) return Infinity;
  return Math.max(FIRST_SPAN, Math.ceil(((SEARCHED_MAX - searched) * revisions) / searched));
}

/** The row of the key's last delete or expiry after `floor` and up to `until`, or null. */
export async function readLastRemoval(key, { floor, until }, signal) {
  const history = await readCurrentHistory(signal);
  const range = { floor: Math.max(floor, history.oldest_revision), until };
  const search = { ...range, isEnough: (rows) => rows.length > 0, events: "delete,expire" };
  return (await readBackwards({ key }, search, signal)).rows[0] ?? null;
}

/** The list of a single key has each of its changes. */
function repeatedIn(target, rows) {
  return target.key === undefined ? repeatedChanges(rows) : [];
}

/** Leaves out the keys that were only edited often, as a mistake is likely among those. */
async function busyAmong(repeated, signal) {
  const revisions = repeated.flatMap(decidingRevisions).slice(0, TIMES_MAX).join();
  if (revisions === "") return repeated;
  const found = await readHistory({ revisions }, signal);
  const times = new Map(found.times.map(({ revision, time }) => [revision, time]));
  return repeated.filter((updates) => isBusy(updates, times));
}

/** Adds the changes since `known` was read. The rows are newest first, and not folded. */
async function readRecent(target, known, signal) {
  const history = await readCurrentHistory(signal);
  const { current_revision: current, oldest_revision: oldest } = history;
  const floor = Math.max(known.current, oldest);
  const isEnough = (rows, sampled) => {
    if (target.key === undefined && sampled < SAMPLED_MIN) return false;
    return foldRows(rows, repeatedIn(target, rows)).rows.length > ROWS_MAX;
  };
  const found = await readBackwards(target, { floor, until: current, isEnough }, signal);
  const all = [...found.rows, ...known.rows];
  const unread = found.stoppedAt ?? known.stoppedAt ?? 0;
  const start = Math.max(oldest, unread, all[SEARCHED_MAX]?.revision ?? 0);
  return {
    current: Math.max(current, known.current),
    rows: all.filter(({ revision }) => revision > start),
    hasRenewals: known.hasRenewals || found.hasRenewals,
    stoppedAt: start > oldest ? start : null,
  };
}

/** What the list shows. `cutAt` is the newest revision that it has no room for, or null. */
async function listOf(target, { rows: all, hasRenewals, stoppedAt }, signal) {
  const { rows, repeated } = foldRows(all, await busyAmong(repeatedIn(target, all), signal));
  const cutAt = rows[ROWS_MAX]?.revision ?? stoppedAt;
  return { rows: rows.slice(0, ROWS_MAX), repeated, hasRenewals, cutAt };
}

/** `target` is `{ key }` or `{ prefix }`. */
export function Changes({ target }) {
  // The rows of a cluster that was replaced must not be kept.
  return html`<${ChangeList} key=${state.overview?.cluster.id} target=${target} />`;
}

function ChangeList({ target }) {
  const known = useRef({ current: 0, rows: [], hasRenewals: false, stoppedAt: null });
  const read = async (signal) => {
    known.current = await readRecent(target, known.current, signal);
    return listOf(target, known.current, signal);
  };
  const { data, error } = useCurrent(read, target);
  const { rows = [], repeated = [], hasRenewals = false, cutAt = null } = data ?? {};
  const isEmpty = data && rows.length + repeated.length === 0 && !hasRenewals && cutAt === null;
  const locks = html`<a href=${keysHash({ prefix: LOCKS_PREFIX })}>${LOCKS_PREFIX}</a>`;
  return html`
    <section class="changes" aria-label="Recent changes">
      <h3>Recent changes</h3>
      <${Status} data=${data} error=${error} />
      ${
        hasRenewals &&
        html`<p class="hint">Renewals of locks are left out. Open ${locks} to see them.</p>`
      }
      ${isEmpty && html`<p class="empty">There are none in the history.</p>`}
      <${Rows} label="Changes" rows=${rows} size=${PAGE} target=${target} />
      ${cutAt !== null && html`<p class="hint">${cutNote(target, cutAt)}</p>`}
      ${
        repeated.length > 0 &&
        html`<h4>Repeated changes <small>Open a key to see each of its changes.</small></h4>
          <${Rows} label="Repeated changes" rows=${repeated} size=${REPEATED_PAGE}
            target=${target} />`
      }
    </section>
  `;
}

function cutNote({ key }, revision) {
  const place = key === undefined ? "a prefix with fewer changes" : "History";
  const advice = `open ${place}, or choose “Go to a time”`;
  return `Older changes are left out. For changes up to revision ${revision}, ${advice}.`;
}

/** Stays the same while a folded row takes in further changes, so that it keeps the focus. */
function idOf(row) {
  if (row.times !== undefined) return `${row.parts ? "turnover" : "updates"} ${row.names}`;
  if (row.parts === undefined) return `${row.revision} ${row.key}`;
  return `from ${row.parts.at(-1).revision}`;
}

function Rows({ label, rows, size, target }) {
  const [unfolded, setUnfolded] = useState([]);
  const all = rows.flatMap((row) => (unfolded.includes(idOf(row)) ? row.parts : row));
  const { shown, pager } = useSlice(all, size);
  return html`
    <ol aria-label=${label}>
      ${shown.map((row) => {
        const onUnfold = () => setUnfolded([...unfolded, idOf(row)]);
        return html`<${Change} key=${idOf(row)} row=${row} target=${target}
          onUnfold=${onUnfold} />`;
      })}
    </ol>
    <${Pager} label=${label.toLowerCase()} ...${pager} />
  `;
}

/** The key or folder that has all keys of a row, followed by the open target if that is wider. */
function targetsOf({ key, keys }, open) {
  if (open.key !== undefined) return [open];
  if (keys === 1) return [{ key }, open];
  // The folder of a change that was not read to its end may lack some of its keys.
  const hasFolder = key !== "/" && key.length > open.prefix.length && keys < COUNTED_MAX;
  return hasFolder ? [{ prefix: key }, open] : [open];
}

function summaryOf({ keys, what, times, parts }) {
  if (times !== undefined && parts !== undefined) {
    return `${keys > 1 ? "keys " : ""}created and removed repeatedly (${count(times)} changes)`;
  }
  const subject = keys > 1 ? `${count(keys)}${keys === COUNTED_MAX ? " or more" : ""} keys ` : "";
  if (times !== undefined) return `${subject}${what} ${count(times)} times`;
  if (parts === undefined) return subject + what;
  const start = timeOfRevision(parts.at(-1).revision);
  return `${subject}${what} one by one${start === null ? "" : `, since ${dateTime(start)}`}`;
}

/** Keys that were removed can be seen, and compared, only in the state before that. */
function RevisionLink({ row, target }) {
  const first = row.parts?.at(-1) ?? row;
  const { revision } = first;
  const href = keysHash({ ...target, revision: isRemoval(first) ? revision - 1 : revision });
  return html`<a href=${href}>${isRemoval(first) ? "before " : ""}revision ${revision}</a>`;
}

/** For several keys, `row.key` is the folder that has them all. */
function Change({ row, target, onUnfold }) {
  const { revision, key, keys, parts, times } = row;
  const isTurnover = parts !== undefined && times !== undefined;
  const targets = targetsOf(row, target);
  const undo = () =>
    parts ? askToUndoDeletes(parts, targets) : askToUndoChange(revision, targets);
  const isInside = target.key === undefined && (keys === 1 || key.length > target.prefix.length);
  return html`
    <li>
      <${Time} at=${timeOfRevision(revision)} />
      <span>
        ${isInside && html`<${KeyLink} name=${key} from=${target.prefix} isPrefix=${keys > 1} /> `}
        ${summaryOf(row)}
      </span>
      ${parts && html`<button type="button" onClick=${onUnfold}>Show each</button>`}
      ${
        !isTurnover &&
        html`<${RevisionLink} row=${row} target=${target} />
          <button type="button" onClick=${undo}>Undo from here</button>`
      }
    </li>
  `;
}
