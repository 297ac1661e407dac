/** Hooks that read data for a view, and that page through lists. */
import { useLayoutEffect, useRef, useState } from "./html.js";
import { state } from "./store.js";

const PERIOD_MS = 3_000;
/** The error of an outage stays for this long after the cluster is available again. */
const OUTAGE_SHOWN_MS = 2_000;
const FIRST_PAGE = [null];
const LOADING = { data: undefined, error: null };

/** A trigger that changes after the console's own writes, and when any key has changed. */
export function whenKeysChange() {
  return `${state.refreshes} ${state.route.revision ?? state.revision}`;
}

/** A trigger that changes after the console's own writes, and every few seconds. */
export function periodically(periodMs = PERIOD_MS) {
  return `${state.refreshes} ${Math.floor(state.heardAt / periodMs)}`;
}

/**
 * Calls `read(signal)`, and returns `{ data, error }`. When `subject` changes, the data is
 * undefined until it has been read. When `trigger` changes, the old data is kept during the reload.
 * Reads never overlap. One that has failed is repeated every few seconds, except for a missing
 * permission, because a change of permissions refreshes all views.
 */
export function useRead(read, subject, trigger) {
  const id = JSON.stringify(subject);
  const [result, setResult] = useState({ id: null });
  const latest = useRef(null);
  const job = useRef(null);
  latest.current = read;
  useLayoutEffect(() => {
    const controller = new AbortController();
    const { signal } = controller;
    let [isBusy, isDue, data] = [false, false, undefined];
    job.current = async () => {
      isDue = true;
      if (isBusy) return;
      isBusy = true;
      while (isDue && !signal.aborted) {
        isDue = false;
        let error = null;
        try {
          data = await latest.current(signal);
        } catch (failure) {
          error = failure;
          // Keep old data during an outage, but drop it after a client error.
          if (error.status >= 400 && error.status < 500 && !error.isOutage) data = undefined;
        }
        if (!signal.aborted) setResult({ id, data, error });
      }
      isBusy = false;
    };
    return () => controller.abort();
  }, [id]);
  useLayoutEffect(() => void job.current(), [id, trigger]);
  const shown = result.id === id ? result : LOADING;
  useLayoutEffect(() => {
    if (shown.error !== null && shown.error.code !== "PERMISSION_DENIED") void job.current();
  }, [Math.floor(state.heardAt / PERIOD_MS)]);
  return shown;
}

/**
 * As `useRead`, for the current state of keys. It is reloaded when the store changes, and
 * periodically while it has a TTL.
 */
export function useCurrent(read, subject) {
  const isPolled = useRef(false);
  const trigger = `${state.revision} ${isPolled.current ? periodically() : state.refreshes}`;
  const result = useRead(read, subject, trigger);
  isPolled.current = Boolean(result.data?.expiresAt);
  return result;
}

/**
 * Runs one action at a time, and returns `{ run, isBusy, error }`. The error is dropped when one of
 * `inputs` changes, and becomes a hint when an outage has ended or permissions have changed.
 */
export function useAction(inputs) {
  const [{ isBusy, failure }, setStatus] = useState({ isBusy: false, failure: null });
  const own = useRef({ isRunning: false }).current;
  own.inputs = inputs;
  const run = async (action) => {
    if (own.isRunning) return;
    own.isRunning = true;
    setStatus({ isBusy: true, failure: null });
    try {
      await action();
      setStatus({ isBusy: false, failure: null });
    } catch (error) {
      const about = { inputs: own.inputs, at: Date.now(), rights: state.overview?.auth_revision };
      setStatus({ isBusy: false, failure: { error, ...about } });
    }
    own.isRunning = false;
  };
  const isCurrent = failure?.inputs.every((input, at) => input === inputs[at]);
  return { run, isBusy, error: isCurrent ? currentError(failure) : null };
}

function currentError({ error, at, rights }) {
  const isAvailable = error.isOutage && state.availableAt >= at + OUTAGE_SHOWN_MS;
  const mayBeGranted =
    error.code === "PERMISSION_DENIED" && state.overview?.auth_revision !== rights;
  if (!isAvailable && !mayBeGranted) return error;
  const what = error.outcome === "unknown" ? "was not confirmed" : "has failed";
  return { message: `The last attempt ${what}. You can try again.`, isOver: true };
}

/** State that returns to `initial` when `subject` changes. */
export function useKeyedState(subject, initial) {
  const id = JSON.stringify(subject);
  const [held, setHeld] = useState({ id, value: initial });
  return [held.id === id ? held.value : initial, (value) => setHeld({ id, value })];
}

/** Reads the last page of `starts`, or the page before it if it has become empty. */
async function readLastPage(read, starts, signal) {
  let page = await read(starts.at(-1), signal);
  while (page.items.length === 0 && page.next !== null) page = await read(page.next, signal);
  if (page.items.length > 0 || starts.length === 1) return { ...page, start: starts.at(-1) };
  return readLastPage(read, starts.slice(0, -1), signal);
}

/**
 * As `useRead`, for a list that the server pages. `read(start, signal)` returns `{ items, next }`,
 * where `next` is the start of the following page, or null. The result also has the props for a
 * `Pager`. It has no items only if the whole list is known to be empty.
 */
export function usePages(read, subject, trigger) {
  const [starts, setStarts] = useKeyedState(subject, FIRST_PAGE);
  const start = starts.at(-1);
  const readPage = async (signal) => ({ ...(await readLastPage(read, starts, signal)), starts });
  const result = useRead(readPage, subject, `${trigger} ${starts.length}`);
  useLayoutEffect(() => {
    const hasGoneBack = result.data?.starts === starts && result.data.start !== start;
    if (hasGoneBack) setStarts(starts.slice(0, starts.indexOf(result.data.start) + 1));
  }, [result.data]);
  const data = result.error !== null && result.data?.items.length === 0 ? undefined : result.data;
  const next = result.data?.start === start ? result.data.next : null;
  const pager = {
    text: `Page ${starts.length}`,
    isNeeded: starts.length > 1 || Boolean(result.data?.next ?? result.data?.start),
    onPrevious: starts.length > 1 ? () => setStarts(starts.slice(0, -1)) : null,
    onNext: next === null ? null : () => setStarts([...starts, next]),
  };
  return { data, error: result.error, pager };
}

/** Pages through an array or a string that is in memory. */
export function useSlice(all, size) {
  const [wanted, setPage] = useState(0);
  const last = Math.max(0, Math.ceil(all.length / size) - 1);
  const page = Math.min(wanted, last);
  const pager = {
    text: `Page ${page + 1} of ${last + 1}`,
    isNeeded: last > 0,
    onPrevious: page > 0 ? () => setPage(page - 1) : null,
    onNext: page < last ? () => setPage(page + 1) : null,
  };
  return { shown: all.slice(page * size, (page + 1) * size), offset: page * size, pager };
}
