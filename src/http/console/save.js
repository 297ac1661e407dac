/** Saves a draft unless its key has changed, and recognizes a save whose response was lost. */
import { keyLabel } from "./bytes.js";
import { afterSave, draftKey, draftToChange, isModified, nameError } from "./draft.js";
import { commit, readKey } from "./key-api.js";
import { navigateWithDraft } from "./router.js";
import { keysHash } from "./routes.js";
import { change, notify, state } from "./store.js";
import { guardedTxn, sizeError } from "./transactions.js";

/** The error of an expiry that is computed from a remaining time. */
const EXPIRY_TOLERANCE_MS = 2_000;

/** The user may have closed the editor, or opened another, while a request was in flight. */
function isOpen(draft) {
  return state.draft?.initial === draft.initial;
}

function setAttempts(draft, attempts) {
  if (isOpen(draft)) change({ draft: { ...state.draft, attempts } });
}

export async function save(draft, staysOpen) {
  const transaction = guardedTxn([draftToChange(draft)]);
  const refusal = nameError(draft) ?? sizeError(transaction);
  if (refusal !== null) throw new Error(refusal);
  const attempt = { draft, staysOpen, sentAt: Date.now() };
  if (draft.savedAt === draft.revision && !isModified(draft) && !draft.overwrites) {
    return finishSave(attempt, draft.revision);
  }
  setAttempts(draft, [...draft.attempts, attempt]);
  const revision = await commit(transaction, draft.initial).catch((error) => {
    if (error.outcome !== "unknown") setAttempts(draft, draft.attempts);
    if (!isOpen(draft))
      notify(`Saving ${keyLabel(draftKey(draft))} failed: ${error.message}`, true);
    throw error;
  });
  if (revision !== null) return finishSave(attempt, revision);
  setAttempts(draft, draft.attempts);
  return afterRefusal(draft, staysOpen);
}

/** The key has changed. If an earlier attempt has changed it, this saves what is left. */
async function afterRefusal(draft, staysOpen) {
  const item = draft.attempts.length > 0 ? await readKey(draftKey(draft), null) : null;
  const applied = appliedAttempt(draft, item);
  if (applied !== null && isOpen(draft)) {
    finishSave({ ...applied, staysOpen: true }, item.revision);
    return save(afterSaveOf(draft, applied, item), staysOpen);
  }
  // For an existing key, the editor shows the conflict once the key has been read again.
  if (draft.key === null) throw new Error("Not saved: this key already exists.");
  setAttempts(draft, []);
  return notify("Not saved: another client has changed this key.", true);
}

/** The submitted draft, based on the applied attempt. Later typing has not been checked yet. */
function afterSaveOf(draft, applied, item) {
  return { ...afterSave(draft, applied.draft, item.revision), initial: state.draft.initial };
}

/** Whether saving would repeat the last unconfirmed attempt, and so find out its result. */
export function repeatsAttempt(draft) {
  const sent = draft.attempts.at(-1)?.draft;
  const fields = ["text", "format", "ttl", "keepsExpiry", "overwrites"];
  return sent !== undefined && fields.every((field) => sent[field] === draft[field]);
}

/** The unconfirmed attempt that has written `item`, or null. */
export function appliedAttempt(draft, item) {
  if (!item || item.key !== draftKey(draft) || item.revision <= draft.revision) return null;
  return draft.attempts.findLast((attempt) => hasWritten(attempt, item)) ?? null;
}

function hasWritten({ draft, sentAt }, item) {
  const { key, value, ttl } = draftToChange(draft);
  if (item.key !== key || item.value !== value) return false;
  if (typeof ttl !== "number") return (ttl === "keep") === (item.expiresAt !== null);
  const writtenAt = item.expiresAt - ttl * 1_000;
  return writtenAt > sentAt - EXPIRY_TOLERANCE_MS && writtenAt < Date.now() + EXPIRY_TOLERANCE_MS;
}

export function finishSave({ draft, staysOpen }, revision) {
  const key = draftKey(draft);
  notify(`Saved ${keyLabel(key)}`);
  if (!isOpen(draft)) return;
  const next = afterSave(state.draft, draft, revision);
  change({ draft: staysOpen || isModified(next) ? next : null });
  if (draft.key === null) navigateWithDraft(keysHash({ key }));
}
