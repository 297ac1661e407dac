/**
 * Reads past changes through a watch. No view may keep one open: over HTTP/1.1, all tabs of a
 * browser share six connections to a node.
 */
import { createParser } from "./lib/parse.js";
import { send } from "./api.js";
import { decodeField, decodeUtf8 } from "./bytes.js";
import { RenewalFinder } from "./lock-renewals.js";
import { apiPath } from "./routes.js";

const GATEWAY_TIMEOUT_MS = 10_000;

/** The API watches only text, so a binary name is watched through its longest text prefix. */
function queryOf({ key, prefix }) {
  if (key !== undefined && decodeUtf8(key) !== null) return { key: decodeUtf8(key) };
  let start = key ?? prefix;
  while (decodeUtf8(start) === null) start = start.slice(0, -1);
  return { prefix: decodeUtf8(start) };
}

/**
 * Yields `{ key, what, revision, version }` for each change after `since`.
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
  return { key, what, revision: about.mod_revision, version: about.version };
}

/** Returns a `RenewalFinder`, which the caller must close. */
export function renewalFinder(signal) {
  return new RenewalFinder({
    watch: (create, closed) => gatewayMessages(create, AbortSignal.any([signal, closed])),
    timeoutMs: GATEWAY_TIMEOUT_MS,
    attempts: 2,
  });
}

/** Yields the messages of a watch through etcd's gateway, which sends one on each line. */
async function* gatewayMessages(create, signal) {
  const body = { create_request: create };
  const response = await send("/v3/watch", { method: "POST", body, signal });
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (let part = await reader.read(); !part.done; part = await reader.read()) {
    const lines = part.value.split("\n");
    lines[0] = rest + lines[0];
    rest = lines.pop();
    for (const line of lines) yield JSON.parse(line).result;
  }
}
