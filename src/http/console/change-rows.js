/**
 * Folds the rows of Recent changes, so that neither busy keys nor a loop of deletes fill the list.
 * A row is `{ revision, key, what, keys, names }`, and lists of rows are newest first.
 */
import { parentFolders } from "./bytes.js";

/** A key is busy if its last updates of this number came within this time. */
const BUSY_UPDATES = 10;
const BUSY_MS = 5 * 60_000;
/** A key with this many updates is busy at any pace. */
const ALWAYS_BUSY_UPDATES = 100;
/** This many deletes in a folder are one row. */
const SERIES_MIN = 3;

/** The deepest folder that contains a key, and another key or folder. */
export function commonFolder(name, key) {
  return parentFolders(name).findLast((folder) => key.startsWith(folder)) ?? "";
}

/** Returns the updates of each key that may be busy. Keys that change together count as one. */
export function repeatedUpdates(all) {
  const updates = all.filter(({ what, names }) => what === "updated" && names !== null);
  const groups = Map.groupBy(updates, ({ names }) => JSON.stringify(names));
  return [...groups.values()].filter(({ length }) => length >= BUSY_UPDATES);
}

/** The two revisions whose times decide whether a result of `repeatedUpdates` is busy. */
export function decidingRevisions(updates) {
  if (updates.length >= ALWAYS_BUSY_UPDATES) return [];
  return [updates[BUSY_UPDATES - 1].revision, updates[0].revision];
}

/** `times` has RFC 3339 times by revision. A key counts as busy if one of them is unknown. */
export function isBusy(updates, times) {
  const [first, last] = decidingRevisions(updates).map((revision) => times.get(revision));
  return !first || !last || Date.parse(last) - Date.parse(first) <= BUSY_MS;
}

/**
 * `busy` has results of `repeatedUpdates`. Returns `{ rows, repeated }`, where `repeated` has the
 * last update of each, with their number in `times`. Among the other `rows`, a series of deletes is
 * one row with its `parts`.
 */
export function foldRows(all, busy) {
  return {
    rows: foldDeletes(all, new Set(busy.flat())),
    repeated: busy.map((own) => ({ ...own[0], times: own.length })).sort(leastBusyFirst),
  };
}

/** Only the order of magnitude counts, so that the rows keep their places while the keys change. */
function leastBusyFirst(one, other) {
  const magnitude = ({ times }) => String(times).length;
  return magnitude(one) - magnitude(other) || (one.names.join() < other.names.join() ? -1 : 1);
}

/**
 * A series has the deletes of single keys in a folder, until anything else changes that folder.
 * One of the `folded` updates ends it only if the series deletes that key. So each key had its last
 * value when the series began, and an undo can read them all at one revision.
 */
function foldDeletes(rows, folded) {
  /** The series that can still grow, by their top-level folders. */
  const open = new Map();
  const entries = [];
  for (const row of rows) {
    const [top] = parentFolders(row.key);
    if (row.what === "deleted" && row.keys === 1 && top !== undefined) {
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
    const isFolded = folded.has(row);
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
