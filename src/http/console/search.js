/** Finds keys that contain a text, by scanning their names until a page of results is full. */
import { html, useLayoutEffect, useState } from "./html.js";
import { bytesOfText, keyLabel, parentFolders } from "./bytes.js";
import { count, plural } from "./format.js";
import { listKeys, readableKeys, scanKeys } from "./key-api.js";
import { Pager, Problem } from "./components.js";
import { readHistory } from "./revision-times.js";
import { navigate } from "./router.js";
import { keysHash } from "./routes.js";
import { redrawSoon, state } from "./store.js";
import { KeyRow } from "./tree.js";
import { eventsOf } from "./watch.js";

const PAGE = 50;
const TYPING_MS = 250;

/** The keys and prefixes to search: all keys, or those that the user can read. */
async function scopesOf(signal) {
  try {
    await listKeys({ prefix: "", limit: 1 }, signal);
    return [{ key: "", isFolder: true }];
  } catch (error) {
    if (error.code !== "PERMISSION_DENIED") throw error;
    const { items } = await readableKeys(signal);
    const covers = (outer, inner) =>
      outer !== inner && outer.isFolder && inner.key.startsWith(outer.key);
    return items.filter((item) => !items.some((other) => covers(other, item)));
  }
}

function isReadable(prefix, scopes) {
  return scopes.some(({ key, isFolder }) => isFolder && prefix.startsWith(key));
}

/** Yields the keys that begin with the text, which needs no scan, and then all other matches. */
async function* existingMatches({ text, revision, onScanned }, scopes, signal) {
  const start = bytesOfText(text);
  const hasStart = isReadable(start, scopes);
  if (hasStart) {
    for await (const { key } of scanKeys({ prefix: start, revision }, signal)) yield key;
  }
  for (const scope of scopes) {
    const items = scope.isFolder ? scanKeys({ prefix: scope.key, revision }, signal) : [scope];
    for await (const { key } of items) {
      onScanned();
      if (hasStart && key.startsWith(start)) continue;
      if (contains(key, text)) yield key;
    }
  }
}

function contains(name, text) {
  return keyLabel(name).toLowerCase().includes(text.toLowerCase());
}

async function* deletedKeys(scopes, until, signal) {
  const { oldest_revision: since } = await readHistory({}, signal);
  for (const scope of scopes) {
    const target = scope.isFolder ? { prefix: scope.key } : { key: scope.key };
    for await (const { key, revision } of eventsOf(target, { since, events: "delete" }, signal)) {
      if (revision > until || (key === undefined && revision === until)) break;
      if (key !== undefined) yield key;
    }
  }
}

/** Yields the existing keys, and then the deleted ones. A folder that is gone is one result. */
async function* matches(query, signal) {
  await new Promise((resolve) => setTimeout(resolve, TYPING_MS));
  const scopes = await scopesOf(signal);
  // All pages are read at one revision, or a key that moves could be found twice or not at all.
  const revision =
    query.revision ?? (await readHistory({ min_revision: state.minRevision }, signal)).revision;
  const [existing, deleted] = [new Set(), new Set()];
  for await (const key of existingMatches({ ...query, revision }, scopes, signal)) {
    for (const name of [...parentFolders(key), key]) existing.add(name);
    yield { kind: "key", name: key };
  }
  if (query.revision !== null) return;
  const isGone = (name) => contains(name, query.text) && !existing.has(name);
  for await (const key of deletedKeys(scopes, revision, signal)) {
    if (!isGone(key)) continue;
    const folder = parentFolders(key).find((each) => isGone(each) && isReadable(each, scopes));
    const name = folder ?? key;
    if (!deleted.has(name)) yield { kind: folder ? "prefix" : "key", name, note: "deleted" };
    deleted.add(name);
  }
}

function startSearch(text, revision) {
  const controller = new AbortController();
  const search = { found: [], scanned: 0, wanted: 0, isBusy: false, isDone: false, error: null };
  const onScanned = () => {
    search.scanned += 1;
    redrawSoon();
  };
  const results = matches({ text, revision, onScanned }, controller.signal);
  search.stop = () => controller.abort();
  search.find = async (wanted) => {
    search.wanted = wanted;
    if (search.isBusy) return;
    search.isBusy = true;
    try {
      while (!search.isDone && search.found.length < search.wanted) {
        const { value, done } = await results.next();
        if (done) search.isDone = true;
        else search.found.push(value);
        redrawSoon();
      }
    } catch (error) {
      Object.assign(search, { error, isDone: true });
    }
    search.isBusy = false;
    redrawSoon();
  };
  return search;
}

/** Opens an only or exact result, or else focuses the first. Returns false if it is too early. */
function enter({ found, isDone }, text) {
  if (found[0]?.name === bytesOfText(text) || (isDone && found.length === 1)) {
    navigate(keysHash({ [found[0].kind]: found[0].name, revision: state.route.revision }));
  } else if (found.length > 1) document.querySelector(".tree .row")?.focus();
  else return isDone;
  return true;
}

/** `onEntered` is given while a press of Enter waits for the results. */
export function Search({ text, onEntered }) {
  const { revision } = state.route;
  const [{ search, page }, setPlace] = useState({ search: null, page: 0 });
  const show = (current, wanted) => {
    // Find one extra result, to know whether there is a next page.
    void current.find((wanted + 1) * PAGE + 1);
    setPlace({ search: current, page: wanted });
  };
  useLayoutEffect(() => {
    const started = startSearch(text, revision);
    show(started, page);
    return started.stop;
  }, [revision, state.refreshes]);
  useLayoutEffect(() => {
    if (onEntered && search !== null && enter(search, text)) onEntered();
  });
  if (search === null) return null;
  const { found, error } = search;
  const hasNext = found.length > (page + 1) * PAGE;
  return html`
    <p class="hint" aria-live="polite">${error === null && summaryOf(search)}</p>
    <${Problem} error=${error} />
    <ul>
      ${found.slice(page * PAGE, (page + 1) * PAGE).map((result) => {
        const label = marked(keyLabel(result.name), text);
        return html`<${KeyRow} key=${result.name} ...${result} text=${label} />`;
      })}
    </ul>
    <${Pager} label="results" text=${`Page ${page + 1}`} isNeeded=${page > 0 || hasNext}
      onPrevious=${page > 0 ? () => show(search, page - 1) : null}
      onNext=${hasNext ? () => show(search, page + 1) : null} />
  `;
}

function summaryOf({ found, scanned, isBusy, isDone }) {
  if (isDone) return `${plural(found.length, "result")} in ${plural(scanned, "key")}`;
  if (isBusy) return `Searching… ${plural(scanned, "key")} scanned`;
  return `More than ${count(found.length - 1)} results`;
}

function marked(label, text) {
  const at = label.toLowerCase().indexOf(text.toLowerCase());
  if (at === -1) return label;
  const end = at + text.length;
  return html`${label.slice(0, at)}<mark>${label.slice(at, end)}</mark>${label.slice(end)}`;
}
