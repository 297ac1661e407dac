/**
 * Creates a token for a dialog, and revokes one that the user will never see. The route of tokens
 * ignores idempotency keys, so an unconfirmed token must be found in the list.
 */
import { namePath, request, write } from "./api.js";
import { notify } from "./store.js";

/** The error of an age that is computed from a remaining time. */
const AGE_TOLERANCE_MS = 2_000;

async function readTokens() {
  return (await request("/v1/tokens")).tokens;
}

/** Revokes a token. With `mayBeGone`, it is no error if the token does not exist any more. */
export async function revokeToken(id, mayBeGone) {
  await write("DELETE", namePath("tokens", id)).catch((error) => {
    if (!mayBeGone || error.code !== "TOKEN_NOT_FOUND") throw error;
  });
}

/** When a token of the list was created, if it has the lifetime that `body` asks for. */
function creationTimeOf(token, body) {
  return Date.now() + token.expires_in_ms - body.ttl * 1_000;
}

/** Whether a token of the list can be the result of an attempt. */
function mayComeFrom({ body, knownIds, sentAt }, token) {
  const time = creationTimeOf(token, body);
  const hasAge = time > sentAt - AGE_TOLERANCE_MS && time < Date.now() + AGE_TOLERANCE_MS;
  const isAlike = token.user === body.user && token.purpose === body.purpose;
  return hasAge && isAlike && !knownIds.has(token.id);
}

/** A user who has seen the attempt fail may create the same token elsewhere, and use it. */
function isLaterThan({ body, failedAt }, token) {
  return creationTimeOf(token, body) > failedAt + AGE_TOLERANCE_MS;
}

function doubtOf(ids) {
  const text = "The unconfirmed attempt may have created";
  if (ids.length === 1) return `${text} the token ${ids[0]}. Revoke it if nobody uses it.`;
  return `${text} one of the tokens ${ids.join(", ")}. Revoke the one that nobody uses.`;
}

/** The attempts of one dialog. */
export class TokenCreation {
  /** The attempt that may have created a token that was not shown, or null. */
  #unseen = null;
  #isSending = false;

  /** Resolves to the token's secret. Rejects if `signal` has aborted, and then leaves no token. */
  async create(body, { authorization, signal }) {
    this.#isSending = true;
    try {
      await this.#revokeUnseen();
      const knownIds = new Set((await readTokens()).map(({ id }) => id));
      signal.throwIfAborted();
      const attempt = { body, knownIds, sentAt: Date.now() };
      const options = { body, authorization };
      const { id, token } = await write("POST", "/v1/tokens", options).catch((error) => {
        if (error.outcome === "unknown") this.#unseen = { ...attempt, failedAt: Date.now() };
        throw error;
      });
      if (signal.aborted) this.#unseen = { ...attempt, id };
      signal.throwIfAborted();
      return token;
    } finally {
      this.#isSending = false;
      if (signal.aborted) void this.cancel();
    }
  }

  /** Cleans up after the dialog was cancelled. An attempt in flight does that when it ends. */
  async cancel() {
    if (this.#isSending) return;
    await this.#revokeUnseen().catch((error) => {
      notify(`A new token may be left, so check the list: ${error.message}`, true);
    });
  }

  async #revokeUnseen() {
    const attempt = this.#unseen;
    if (attempt === null) return;
    const found = attempt.id
      ? [attempt]
      : (await readTokens()).filter((token) => mayComeFrom(attempt, token));
    const ids = found.map(({ id }) => id);
    if (ids.length === 1 && (attempt.id || !isLaterThan(attempt, found[0]))) {
      await revokeToken(ids[0], true);
      notify("Revoked the token that was created but not shown");
    } else if (ids.length > 0) {
      notify(doubtOf(ids), true);
    }
    this.#unseen = null;
  }
}
