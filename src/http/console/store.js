/** The state shared by all views, and the scheduling of redraws. */

/** Frequent updates are redrawn at most once per interval. */
const DRAW_MS = 125;
const NOTICE_MS = 6_000;
const ACTION_NOTICE_MS = 60_000;

/** The state that ends with a session. Anything that the API has returned belongs here. */
export function sessionState() {
  return {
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
    /** The store's revision, updated at most every two seconds. Key lists reload with it. */
    revision: 0,
    /** Reads wait for this revision, so that they include the console's own writes. */
    minRevision: null,
    /** The auth revision at which `user` was read, or null if it must be read. */
    userReadAt: null,
    /** The name of the user who is signed in, or null. */
    user: null,
    /** Times by revision: see revision-times.js. */
    times: new Map(),
    /** The prefixes of the open folders in the tree. */
    openFolders: new Set(),
    /** The key or prefix whose folders the tree has opened last. */
    revealed: null,
    /** Whether the Keys tab shows its time bar for the current state too. */
    isTimeBarOpen: false,
    /** The bytes of the backup that have arrived, or null if none is being downloaded. */
    backupBytes: null,
    /** The open dialog, or null: see dialog.js. */
    dialog: null,
    /** A short message about the last action, or null. */
    notice: null,
  };
}

/** The state that outlasts a session, but only for the same user. */
export function userState() {
  return {
    /** Whether editing is enabled. */
    isUnlocked: false,
    /** The key that is being edited, or null: see draft.js. */
    draft: null,
    /** The keys that the user has chosen in each comparison: see selection.js. */
    selections: new Map(),
  };
}

export const state = {
  /** The current view: see routes.js. */
  route: null,
  /** The origin that requests are sent to. It changes when a node fails. */
  origin: location.origin,
  /** When a poll last found a node that serves requests and has a leader. */
  availableAt: 0,
  /** The origin of a member that the page must move to once no work would be lost, or null. */
  movesTo: null,
  /** Increases whenever all views must read their data again. */
  refreshes: 0,
  /** Increases whenever a session begins or ends. The views then drop their own state. */
  sessionChanges: 0,
  /** Whether values are hidden, for a shared screen: see hidden-values.js. */
  hidesValues: false,
  needsUser: false,
  /** Why the user must sign in, or null. */
  signInReason: null,
  ...sessionState(),
  ...userState(),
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
