/** Reads the overview once a second, except while the page is hidden or needs a sign-in. */
import { request } from "./api.js";
import { failOver } from "./failover.js";
import { change, leaderOf, refresh, state } from "./store.js";

const POLL_MS = 1_000;
const TIMEOUT_MS = 3_000;
const REVISION_MS = 2_000;
const SAMPLES_MAX = 180;
/** Nodes keep 50 events each. The console keeps more for as long as it is open. */
const EVENTS_MAX = 1_000;
/** A leader that is newer than this when the page opens is shown as just elected. */
const NEW_LEADER_MS = 5_000;

let timer = null;
let isPolling = false;
let revisionAt = 0;

export async function poll() {
  if (isPolling || document.hidden || state.needsUser) return;
  clearTimeout(timer);
  isPolling = true;
  const startedAt = performance.now();
  try {
    applyOverview(await request("/v1/overview", { signal: AbortSignal.timeout(TIMEOUT_MS) }));
  } catch (error) {
    const isOutage = error.status === 0 || error.status >= 500;
    const overview = isOutage ? await failOver() : null;
    if (overview !== null) applyOverview(overview);
    else if (!state.needsUser) {
      addSample(null);
      change({ problem: error });
    }
  }
  isPolling = false;
  timer = setTimeout(poll, Math.max(100, POLL_MS - (performance.now() - startedAt)));
}

export function startPolling() {
  document.addEventListener("visibilitychange", () => void poll());
  return poll();
}

function applyOverview(overview) {
  if (state.needsUser) return;
  const leader = leaderOf(overview);
  const isFirst = state.overview === null;
  const isRecent = (overview.cluster.leader_for_ms ?? Infinity) < NEW_LEADER_MS;
  const isElected = leader !== null && leader !== state.lastLeader && (!isFirst || isRecent);
  // A restore changes the cluster id, and invalidates the old cluster's revisions.
  if (!isFirst && overview.cluster.id !== state.overview.cluster.id) refresh(null);
  else if (state.problem !== null) refresh();
  if (isFirst || state.problem !== null) void readUser();
  if (Date.now() - revisionAt >= REVISION_MS && overview.store.revision !== state.revision) {
    revisionAt = Date.now();
    state.revision = overview.store.revision;
  }
  addSample(overview.rates);
  addEvents(overview.events);
  change({
    overview,
    heardAt: Date.now(),
    problem: null,
    ...(leader !== null && { lastLeader: leader }),
    ...(isElected && { electedAt: Date.now() }),
  });
}

/** The user may come from a session before a reload, or from a client certificate. */
async function readUser() {
  const auth = await request("/v1/auth").catch(() => null);
  if (auth !== null && !state.needsUser) change({ user: auth.user });
}

/** Merges new events with earlier ones, because a node's events are lost when it fails. */
function addEvents(events) {
  const ids = new Set(events.map(({ id }) => id));
  const older = state.events.filter(({ id }) => !ids.has(id));
  const all = [...events, ...older].sort((a, b) => (a.time < b.time ? 1 : -1));
  state.events = all.slice(0, EVENTS_MAX);
}

/** `rates` is null if the node did not respond, which leaves a gap in the charts. */
function addSample(rates) {
  state.samples.push({ at: Date.now() / 1_000, ...rates });
  if (state.samples.length > SAMPLES_MAX) state.samples.shift();
}
