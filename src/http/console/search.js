/** Finds keys that contain a text, by scanning their names until a page of results is full. */
import { html, useLayoutEffect, useState } from "./html.js";
import { bytesOfText, keyLabel } from "./bytes.js";
import { count, plural } from "./format.js";
import { listKeys, readableKeys, scanKeys } from "./key-api.js";
import { Pager, Problem } from "./components.js";
import { navigate } from "./router.js";
import { keysHash } from "./routes.js";
import { redrawSoon, state } from "./store.js";
import { KeyRow } from "./tree.js";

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

/** Yields the keys that begin with the text, which needs no scan, and then all other matches. */
async function* matches({ text, revision, onScanned }, signal) {
  await new Promise((resolve) => setTimeout(resolve, TYPING_MS));
  const start = bytesOfText(text);
  const scopes = await scopesOf(signal);
  const hasStart = scopes.some(({ key, isFolder }) => isFolder && start.startsWith(key));
  if (hasStart) {
    for await (const { key } of scanKeys({ prefix: start, revision }, signal)) yield key;
  }
  const wanted = text.toLowerCase();
  for (const scope of scopes) {
    const items = scope.isFolder ? scanKeys({ prefix: scope.key, revision }, signal) : [scope];
    for await (const { key } of items) {
      onScanned();
      if (hasStart && key.startsWith(start)) continue;
      if (keyLabel(key).toLowerCase().includes(wanted)) yield key;
    }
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
  if (found[0] === bytesOfText(text) || (isDone && found.length === 1)) {
    navigate(keysHash({ key: found[0], revision: state.route.revision }));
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
    show(started, 0);
    return started.stop;
  }, [revision]);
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
      ${found.slice(page * PAGE, (page + 1) * PAGE).map((key) => {
        return html`<${KeyRow} key=${key} name=${key} text=${marked(keyLabel(key), text)} />`;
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
