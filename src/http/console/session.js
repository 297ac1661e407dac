/** Whose console this is. No state or response passes from one user to the next. */
import { isModified } from "./draft.js";
import { change, sessionState, state, userState } from "./store.js";

const STORAGE_KEY = "quorate-session";

/** `{ id, token }`, or null if nobody is signed in. It is dropped when the tab closes. */
let credentials = JSON.parse(sessionStorage.getItem(STORAGE_KEY) ?? "null");
/** The user that `userState` belongs to: null if anonymous, and undefined until it is known. */
let owner;
let session = newSession();
let onRestart = () => {};

function newSession() {
  return { controller: new AbortController(), writes: 0, expectsRefusals: false };
}

export function onSessionChange(callback) {
  onRestart = callback;
}

export function sessionCredentials() {
  return credentials;
}

/** Aborts when the session ends. */
export function sessionSignal() {
  return session.controller.signal;
}

/**
 * Settles as `promise` does, unless the session has ended by then. It then never settles, so that
 * no code of the earlier user goes on to show a result or to send another request.
 */
export async function withinSession(promise, { isWrite = false } = {}) {
  const own = session;
  own.writes += Number(isWrite);
  await Promise.allSettled([promise]);
  own.writes -= Number(isWrite);
  return own === session ? promise : new Promise(() => {});
}

function restart(given, patch) {
  credentials = given;
  if (given === null) sessionStorage.removeItem(STORAGE_KEY);
  else sessionStorage.setItem(STORAGE_KEY, JSON.stringify(given));
  session.controller.abort();
  session = newSession();
  const sessionChanges = state.sessionChanges + 1;
  change({ ...sessionState(), needsUser: false, signInReason: null, sessionChanges, ...patch });
  onRestart();
}

/** `given` is `{ id, token }`, or null for a client certificate. */
export function beginSession(user, given) {
  // An anonymous user has full access, so only root may continue their work.
  const keepsWork = user === (owner === null ? "root" : owner);
  owner = user;
  restart(given, { user, ...(!keepsWork && userState()) });
}

/** Leaves the sign-in page, because authentication was disabled. */
export function beginAnonymousSession() {
  restart(null, { isUnlocked: false });
}

/** Records the user that the node reports. A client certificate can change it without a sign-in. */
export function noteUser(user) {
  if (user !== null && owner !== undefined && user !== owner) beginSession(user, credentials);
  owner = user ?? owner ?? null;
  change({ user });
}

/** Ends the session at the user's request. */
export function leaveSession() {
  owner = undefined;
  restart(null, { needsUser: true, ...userState() });
}

/** Ends the session after a node has refused its credentials. Its user keeps their work. */
export function endRefusedSession() {
  if (state.needsUser || session.expectsRefusals) return;
  const who = owner === null ? "root" : "the same user";
  const reasons = [
    credentials !== null && "Your session has ended: its token has expired or was revoked.",
    credentials === null && state.overview !== null && "Authentication was enabled.",
    session.writes > 0 && "A change was in progress, so check whether it is complete.",
    isModified(state.draft) && `To keep your unsaved changes, sign in as ${who}.`,
  ];
  restart(null, { needsUser: true, signInReason: reasons.filter(Boolean).join(" ") || null });
}

/** Runs `work`, which invalidates the credentials, and which then begins or ends a session. */
export async function expectingRefusals(work) {
  const own = session;
  own.expectsRefusals = true;
  try {
    await work();
  } finally {
    own.expectsRefusals = false;
  }
}
