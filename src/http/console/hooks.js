/** Hooks that read data for a view, and that page through lists. */
import { useLayoutEffect, useRef, useState } from "./html.js";
import { state } from "./store.js";

const PERIOD_MS = 3_000;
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
 * Reads never overlap.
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
          if (error.status >= 400 && error.status < 500) data = undefined;
        }
        if (!signal.aborted) setResult({ id, data, error });
      }
      isBusy = false;
    };
    return () => controller.abort();
  }, [id]);
  useLayoutEffect(() => void job.current(), [id, trigger]);
  return result.id === id ? result : LOADING;
}

/**
 * As `useRead`, for the current state of keys. It is reloaded when the store changes, and
 * periodically after an error or while it has a TTL.
 */
export function useCurrent(read, subject) {
  const isPolled = useRef(false);
  const trigger = `${state.revision} ${isPolled.current ? periodically() : state.refreshes}`;
  const result = useRead(read, subject, trigger);
  isPolled.current = result.error !== null || Boolean(result.data?.expiresAt);
  return result;
}

/** State that returns to `initial` when `subject` changes. */
export function useKeyedState(subject, initial) {
  const id = JSON.stringify(subject);
  const [held, setHeld] = useState({ id, value: initial });
  return [held.id === id ? held.value : initial, (value) => setHeld({ id, value })];
}

/**
 * As `useRead`, for a list that the server pages. `read(start, signal)` returns a page whose `next`
 * is the start of the following one, or null. The result also has the props for a `Pager`.
 */
export function usePages(read, subject, trigger) {
  const [starts, setStarts] = useKeyedState(subject, [null]);
  const start = starts.at(-1);
  const readPage = async (signal) => ({ ...(await read(start, signal)), start });
  const result = useRead(readPage, subject, `${trigger} ${starts.length}`);
  const next = result.data?.start === start ? result.data.next : null;
  const pager = {
    text: `Page ${starts.length}`,
    isNeeded: starts.length > 1 || Boolean(result.data?.next ?? result.data?.start),
    onPrevious: starts.length > 1 ? () => setStarts(starts.slice(0, -1)) : null,
    onNext: next === null ? null : () => setStarts([...starts, next]),
  };
  return { ...result, pager };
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
