/** A key that is being edited. Saving an untouched draft writes exactly the original bytes. */
import {
  bytesOfHex,
  bytesOfText,
  hexOf,
  isPlain,
  keyLabel,
  decodeUtf8,
  unescapeBytes,
} from "./bytes.js";
import { normalizeLineEndings, applyEdit } from "./exact-text.js";

export const FORMATS = { text: "Text", json: "JSON", yaml: "YAML", hex: "Hex" };
/** The limit of the API. */
const TTL_SECONDS_MAX = 100 * 366 * 86_400;
/** If a key's expiry has ended, the user must enter a TTL, or choose `neverExpires`. */
const NO_LOST_EXPIRY = { hasLostExpiry: false, neverExpires: false };

/**
 * A draft of an existing key. `revision` is the mod revision that saving may overwrite. `savedAt`
 * is the revision of the draft's last save, or null. `attempts` are the saves that are not
 * confirmed: see save.js. With `overwrites`, the next save may overwrite any revision.
 */
export function draftOf({ key, value, revision, expiresAt }) {
  const expiry = { keepsExpiry: expiresAt !== null, ttl: "", ...NO_LOST_EXPIRY };
  const draft = {
    key,
    name: "",
    hasEscapes: false,
    revision,
    savedAt: null,
    attempts: [],
    overwrites: false,
    ...editorContent(value),
    ...expiry,
  };
  return { ...draft, initial: { ...draft, value } };
}

/** A draft of a new key below a prefix. Its `key` is null, and the user types its `name`. */
export function newDraft(prefix) {
  const empty = draftOf({ key: null, value: "", revision: 0, expiresAt: null });
  const name = { name: keyLabel(prefix), hasEscapes: !isPlain(prefix) };
  return { ...empty, ...name, initial: { ...empty.initial, ...name } };
}

/** The draft after `saved` was written. The user may have changed it meanwhile. */
export function afterSave(draft, saved, revision) {
  const { name, text } = saved;
  // The TTL is running, so the next save keeps it and does not restart it.
  const expiry = { ttl: "", keepsExpiry: draftToChange(saved).ttl !== undefined };
  const isExpiryEdited = draft.ttl !== saved.ttl || draft.keepsExpiry !== saved.keepsExpiry;
  return {
    ...draft,
    ...(!isExpiryEdited && expiry),
    ...NO_LOST_EXPIRY,
    key: draftKey(saved),
    name,
    revision,
    savedAt: revision,
    attempts: [],
    overwrites: false,
    initial: { name, text, ...expiry, value: draftValue(saved) },
  };
}

/** Whether the user has chosen an expiry, or chosen to have none. */
function setsExpiry({ keepsExpiry, ttl, neverExpires, initial }) {
  return !keepsExpiry && (ttl.trim() !== "" || initial.keepsExpiry || neverExpires);
}

/**
 * The draft that may overwrite `item`, which is another client's version, or null if deleted.
 * It follows the expiry of that version, unless the user has chosen one.
 */
export function afterConflict(draft, item) {
  const based = { ...draft, revision: item?.revision ?? 0, attempts: [], overwrites: false };
  // A new `initial` makes the next save a new write, and not the repeat of an unconfirmed one.
  if (setsExpiry(draft)) return { ...based, initial: { ...draft.initial } };
  const keepsExpiry = item !== null && item.expiresAt !== null;
  const hasLostExpiry = item === null && (draft.keepsExpiry || draft.hasLostExpiry);
  const initial = { ...draft.initial, keepsExpiry };
  return { ...based, ttl: "", keepsExpiry, hasLostExpiry, neverExpires: false, initial };
}

/** As `afterConflict`, but the draft may also overwrite later versions. The conflict remains. */
export function overwriting(draft, item) {
  return { ...afterConflict(draft, item), revision: draft.revision, overwrites: true };
}

/** Converts a value to editor text. While `format` is null, it follows the key's syntax. */
export function editorContent(value) {
  const text = decodeUtf8(value);
  return text === null ? { format: "hex", text: hexOf(value) } : { format: null, text };
}

export function draftKey({ key, name, hasEscapes }) {
  return key ?? (hasEscapes ? unescapeBytes(name) : bytesOfText(name));
}

/** Returns null if the draft has invalid hex digits. */
export function draftValue({ format, text }) {
  return format === "hex" ? bytesOfHex(text) : bytesOfText(text);
}

/** Whether discarding the draft would lose anything. */
export function isModified(draft) {
  if (draft === null) return false;
  const { initial } = draft;
  if (["name", "ttl", "keepsExpiry"].some((field) => draft[field] !== initial[field])) return true;
  return draftValue(draft) !== initial.value;
}

/** The exact text after an edit in a textarea, which reports all line endings as LF. */
export function textAfterEdit({ text, initial }, edited) {
  // Undo must also restore mixed line endings.
  if (text !== initial.text && edited === normalizeLineEndings(initial.text)) return initial.text;
  return applyEdit(text, edited);
}

/** The same bytes in another format, or null if they cannot be shown in it. */
export function convertFormat(draft, format) {
  if ((format === "hex") === (draft.format === "hex")) return { format, text: draft.text };
  const value = draftValue(draft);
  const text = value === null ? null : format === "hex" ? hexOf(value) : decodeUtf8(value);
  return text === null ? null : { format, text };
}

/** Why the key's name cannot be saved, or null. */
export function nameError({ key, name, initial }) {
  if (key !== null) return null;
  if (name === "") return "Enter a key.";
  const isFolder = name === initial.name && name.endsWith("/");
  return isFolder ? "Add the key's name after the folder." : null;
}

/** Why the draft cannot be converted to bytes, or null. */
export function valueError({ format, text }) {
  if (format === "hex") {
    return bytesOfHex(text) === null ? "Invalid hex: use two digits for each byte." : null;
  }
  return text.isWellFormed() ? null : "The text contains half of a surrogate pair.";
}

/** Why the TTL cannot be saved, or null. */
export function ttlError({ keepsExpiry, ttl, hasLostExpiry, neverExpires }) {
  const text = ttl.trim();
  if (keepsExpiry) return null;
  if (text === "") {
    if (!hasLostExpiry || neverExpires) return null;
    return "The expiry has ended with the key. Enter a TTL, or choose to save without an expiry.";
  }
  const seconds = /^\d+(\.\d+)?$/.test(text) ? Number(text) : 0;
  if (seconds >= 0.1 && seconds <= TTL_SECONDS_MAX) return null;
  return "The TTL must be a number of seconds, from 0.1 to a hundred years.";
}

/** Converts a valid draft to a change for `guardedTxn` in transactions.js. */
export function draftToChange(draft) {
  const seconds = draft.ttl.trim() === "" ? undefined : Number(draft.ttl);
  const ttl = draft.keepsExpiry ? "keep" : seconds;
  const revision = draft.overwrites ? null : draft.revision;
  return { key: draftKey(draft), revision, value: draftValue(draft), ttl };
}
