/** The state shared by all views, and the scheduling of redraws. */

/** Frequent updates are redrawn at most once per interval. */
const DRAW_MS = 125;
const NOTICE_MS = 6_000;
const ACTION_NOTICE_MS = 60_000;

export const state = {
  /** The current view: see routes.js. */
  route: null,
  /** The origin that requests are sent to. It changes when a node fails. */
  origin: location.origin,
  /** The last response of `/v1/overview`, or null before the first. */
  overview: null,
  /** When that response arrived. */
  heardAt: 0,
  /** The error of the last poll, or null if it succeeded. */
  problem: null,
  /** One sample a second, for the charts. */
  samples: [],
  /** Cluster events, newest first. */
  events: [],
  /** The last known leader. */
  lastLeader: null,
  /** When the console learned of the last election, or null. */
  electedAt: null,
  /** The store's revision, updated at most every two seconds. Key lists reload when it changes. */
  revision: 0,
  /** Reads wait for this revision, so that they include the console's own writes. */
  minRevision: null,
  /** Increases whenever all views must read their data again. */
  refreshes: 0,
  /** Whether editing is enabled. */
  isUnlocked: false,
  /** Whether values are hidden, for a shared screen: see hidden-values.js. */
  hidesValues: false,
  /** Whether the Keys tab shows its time bar for the current state too. */
  isTimeBarOpen: false,
  /** The name of the user who is signed in, or null. */
  user: null,
  needsUser: false,
  /** The key that is being edited, or null: see draft.js. */
  draft: null,
  /** A short message about the last action, or null. */
  notice: null,
};

/** Returns the leader, or null without a quorum, even if the node still reports one. */
export function leaderOf(overview) {
  if (overview === null || overview.health.state === "no_majority") return null;
  return overview.cluster.leader;
}

/** The role of a member, or `unreachable`, or `isolated` for a leader without a quorum. */
export function roleOf({ name, role, reachable }) {
  if (!reachable) return "unreachable";
  return role === "leader" && leaderOf(state.overview) !== name ? "isolated" : (role ?? "member");
}

let draw = () => {};
let isDue = false;
const animations = new Set();

export function onChange(callback) {
  draw = callback;
}

function drawIfDue() {
  if (!isDue) return;
  isDue = false;
  draw();
}

/** Changes the state, and draws before the browser paints. */
export function change(patch = {}) {
  Object.assign(state, patch);
  isDue = true;
  queueMicrotask(drawIfDue);
}

/** Draws at the next interval, for changes that can be frequent. */
export function redrawSoon() {
  isDue = true;
}

/** Reloads all views. Their reads wait for at least `revision`. */
export function refresh(revision = state.minRevision) {
  change({ minRevision: revision, refreshes: state.refreshes + 1 });
}

/** Calls `step` at each interval. Returns a function that stops it. */
export function animate(step) {
  animations.add(step);
  return () => animations.delete(step);
}

setInterval(() => {
  drawIfDue();
  for (const step of animations) step();
}, DRAW_MS);

let noticeTimer = null;

/** Shows a message for a few seconds, or longer with a button for `action`: `{ title, run }`. */
export function notify(text, isError = false, action = null) {
  clearTimeout(noticeTimer);
  noticeTimer = setTimeout(() => change({ notice: null }), action ? ACTION_NOTICE_MS : NOTICE_MS);
  change({ notice: { text, isError, action } });
}
