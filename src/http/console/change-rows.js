/**
 * Folds the rows of Recent changes, so that neither busy keys nor a loop of deletes fill the list.
 * A row is `{ revision, key, what, keys, names }`, and lists of rows are newest first.
 */
import { parentFolders } from "./bytes.js";

/** A key is busy if its last repeats of this number came within this time: see `repeatsOf`. */
const BUSY_REPEATS = 10;
const BUSY_MS = 5 * 60_000;
/** A key with this many repeats is busy at any pace. */
const ALWAYS_BUSY_REPEATS = 100;
/** This many deletes in a folder are one row. */
const SERIES_MIN = 3;

/** The deepest folder that contains a key, and another key or folder. */
export function commonFolder(name, key) {
  return parentFolders(name).findLast((folder) => key.startsWith(folder)) ?? "";
}

export function isRemoval({ what }) {
  return what === "deleted" || what === "expired";
}

/** Returns the rows of each key, or of each group of short-lived keys, that may be busy. */
export function repeatedChanges(all) {
  const isRepeated = (rows) => repeatsOf(rows).length >= BUSY_REPEATS;
  const singles = all.flatMap(singlesOf);
  const alike = Map.groupBy(singles, ({ key }) => patternOf(key));
  const turnovers = [...alike.values()].map(turnoverOf).filter(isRepeated);
  const taken = new Set(turnovers.flat());
  const updates = all.filter((row) => row.what === "updated" && row.names && !taken.has(row));
  // Keys that change together count as one.
  const byNames = Map.groupBy(updates, ({ names }) => JSON.stringify(names));
  return [...turnovers, ...byNames.values().filter(isRepeated)];
}

/** Unrelated keys can expire in one revision. Each then gets a row that refers to the `whole`. */
function singlesOf(row) {
  if (row.keys === 1) return row;
  if (row.what !== "expired" || row.names === null) return [];
  return row.names.map((key) => ({ ...row, key, keys: 1, names: [key], whole: row }));
}

/** Keys such as sessions, or the waiters of a lock, differ only in words that have digits. */
function patternOf(key) {
  return key.replace(/[\w%-]+/g, (word) => (/\d/.test(word) ? "*" : word));
}

/**
 * The rows in which keys come and go. The updates and deletes of a key that was there before the
 * first removal are left out, and so are the updates of a key that stays.
 */
function turnoverOf(rows) {
  const removals = rows.filter(isRemoval);
  if (removals.length === 0) return [];
  const removed = new Set(removals.map(({ key }) => key));
  const start = removals.at(-1).revision;
  const created = rows.filter(({ what, revision }) => what === "created" && revision > start);
  const shortLived = new Set(created.map(({ key }) => key)).intersection(removed);
  return rows.filter(
    ({ key, what }) => ["created", "expired"].includes(what) || shortLived.has(key),
  );
}

function hasOnlyUpdates(rows) {
  return rows.every(({ what }) => what === "updated");
}

/** The rows that set the pace: each update of a key, or each creation that follows a removal. */
function repeatsOf(rows) {
  if (hasOnlyUpdates(rows)) return rows;
  const others = rows.filter(({ what }) => what !== "updated");
  return others.slice(0, -1).filter((row, at) => !isRemoval(row) && isRemoval(others[at + 1]));
}

/** The two revisions whose times decide whether a result of `repeatedChanges` is busy. */
export function decidingRevisions(rows) {
  const repeats = repeatsOf(rows);
  if (repeats.length >= ALWAYS_BUSY_REPEATS) return [];
  return [repeats[BUSY_REPEATS - 1].revision, repeats[0].revision];
}

/** `times` has RFC 3339 times by revision. A key counts as busy if one of them is unknown. */
export function isBusy(rows, times) {
  const [first, last] = decidingRevisions(rows).map((revision) => times.get(revision));
  return !first || !last || Date.parse(last) - Date.parse(first) <= BUSY_MS;
}

/**
 * `busy` has results of `repeatedChanges`. Returns `{ rows, repeated }`, where `repeated` has the
 * last change of each, with their number in `times`. Among the other `rows`, a series of deletes is
 * one row with its `parts`.
 */
export function foldRows(all, busy) {
  const folded = new Set(busy.flat());
  for (const [whole, singles] of Map.groupBy(folded, (row) => row.whole)) {
    if (singles.length === whole?.keys) folded.add(whole);
  }
  return { rows: foldDeletes(all, folded), repeated: busy.map(rowOfBusy).sort(leastBusyFirst) };
}

/** The row of keys that come and go has its `parts`, and their pattern in place of `names`. */
function rowOfBusy(rows) {
  const row = { ...rows[0], times: rows.length };
  if (hasOnlyUpdates(rows)) return row;
  const keys = [...new Set(rows.map(({ key }) => key))];
  const key = keys.reduce(commonFolder);
  return { ...row, key, keys: keys.length, names: [patternOf(row.key)], parts: rows };
}

/** Only the order of magnitude counts, so that the rows keep their places while the keys change. */
function leastBusyFirst(one, other) {
  const magnitude = ({ times }) => String(times).length;
  return magnitude(one) - magnitude(other) || (one.names.join() < other.names.join() ? -1 : 1);
}

/**
 * A series has the deletes of single keys in a folder, until anything else changes that folder.
 * One of the `folded` changes ends it only if the series deletes that key. So each key had its last
 * value when the series began, and an undo can read them all at one revision.
 */
function foldDeletes(rows, folded) {
  /** The series that can still grow, by their top-level folders. */
  const open = new Map();
  const entries = [];
  for (const row of rows) {
    const [top] = parentFolders(row.key);
    const isFolded = folded.has(row);
    if (!isFolded && row.what === "deleted" && row.keys === 1 && top !== undefined) {
      if (!open.has(top)) {
        open.set(top, { folder: row.key, parts: [], names: new Set() });
        entries.push(open.get(top));
      }
      const series = open.get(top);
      series.folder = commonFolder(series.folder, row.key);
      series.parts.push(row);
      series.names.add(row.key);
      continue;
    }
    for (const [name, { folder, names }] of open) {
      const isEnded = isFolded ? row.names.some((key) => names.has(key)) : mayChange(row, folder);
      if (isEnded) open.delete(name);
    }
    if (!isFolded) entries.push({ parts: [row] });
  }
  return entries.flatMap(rowsOfSeries).sort((one, other) => other.revision - one.revision);
}

function mayChange({ key, keys }, folder) {
  return key.startsWith(folder) || (keys > 1 && folder.startsWith(key));
}

function rowsOfSeries({ folder, parts }) {
  if (parts.length < SERIES_MIN) return parts;
  return { revision: parts[0].revision, key: folder, what: "deleted", keys: parts.length, parts };
}
