/** Polls the node once a second, except while the page is hidden. */
import { request } from "./api.js";
import { failOver, readNode } from "./failover.js";
import { beginAnonymousSession, noteUser, onSessionChange } from "./session.js";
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
/** Whether the previous poll of this session has already found that no sign-in is required. */
let wasOpen = false;

async function poll() {
  if (isPolling || document.hidden) return;
  clearTimeout(timer);
  isPolling = true;
  const { sessionChanges } = state;
  const startedAt = performance.now();
  await pollOnce();
  if (state.sessionChanges !== sessionChanges) return;
  isPolling = false;
  timer = setTimeout(poll, Math.max(100, POLL_MS - (performance.now() - startedAt)));
}

async function pollOnce() {
  let response;
  try {
    response = await readNode(TIMEOUT_MS);
  } catch (error) {
    response = error.isOutage || error.status >= 500 ? await failOver(error) : null;
    if (response === null) {
      addSample(null);
      change({ problem: error });
      return;
    }
  }
  if (!state.needsUser) applyOverview(response);
  else applySignIn(response);
}

/** Two polls must agree. Behind a proxy, two nodes could otherwise cause a loop without a pause. */
function applySignIn({ required, ready }) {
  if (!required && wasOpen) return beginAnonymousSession();
  wasOpen = !required;
  change({ problem: null, ...(ready && { availableAt: Date.now() }) });
}

export function startPolling() {
  document.addEventListener("visibilitychange", () => void poll());
  // The poll of the earlier session never ends: see `withinSession`.
  onSessionChange(() => {
    isPolling = false;
    wasOpen = false;
    void poll();
  });
  return poll();
}

function applyOverview(overview) {
  const leader = leaderOf(overview);
  const isFirst = state.overview === null;
  const isRecent = (overview.cluster.leader_for_ms ?? Infinity) < NEW_LEADER_MS;
  const isElected = leader !== null && leader !== state.lastLeader && (!isFirst || isRecent);
  // A restore changes the cluster id, and invalidates the old cluster's revisions.
  const isOtherCluster = !isFirst && overview.cluster.id !== state.overview.cluster.id;
  const hasOtherRights = !isFirst && overview.auth_revision !== state.overview.auth_revision;
  if (isOtherCluster) refresh(null);
  else if (state.problem !== null || hasOtherRights) refresh();
  if (isOtherCluster || overview.auth_revision !== state.userReadAt) void readUser(overview);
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
    ...(leader !== null && { lastLeader: leader, availableAt: Date.now() }),
    ...(isElected && { electedAt: Date.now() }),
  });
}

/** The user may come from a session before a reload, or from a client certificate. */
async function readUser({ auth_revision: userReadAt }) {
  change({ userReadAt });
  const auth = await request("/v1/auth").catch(() => null);
  if (auth === null) change({ userReadAt: null });
  else noteUser(auth.user);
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
