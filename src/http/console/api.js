/** API requests and the user's session. */
import { bytesOfText } from "./bytes.js";
import { change, refresh, state } from "./store.js";

const SESSION = "quorate-session";
const SESSION_SECONDS = 12 * 3_600;

/** A failed request. `code` is the API's error code, or `NO_RESPONSE`. */
class ApiError extends Error {
  constructor(status, { code, error, details = {} }) {
    super(error);
    this.status = status;
    this.code = code;
    this.details = details;
  }
}

/** `{ id, token }`, or null if nobody is signed in. It is dropped when the tab closes. */
let session = JSON.parse(sessionStorage.getItem(SESSION) ?? "null");
/** Cancels the requests to a node that has failed, which could otherwise hang for minutes. */
let connection = new AbortController();

function setSession(given) {
  session = given;
  if (given === null) sessionStorage.removeItem(SESSION);
  else sessionStorage.setItem(SESSION, JSON.stringify(given));
}

/** Sends all further requests to another node. */
export function connectTo(origin) {
  connection.abort();
  connection = new AbortController();
  change({ origin });
  refresh();
}

/** Sends a request, and returns the response if it succeeded. Throws ApiError otherwise. */
export async function send(path, options = {}) {
  const { method = "GET", body, signal, authorization, origin = state.origin } = options;
  const sender = session;
  const credentials = authorization ?? (session && `Bearer ${session.token}`);
  const response = await fetch(origin + path, {
    method,
    // A node recognizes a page by its Referer, and then avoids the browser's password dialog.
    referrerPolicy: "origin",
    headers: {
      ...(credentials && { authorization: credentials }),
      ...(body !== undefined && { "content-type": "application/json" }),
    },
    ...(body !== undefined && { body: JSON.stringify(body) }),
    signal: AbortSignal.any([connection.signal, ...(signal ? [signal] : [])]),
  }).catch(() => Promise.reject(noResponse(options)));
  if (response.ok) return response;
  const unknown = { code: "", error: `the request failed with HTTP status ${response.status}` };
  const about = await response.json().catch(() => unknown);
  // A 401 for an earlier session or for other credentials must not end the current session.
  if (response.status === 401 && session === sender && authorization === undefined) {
    setSession(null);
    change({ needsUser: true, user: null });
  }
  throw new ApiError(response.status, { ...unknown, ...about });
}

/** Sends a request, and returns its JSON response. Throws ApiError. */
export async function request(path, options = {}) {
  const response = await send(path, options);
  return response.json().catch(() => Promise.reject(noResponse(options)));
}

/** Sends a request that changes something, and then refreshes all views. */
export async function write(method, path, options = {}) {
  const result = await request(path, { ...options, method, isWrite: true });
  refresh(result.revision);
  return result;
}

function noResponse({ isWrite }) {
  const outcome = isWrite ? ", so the change may or may not have been applied" : "";
  return new ApiError(0, { code: "NO_RESPONSE", error: `the node did not respond${outcome}` });
}

/** The path of a user, role, token or lock. */
export function namePath(collection, name) {
  return `/v1/${collection}/${encodeURIComponent(name)}`;
}

export function basic(name, password) {
  return `Basic ${btoa(bytesOfText(`${name}:${password}`))}`;
}

export function hasSession() {
  return session !== null;
}

/** Exchanges the password for a session token, so that the password is not stored. */
export async function signIn(name, password) {
  const { id, user, token } = await request("/v1/tokens", {
    method: "POST",
    authorization: basic(name, password),
    body: { purpose: "console session", ttl: SESSION_SECONDS },
  });
  setSession({ id, token });
  change({ needsUser: false, user });
}

export async function signInWithToken(token) {
  if (!/^[!-~]+$/.test(token)) throw new Error("This is not a valid token.");
  const { user } = await request("/v1/auth", { authorization: `Bearer ${token}` });
  setSession({ id: null, token });
  change({ needsUser: false, user });
}

/** Revokes the console's token. The session is dropped even if that fails. */
export async function signOut() {
  try {
    if (session?.id) await request(namePath("tokens", session.id), { method: "DELETE" });
  } finally {
    setSession(null);
    change({ needsUser: true, user: null, isUnlocked: false, overview: null, notice: null });
  }
}

/** Whether this is the token of the console's own session. */
export function isOwnToken(id) {
  return session?.id === id;
}
