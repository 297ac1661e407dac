/** The times of revisions. Views ask while they draw, and are redrawn when the times arrive. */
import { html } from "./html.js";
import { request } from "./api.js";
import { dateTime } from "./format.js";
import { apiPath } from "./routes.js";
import { change, state } from "./store.js";

/** The limit of `GET /v1/history`. */
const BATCH = 400;
const CACHED_MAX = 10_000;
const RETRY_MS = 3_000;

const wanted = [];
let clusterId = null;

/** Reads `/v1/history` from the node's own state. */
export function readHistory(parameters, signal) {
  return request(apiPath("/v1/history", { consistency: "stale", ...parameters }), { signal });
}

/** Returns an RFC 3339 time, or null if it is not known. */
export function timeOfRevision(revision) {
  // An entry is null while it is being read, or if the revision has no time.
  const { times } = state;
  const id = state.overview?.cluster.id;
  if (id !== clusterId || times.size >= CACHED_MAX) times.clear();
  clusterId = id;
  if (!times.has(revision)) {
    times.set(revision, null);
    if (wanted.push(revision) === 1) queueMicrotask(readWanted);
  }
  return times.get(revision);
}

function readWanted() {
  while (wanted.length > 0) void readTimes(wanted.splice(0, BATCH));
}

async function readTimes(revisions) {
  const { times } = state;
  const found = await readHistory({ revisions: revisions.join() }).catch(() => null);
  for (const { revision, time } of found?.times ?? []) times.set(revision, time);
  const later = revisions.filter((revision) => revision > (found?.current_revision ?? 0));
  for (const revision of later) setTimeout(() => times.delete(revision), RETRY_MS);
  change();
}

/** Such as `12 (14:05:03)`, or only the number if the time is not known. */
export function withTime(revision) {
  const time = timeOfRevision(revision);
  return time === null ? String(revision) : `${revision} (${dateTime(time)})`;
}

export function Time({ at }) {
  if (at === null) return null;
  return html`<time datetime=${at} title=${new Date(at).toString()}>${dateTime(at)}</time>`;
}

/** The columns of a table whose rows have a `revision`. */
export const REVISION_COLUMNS = [
  ["Modified", ({ revision }) => html`<${Time} at=${timeOfRevision(revision)} />`, "number"],
  ["Revision", ({ revision }) => String(revision), "number"],
];

/** Says how far back the history reaches. `history` is a response of `readHistory`. */
export function reachOf({ history_since: since, oldest_revision: oldest }) {
  return since === null ? `revision ${oldest}` : dateTime(since);
}
