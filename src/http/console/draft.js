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

/**
 * A draft of an existing key. `revision` is the mod revision that saving may overwrite. `savedAt`
 * is the revision of the draft's last save, or null.
 */
export function draftOf({ key, value, revision, expiresAt }) {
  const expiry = { keepsExpiry: expiresAt !== null, ttl: "" };
  const draft = {
    key,
    name: "",
    hasEscapes: false,
    revision,
    savedAt: null,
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
  const { name, text, ttl, keepsExpiry } = saved;
  const initial = { name, text, ttl, keepsExpiry, value: draftValue(saved) };
  return { ...draft, key: draftKey(saved), name, revision, savedAt: revision, initial };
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

/** Why the draft cannot be converted to bytes, or null. */
export function valueError({ format, text }) {
  if (format === "hex") {
    return bytesOfHex(text) === null ? "Invalid hex: use two digits for each byte." : null;
  }
  return text.isWellFormed() ? null : "The text contains half of a surrogate pair.";
}

/** Why the TTL cannot be saved, or null. */
export function ttlError({ keepsExpiry, ttl }) {
  const text = ttl.trim();
  if (keepsExpiry || text === "" || (/^\d+(\.\d+)?$/.test(text) && Number(text) >= 0.1))
    return null;
  return "The TTL must be a number of seconds, at least 0.1.";
}

/** Converts a valid draft to a change for `guardedTxn` in transactions.js. */
export function draftToChange(draft) {
  const seconds = draft.ttl.trim() === "" ? undefined : Number(draft.ttl);
  const ttl = draft.keepsExpiry ? "keep" : seconds;
  return { key: draftKey(draft), revision: draft.revision, value: draftValue(draft), ttl };
}
