/**
 * The console holds keys and values as byte strings, with one character per byte. They sort in the
 * same order as in the store, and are decoded only for display.
 */

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const NOT_ASCII = /[\u0080-\uffff]/;
/** Characters that a page does not show, or shows like others. Joiners are part of some scripts. */
const HIDDEN = /^[ \p{Cf}]|[ \p{Cf}]$| (?= )|(?![ \u200c\u200d])[\p{Cc}\p{Cf}\p{Z}]/gu;
/** Bytes per `String.fromCharCode` call, below every browser's limit on arguments. */
const CHUNK = 8_192;

export function bytesOfArray(array) {
  let bytes = "";
  for (let at = 0; at < array.length; at += CHUNK) {
    bytes += String.fromCharCode(...array.subarray(at, at + CHUNK));
  }
  return bytes;
}

export function arrayOf(bytes) {
  const array = new Uint8Array(bytes.length);
  for (let at = 0; at < bytes.length; at += 1) array[at] = bytes.charCodeAt(at);
  return array;
}

export function bytesOfText(text) {
  return NOT_ASCII.test(text) ? bytesOfArray(encoder.encode(text)) : text;
}

/** Returns null if the bytes are not UTF-8. A byte order mark is kept. */
export function decodeUtf8(bytes) {
  if (!NOT_ASCII.test(bytes)) return bytes;
  try {
    return decoder.decode(arrayOf(bytes));
  } catch {
    return null;
  }
}

/** Decodes a key or a value from the API. */
export function decodeField(text, encoding) {
  return encoding === "base64" ? atob(text) : bytesOfText(text);
}

/** Decodes a key from a list, which is either a string or an object with base64. */
export function decodeName(name) {
  return typeof name === "string" ? bytesOfText(name) : atob(name.key);
}

export function hexOfByte(byte) {
  return byte.charCodeAt(0).toString(16).padStart(2, "0");
}

function byteOfHex(digits) {
  return String.fromCharCode(Number.parseInt(digits, 16));
}

/** Hex digits, 16 bytes on each line. */
export function hexOf(bytes) {
  const lines = bytes.match(/[^]{1,16}/g) ?? [];
  return lines.map((line) => Array.from(line, hexOfByte).join(" ")).join("\n");
}

/** Returns null unless the text is pairs of hex digits. White space is ignored. */
export function bytesOfHex(text) {
  const digits = text.replace(/\s/g, "");
  if (digits.length % 2 === 1 || /[^\da-f]/i.test(digits)) return null;
  return digits.replace(/../g, byteOfHex);
}

/** Lines with the offset, the hex digits and the printable characters of 16 bytes. */
export function hexDump(bytes, offset = 0) {
  return (bytes.match(/[^]{1,16}/g) ?? []).map((line, at) => {
    const place = (offset + 16 * at).toString(16).padStart(6, "0");
    return `${place}  ${hexOf(line).padEnd(47)}  ${line.replace(/[^ -~]/g, ".")}`;
  });
}

/** Writes backslashes and all bytes that are not printable ASCII as `\xNN`. */
export function escapeBytes(bytes) {
  return bytes.replace(/[^ -~]|\\/g, (byte) => `\\x${hexOfByte(byte)}`);
}

export function unescapeBytes(text) {
  return bytesOfText(text).replace(/\\x([\da-f]{2})/gi, (_, digits) => byteOfHex(digits));
}

/** Whether the bytes are one line of text without invisible characters. */
export function isPlain(bytes) {
  const text = decodeUtf8(bytes);
  return text !== null && text.search(HIDDEN) === -1;
}

/** Formats a key or a part of one for display. */
export function keyLabel(bytes) {
  const text = decodeUtf8(bytes);
  return text === null ? escapeBytes(bytes) : nameLabel(text);
}

/** Formats the name of a user, role or lock, with its invisible characters as `\xNN`. */
export function nameLabel(text) {
  if (text.search(HIDDEN) === -1) return text;
  const escaped = (found) => bytesOfText(found).replace(/[^]/g, (byte) => `\\x${hexOfByte(byte)}`);
  return text.replaceAll("\\", escaped).replace(HIDDEN, escaped);
}

/** The first key after all keys with this prefix, which ends with a slash. */
export function keyAfterFolder(prefix) {
  return `${prefix.slice(0, -1)}0`;
}

/** The prefixes that contain a key, outermost first: `a/` and `a/b/` for `a/b/c`. */
export function parentFolders(key) {
  return [...key.matchAll(/\//g)].map(({ index }) => key.slice(0, index + 1));
}
