/** Gives writes their idempotency keys, so that one that is confirmed again is applied once. */
import { bytesOfArray } from "./bytes.js";
import { state } from "./store.js";

const KEY_BYTES = 18;
/** The cluster keeps the result of a write for at least a minute. A repeat needs time to arrive. */
const REPEATABLE_MS = 50_000;
const NOT_REPEATABLE =
  "The last attempt may have been applied, and can no longer be repeated safely. " +
  "Check its result in Recent changes before you start again.";

/** The last write of each scope, for as long as it may have been applied without a response. */
const unconfirmed = new WeakMap();

function newAttempt(request) {
  // `crypto.randomUUID` exists only on HTTPS and on the same machine.
  const key = btoa(bytesOfArray(crypto.getRandomValues(new Uint8Array(KEY_BYTES))));
  return { request, key, repeatableUntil: Date.now() + REPEATABLE_MS };
}

/**
 * Calls `send(idempotencyKey)`. If the same `request` is still unconfirmed in `scope`, the key is
 * the same, and the cluster responds with the first result.
 *
 * - `request` is a string that identifies the write.
 * - `scope` is an object that stands for one decision of the user. By default, it is the dialog.
 * - `isUnguarded` means that only the key prevents a second effect, so a late repeat is refused.
 */
export async function withIdempotencyKey(request, options, send) {
  const { scope = state.dialog?.controller ?? {}, isUnguarded = false } = options;
  const earlier = unconfirmed.get(scope);
  const isRepeat = earlier?.request === request;
  const attempt = isRepeat ? earlier : newAttempt(request);
  if (isUnguarded && Date.now() > attempt.repeatableUntil) throw new Error(NOT_REPEATABLE);
  unconfirmed.set(scope, attempt);
  try {
    const result = await (isRepeat ? send(attempt.key) : sendFirst(attempt, send));
    unconfirmed.delete(scope);
    return result;
  } catch (error) {
    // The refusal of a repeat says nothing about the first attempt. After a conflict, the key
    // belongs to the session's earlier user, and would be refused for good.
    const isInDoubt = isRepeat || error.outcome === "unknown";
    if (!isInDoubt || error.code === "IDEMPOTENCY_CONFLICT") unconfirmed.delete(scope);
    throw error;
  }
}

/** An operator must be able to write while other clients fill the cluster's cache of results. */
async function sendFirst(attempt, send) {
  try {
    return await send(attempt.key);
  } catch (error) {
    if (error.details?.idempotency_cache_full !== true) throw error;
    attempt.repeatableUntil = 0;
    return send(undefined);
  }
}
