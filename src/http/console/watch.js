/** Live changes of the selected key or prefix, from one watch. */
import { createParser } from "./lib/parse.js";
import { html, useLayoutEffect } from "./html.js";
import { send } from "./api.js";
import { decodeField, decodeUtf8 } from "./bytes.js";
import { toSentence } from "./format.js";
import { useSlice } from "./hooks.js";
import { KeyLink, Pager } from "./components.js";
import { Time, timeOfRevision } from "./revision-times.js";
import { keysHash, apiPath } from "./routes.js";
import { redrawSoon, state } from "./store.js";

const CHANGES_MAX = 200;
const PAGE = 8;
/** Above this many events per second, the watch pauses to limit the load on the node. */
const EVENTS_PER_SECOND_MAX = 50;
const PAUSE_MS = 5_000;
const RETRY_MS = 2_000;

/** `count` increases with each event and each new stream. `hasGaps`: some events were missed. */
export const changes = { list: [], count: 0, hasGaps: false, problem: null };

/** Watches `{ key }` or `{ prefix }` while the component is shown and the page is visible. */
export function useWatch(target) {
  const id = JSON.stringify(target);
  useLayoutEffect(() => {
    Object.assign(changes, { list: [], hasGaps: false, problem: null });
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
    if (!signal.aborted) changes.hasGaps = true;
  }
}

/** The API watches only text, so a binary name is watched through its longest text prefix. */
function queryOf({ key, prefix }) {
  if (key !== undefined && decodeUtf8(key) !== null) return { key: decodeUtf8(key) };
  let start = key ?? prefix;
  while (decodeUtf8(start) === null) start = start.slice(0, -1);
  return { prefix: decodeUtf8(start) };
}

/** Reads one stream. Returns the delay before reconnecting, or null after a permanent error. */
async function follow(target, stopped) {
  const stream = new AbortController();
  const signal = AbortSignal.any([stopped, stream.signal]);
  document.addEventListener("visibilitychange", () => stream.abort(), { signal });
  try {
    const path = apiPath("/v1/watch", { ...queryOf(target), consistency: "stale" });
    const response = await send(path, { signal });
    changes.problem = null;
    changes.count += 1;
    redrawSoon();
    const isFlooded = floodMeter();
    const onEvent = ({ event, data }) => {
      if (signal.aborted || event === "progress") return;
      recordEvent(target, event, JSON.parse(data));
      if (isFlooded()) stream.abort("flood");
    };
    const parser = createParser({ onEvent });
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    for (let part = await reader.read(); !part.done; part = await reader.read()) {
      parser.feed(part.value);
    }
  } catch (error) {
    if (signal.aborted) return signal.reason === "flood" ? PAUSE_MS : 0;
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

function recordEvent(target, event, about) {
  if (event === "error") {
    changes.problem = toSentence(about.error ?? "the watch has failed");
  } else {
    const key = decodeField(about.key, about.key_encoding);
    if (target.key === undefined ? !key.startsWith(target.prefix) : key !== target.key) return;
    const { version, mod_revision: revision } = about;
    const what = event === "put" ? (version === 1 ? "created" : "updated") : `${event}d`;
    if (changes.list.length === CHANGES_MAX) changes.hasGaps = true;
    changes.list = [
      { key, what, revision, at: new Date().toISOString() },
      ...changes.list.slice(0, CHANGES_MAX - 1),
    ];
    changes.count += 1;
  }
  redrawSoon();
}

export function Changes() {
  const { list, hasGaps, problem } = changes;
  const { key, prefix } = state.route;
  const { shown, pager } = useSlice(list, PAGE);
  return html`
    <section class="changes" aria-label="Live changes">
      <h3>Live changes <small>${hasGaps && "some changes are not listed"}</small></h3>
      ${problem && html`<p class="hint">${problem}</p>`}
      ${
        list.length === 0 && !problem && html`<p class="empty">None since you opened this view.</p>`
      }
      <ol>
        ${shown.map(({ key: name, what, revision, at }) => {
          return html`
            <li key=${`${revision} ${name}`}>
              <${Time} at=${timeOfRevision(revision) ?? at} />
              <span>
                ${key === null && html`<${KeyLink} name=${name} from=${prefix} /> `}${what}
              </span>
              <a href=${keysHash({ key, prefix, revision })}>revision ${revision}</a>
            </li>
          `;
        })}
      </ol>
      <${Pager} label="changes" ...${pager} />
    </section>
  `;
}
