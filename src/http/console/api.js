/** API requests. Each belongs to the session that sent it: see session.js. */
import { errorOf, noResponse } from "./api-error.js";
import { bytesOfText } from "./bytes.js";
import { withIdempotencyKey } from "./idempotency.js";
import { endRefusedSession, sessionCredentials, sessionSignal, withinSession } from "./session.js";
import { change, refresh, state } from "./store.js";

/** A proxy can still send requests to a removed node, and then picks another for the next one. */
const ATTEMPTS_MAX = 3;
/** The routes that accept an idempotency key. The others ignore or refuse it. */
const IDEMPOTENT_PATH = /^\/v1\/(kv|leases|locks)\b/;

/** Cancels the requests to a node that has failed, which could otherwise hang for minutes. */
let connection = new AbortController();

/** Sends all further requests to another node. */
export function connectTo(origin) {
  connection.abort();
  connection = new AbortController();
  change({ origin });
  refresh();
}

/** As `send`, but the request has only the given credentials, and outlasts the session. */
export async function sendDetached(path, options) {
  const { method = "GET", body, signal, authorization, origin = state.origin } = options;
  const init = {
    method,
    // A node recognizes a page by its Referer, and then avoids the browser's password dialog.
    referrerPolicy: "origin",
    // The browser's cache would keep a value after its user has signed out.
    cache: "no-store",
    headers: {
      "quorate-console": "true",
      ...(authorization && { authorization }),
      ...(options.idempotencyKey && { "idempotency-key": options.idempotencyKey }),
      ...(body !== undefined && { "content-type": "application/json" }),
    },
    ...(body !== undefined && { body: JSON.stringify(body) }),
    signal: AbortSignal.any([connection.signal, signal].filter(Boolean)),
  };
  for (let attempt = 1; ; attempt += 1) {
    const response = await fetch(origin + path, init).catch(() => null);
    if (response === null) throw noResponse(options);
    if (response.ok) return response;
    const error = await errorOf(response, options);
    if (error.code !== "MEMBER_REMOVED" || attempt === ATTEMPTS_MAX) throw error;
  }
}

/** Sends a request, and returns the response if it succeeded. Throws ApiError otherwise. */
export function send(path, options = {}) {
  const session = sessionSignal();
  const token = sessionCredentials()?.token;
  const authorization = options.authorization ?? (token && `Bearer ${token}`);
  const signal = AbortSignal.any([session, options.signal].filter(Boolean));
  const sent = sendDetached(path, { ...options, authorization, signal }).catch((error) => {
    // A 401 for an earlier session or for other credentials must not end the current session.
    const isOwn = !session.aborted && options.authorization === undefined;
    if (error.status === 401 && isOwn) endRefusedSession();
    throw error;
  });
  return withinSession(sent, options);
}

/** Sends a request, and returns its JSON response. Throws ApiError. */
export async function request(path, options = {}) {
  const response = await send(path, options);
  const body = response.json().catch(() => Promise.reject(noResponse(options)));
  return withinSession(body, options);
}

/**
 * Sends a request that changes something, and then refreshes all views. It also takes the options
 * of `withIdempotencyKey`.
 */
export function write(method, path, options = {}) {
  const sendWith = (idempotencyKey) => {
    return request(path, { ...options, method, idempotencyKey, isWrite: true });
  };
  if (!IDEMPOTENT_PATH.test(path)) return refreshAfter(sendWith(undefined));
  const id = JSON.stringify([method, path, options.body]);
  return refreshAfter(withIdempotencyKey(id, options, sendWith));
}

/** Refreshes all views when a write has ended. One that has failed may have been applied. */
export async function refreshAfter(written) {
  let result;
  try {
    result = await written;
    return result;
  } finally {
    refresh(result?.revision);
  }
}

/** The path of a user, role, token or lock. */
export function namePath(collection, name) {
  return `/v1/${collection}/${encodeURIComponent(name)}`;
}

export function basic(name, password) {
  return `Basic ${btoa(bytesOfText(`${name}:${password}`))}`;
}
