/** Watches the selected key or prefix, so that its views reload when it changes. */
import { createParser } from "./lib/parse.js";
import { useLayoutEffect } from "./html.js";
import { send } from "./api.js";
import { decodeField, decodeUtf8 } from "./bytes.js";
import { toSentence } from "./format.js";
import { apiPath } from "./routes.js";
import { redrawSoon } from "./store.js";

/** Above this many events per second, the watch pauses to limit the load on the node. */
const EVENTS_PER_SECOND_MAX = 50;
const PAUSE_MS = 5_000;
const RETRY_MS = 2_000;

/** `count` increases with each event and each new stream. */
export const changes = { count: 0, problem: null };

/** Watches `{ key }` or `{ prefix }` while the component is shown and the page is visible. */
export function useWatch(target) {
  const id = JSON.stringify(target);
  useLayoutEffect(() => {
    changes.problem = null;
    redrawSoon();
    if (target === null) return undefined;
    const stop = new AbortController();
    void keepWatching(target, stop.signal);
    return () => stop.abort();
  }, [id]);
}

async function keepWatching(target, signal) {
  while (!signal.aborted) {
    const pauseMs = document.hidden ? RETRY_MS : await follow(target, signal);
    if (pauseMs === null) return;
    await new Promise((resolve) => setTimeout(resolve, pauseMs));
  }
}

/** The API watches only text, so a binary name is watched through its longest text prefix. */
function queryOf({ key, prefix }) {
  if (key !== undefined && decodeUtf8(key) !== null) return { key: decodeUtf8(key) };
  let start = key ?? prefix;
  while (decodeUtf8(start) === null) start = start.slice(0, -1);
  return { prefix: decodeUtf8(start) };
}

/**
 * Yields `{ key, what, revision }` for each change after `since`, or from now on without it.
 * Yields `{ revision }` once it has caught up, and now and then. Throws if the stream ends.
 */
export async function* eventsOf(target, { since, events }, signal) {
  const path = apiPath("/v1/watch", { ...queryOf(target), since, events, consistency: "stale" });
  const response = await send(path, { signal });
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  const messages = [];
  const parser = createParser({ onEvent: (message) => messages.push(message) });
  try {
    for (let part = await reader.read(); !part.done; part = await reader.read()) {
      parser.feed(part.value);
      yield* messages
        .splice(0)
        .flatMap(({ event, data }) => eventOf(target, event, JSON.parse(data)));
    }
  } finally {
    reader.cancel().catch(() => {});
  }
  throw new Error("the watch has ended");
}

function eventOf(target, event, about) {
  if (event === "error") throw new Error(`the watch has failed with ${about.code}`);
  if (event === "progress") return about;
  const key = decodeField(about.key, about.key_encoding);
  if (target.key === undefined ? !key.startsWith(target.prefix) : key !== target.key) return [];
  const what = event === "put" ? (about.version === 1 ? "created" : "updated") : `${event}d`;
  return { key, what, revision: about.mod_revision };
}

/** Reads one stream. Returns the delay before reconnecting, or null after a permanent error. */
async function follow(target, stopped) {
  const stream = new AbortController();
  const signal = AbortSignal.any([stopped, stream.signal]);
  document.addEventListener("visibilitychange", () => stream.abort(), { signal });
  try {
    const isFlooded = floodMeter();
    let isNew = true;
    for await (const { key } of eventsOf(target, {}, signal)) {
      changes.problem = null;
      if (isNew || key !== undefined) changes.count += 1;
      isNew = false;
      redrawSoon();
      if (isFlooded()) return PAUSE_MS;
    }
  } catch (error) {
    if (signal.aborted) return 0;
    changes.problem = error.status > 0 ? toSentence(error.message) : "Reconnecting…";
    redrawSoon();
    if (error.status >= 400 && error.status < 500 && error.status !== 429) return null;
  } finally {
    stream.abort();
  }
  return RETRY_MS;
}

function floodMeter() {
  let [second, count] = [null, 0];
  return () => {
    const now = Math.floor(performance.now() / 1_000);
    [second, count] = [now, now === second ? count + 1 : 1];
    return count > EVENTS_PER_SECOND_MAX;
  };
}
