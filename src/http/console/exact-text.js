/** Shows and edits text exactly. Browsers would hide characters and convert line endings. */

/** Replaces characters that are invisible, or that reorder the text, by visible symbols. */
export function revealInvisible(text) {
  return text.replace(/(?![\n\t])[\p{Cc}\u202a-\u202e\u2066-\u2069\ufeff]/gu, (character) => {
    const code = character.charCodeAt(0);
    if (code < 0x20) return String.fromCharCode(0x2400 + code);
    return `\\u${code.toString(16).padStart(4, "0")}`;
  });
}

/** Normalizes line endings to LF, as the editor does. */
export function normalizeLineEndings(text) {
  return text.replace(/\r\n?/g, "\n");
}

/**
 * Applies an edit to the original text. Line endings outside the edited part are preserved, and new
 * lines use the original's first line ending.
 */
export function applyEdit(original, edited) {
  if (!original.includes("\r")) return edited;
  const before = normalizeLineEndings(original);
  const shared = Math.min(before.length, edited.length);
  let head = 0;
  while (head < shared && before[head] === edited[head]) head += 1;
  let tail = 0;
  while (head + tail < shared && before.at(-1 - tail) === edited.at(-1 - tail)) tail += 1;
  const ending = /\r?\n/.exec(original)?.[0] ?? "\n";
  const middle = edited.slice(head, edited.length - tail).replaceAll("\n", ending);
  const [from, to] = [head, before.length - tail].map((count) => offsetIn(original, count));
  const start = original.slice(0, from);
  const rest = middle + original.slice(to);
  // A lone CR and an LF that now follows it must remain two line endings.
  return start + (start.endsWith("\r") && rest.startsWith("\n") ? "\n" : "") + rest;
}

/** The offset after `count` characters, where CRLF counts as one. */
function offsetIn(text, count) {
  let offset = 0;
  for (let left = count; left > 0; left -= 1) offset += text.startsWith("\r\n", offset) ? 2 : 1;
  return offset;
}
