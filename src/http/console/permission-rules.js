/** Finds permissions that do not grant what their author has probably meant. */
import { decodeField, isPlain, keyLabel } from "./bytes.js";

/** Why a row of the role dialog cannot be saved, or null. */
export function permissionError({ scope, text, end, encoding }) {
  if (scope === "key" && text === "") return "Enter the key of each permission for a key.";
  if (scope !== "start" || end === "" || encoding !== undefined) return null;
  if (decodeField(text) < decodeField(end)) return null;
  return `The range from ${text} up to ${end} is empty: its end must come after its first key.`;
}

/** The warning for a row of the role dialog, or null. */
export function permissionWarning({ scope, text, end, encoding }) {
  if (encoding !== undefined) return null;
  const label = keyLabel(decodeField(text));
  const isAll = text === "" && (scope === "prefix" || (scope === "start" && end === ""));
  if (isAll)
    return `An empty ${scope === "prefix" ? "prefix" : "range"} grants access to all keys.`;
  if (text.includes("*")) {
    return `The * in ${label} is not a wildcard. A prefix covers all keys that begin with it.`;
  }
  if (scope === "key" && text.endsWith("/")) {
    return `The permission for the key ${label} does not cover the keys below it. A prefix does.`;
  }
  if (isPlain(decodeField(text))) return null;
  return `The permission for ${label} has spaces or characters that are easy to miss.`;
}
