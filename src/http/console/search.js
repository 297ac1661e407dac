/** Finds keys that contain a text, by scanning their names until a page of results is full. */
import { html, useLayoutEffect, useRef, useState } from "./html.js";
import { bytesOfText, decodeUtf8, keyLabel, parentFolders } from "./bytes.js";
import { count, plural } from "./format.js";
import { whenKeysChange } from "./hooks.js";
import { readableScopes, scanKeys, scanScopes } from "./key-api.js";
import { Pager } from "./components.js";
import { Problem } from "./problem.js";
import { readHistory } from "./revision-times.js";
import { navigate } from "./router.js";
import { keysHash } from "./routes.js";
import { redrawSoon, state } from "./store.js";
import { KeyRow } from "./tree.js";
import { changesIn } from "./watch.js";

const PAGE = 50;
const TYPING_MS = 250;
/** After a change of keys, a search is repeated, but rests for a multiple of the time it took. */
const REST_FACTOR = 4;
const REST_MIN_MS = 2_000;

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
  for await (const { key } of scanScopes({ scopes, revision }, signal)) {
    onScanned();
    if (hasStart && key.startsWith(start)) continue;
    if (contains(key, text)) yield key;
  }
}

/** The combining accents of Latin, Greek and Cyrillic. Other scripts use their marks as letters. */
const ACCENTS = /[\u0300-\u036f]/g;
/** Unicode does not decompose the letters with a stroke. */
const WITHOUT_STROKE = { đ: "d", ħ: "h", ł: "l", ø: "o" };

/** Removes the differences that a user cannot see or type, such as case, spaces and accents. */
function folded(text) {
  const visible = text.replace(/\p{Cf}/gu, "").replace(/\s+/g, " ");
  const plain = visible.normalize("NFD").toLowerCase().replace(ACCENTS, "").replaceAll("ς", "σ");
  return plain.replace(/[đħłø]/g, (letter) => WITHOUT_STROKE[letter]);
}

/** The text can be the name as it is stored, or as the console shows it, with `\xNN`. */
function contains(name, text) {
  const wanted = folded(text) || text;
  const forms = new Set([decodeUtf8(name) ?? "", keyLabel(name)]);
  return [...forms].some((form) => folded(form).includes(wanted));
}

async function* deletedKeys(scopes, until, signal) {
  const { oldest_revision: since } = await readHistory({}, signal);
  for (const scope of scopes) {
    const target = scope.isFolder ? { prefix: scope.key } : { key: scope.key };
    const span = { since, until, events: "delete,expire" };
    for await (const { key } of changesIn(target, span, signal)) yield key;
  }
}

/** Yields the existing keys, and then the deleted ones. A folder that is gone is one result. */
async function* matches(query, signal) {
  await new Promise((resolve) => setTimeout(resolve, TYPING_MS));
  const { items: scopes, rangeCount } = await readableScopes(signal);
  query.onRanges(rangeCount);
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
  search.startedWith = { refreshes: state.refreshes, keys: whenKeysChange() };
  const onRanges = (rangeCount) => Object.assign(search, { rangeCount });
  const onScanned = () => {
    search.scanned += 1;
    redrawSoon();
  };
  const results = matches({ text, revision, onScanned, onRanges }, controller.signal);
  search.stop = () => controller.abort();
  search.find = async (wanted) => {
    search.wanted = wanted;
    if (search.isBusy || search.isDone || search.found.length >= wanted) return;
    search.isBusy = true;
    redrawSoon();
    const startedAt = Date.now();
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
    search.restsUntil = Date.now() + Math.max(REST_MIN_MS, REST_FACTOR * (Date.now() - startedAt));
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

function isOutdated({ startedWith, isBusy, error, restsUntil }) {
  if (startedWith.refreshes !== state.refreshes) return true;
  const hasCause = error !== null || startedWith.keys !== whenKeysChange();
  return hasCause && !isBusy && Date.now() >= restsUntil;
}

/**
 * Returns the search for the first `wanted` results, or null at first. An outdated search stays
 * until its successor has found as many.
 */
function useSearch(text, wanted) {
  const { revision } = state.route;
  const searches = useRef({ shown: null, next: null }).current;
  useLayoutEffect(() => {
    Object.assign(searches, { shown: startSearch(text, revision), next: null });
    return () => [searches.shown, searches.next].forEach((search) => search?.stop());
  }, [revision]);
  useLayoutEffect(() => void searches.shown.find(wanted), [searches.shown, revision, wanted]);
  useLayoutEffect(() => {
    if (searches.next !== null || !isOutdated(searches.shown)) return;
    const next = startSearch(text, revision);
    searches.next = next;
    void next.find(wanted).then(() => {
      if (searches.next !== next) return;
      searches.shown.stop();
      Object.assign(searches, { shown: next, next: null });
    });
  });
  return searches.shown;
}

/** `onEntered` is given while a press of Enter waits for the results. */
export function Search({ text, onEntered }) {
  const [wantedPage, show] = useState(0);
  // Find one extra result, to know whether there is a next page.
  const search = useSearch(text, (wantedPage + 1) * PAGE + 1);
  const lastPage = search?.isDone ? Math.ceil(search.found.length / PAGE) - 1 : Infinity;
  const page = Math.max(0, Math.min(wantedPage, lastPage));
  useLayoutEffect(() => {
    if (onEntered && search !== null && enter(search, text)) onEntered();
  });
  if (search === null) return null;
  const { found, error } = search;
  const hasNext = found.length > (page + 1) * PAGE;
  return html`
    <p class="hint" aria-live="polite">${error === null && summaryOf(search)}</p>
    <${Problem} error=${error} />
    ${
      search.rangeCount > 0 &&
      html`<p class="hint">Your ${plural(search.rangeCount, "key range")} cannot be searched.</p>`
    }
    <ul>
      ${found.slice(page * PAGE, (page + 1) * PAGE).map((result) => {
        const label = marked(keyLabel(result.name), text);
        return html`<${KeyRow} key=${result.name} ...${result} text=${label} />`;
      })}
    </ul>
    <${Pager} label="results" text=${`Page ${page + 1}`} isNeeded=${page > 0 || hasNext}
      onPrevious=${page > 0 ? () => show(page - 1) : null}
      onNext=${hasNext ? () => show(page + 1) : null} />
  `;
}

function summaryOf({ found, scanned, isBusy, isDone }) {
  if (isDone) return `${plural(found.length, "result")} in ${plural(scanned, "key")}`;
  if (isBusy) return `Searching… ${plural(scanned, "key")} scanned`;
  return `More than ${count(found.length - 1)} results`;
}

function marked(label, text) {
  const characters = [...label];
  const parts = characters.map(folded);
  const wanted = folded(text);
  const at = parts.join("").indexOf(wanted);
  if (at === -1 || wanted === "") return label;
  // For each position in the folded label, the character that it comes from.
  const sources = parts.flatMap((part, index) => Array(part.length).fill(index));
  const [start, end] = [sources[at], sources[at + wanted.length] ?? characters.length];
  const slice = (from, to) => characters.slice(from, to).join("");
  return html`${slice(0, start)}<mark>${slice(start, end)}</mark>${slice(end)}`;
}
