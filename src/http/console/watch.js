/**
 * Reads past changes through a watch. No view may keep one open: over HTTP/1.1, all tabs of a
 * browser share six connections to a node.
 */
import { createParser } from "./lib/parse.js";
import { send } from "./api.js";
import { decodeField, decodeUtf8 } from "./bytes.js";
import { isRenewal } from "./lock-renewals.js";
import { apiPath } from "./routes.js";

/** The API watches only text, so a binary name is watched through its longest text prefix. */
function queryOf({ key, prefix }) {
  if (key !== undefined && decodeUtf8(key) !== null) return { key: decodeUtf8(key) };
  let start = key ?? prefix;
  while (decodeUtf8(start) === null) start = start.slice(0, -1);
  return { prefix: decodeUtf8(start) };
}

/**
 * Yields `{ key, what, revision, renewsLock, size }` for each change after `since` and up to
 * `until`. `size` is the length of the value in the event. Only with `prev` can it recognize the
 * renewal of a lock. Throws if it cannot read them all.
 */
export async function* changesIn(target, { until, ...options }, signal) {
  for await (const event of eventsOf(target, options, signal)) {
    const isChange = event.key !== undefined;
    if (event.revision > until || (!isChange && event.revision === until)) return;
    if (isChange) yield event;
  }
}

/**
 * Yields the changes after `since` as `changesIn` does, but without an end. Also yields
 * `{ revision }` once it has caught up, and now and then. Throws if the stream ends.
 */
async function* eventsOf(target, { since, events, prev }, signal) {
  const query = { ...queryOf(target), since, events, prev, consistency: "stale" };
  const path = apiPath("/v1/watch", query);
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
  const renewsLock =
    what === "updated" &&
    about.prev !== undefined &&
    isRenewal(key, versionOf(about), versionOf(about.prev));
  return { key, what, revision: about.mod_revision, renewsLock, size: about.value?.length ?? 0 };
}

function versionOf({ value, encoding, lease }) {
  return { value: decodeField(value, encoding), lease };
}
