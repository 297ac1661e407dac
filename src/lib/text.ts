/** Validates and sanitizes text from peers and users. */

/** The format of cluster ids and incarnations. */
export const PLAIN_NAME = /^[A-Za-z0-9._-]{1,64}$/;

export function isPlainName(text: string): boolean {
  return PLAIN_NAME.test(text);
}

/** Truncates the text and replaces all but printable ASCII, so that it is safe to log. */
export function printable(text: string, charactersMax: number): string {
  return text.replace(/[^\x20-\x7e]/g, "?").slice(0, charactersMax);
}

/** Escapes control characters, which would move the cursor, or break or reorder the line. */
export function oneLine(text: string): string {
  return text.replace(/[\p{Cc}\u202a-\u202e\u2066-\u2069]/gu, escapeCharacter);
}

/** Writes one code point as an escape of JavaScript, such as `\t` or `\u00a0`. */
export function escapeCharacter(character: string): string {
  const escaped = JSON.stringify(character).slice(1, -1);
  if (escaped !== character) return escaped;
  const digits = (character.codePointAt(0) ?? 0).toString(16).padStart(4, "0");
  return digits.length > 4 ? `\\u{${digits}}` : `\\u${digits}`;
}

/** The number of the line that contains the character at `offset`. */
export function lineAt(text: string, offset: number): number {
  let line = 1;
  for (let at = text.indexOf("\n"); at !== -1 && at < offset; at = text.indexOf("\n", at + 1)) {
    line++;
  }
  return line;
}

/** Quotes a word for a shell. Control characters need `$'…'`, because the output escapes them. */
export function quote(word: string): string {
  if (/^[\w/.,:@-]+$/.test(word)) return word;
  if (oneLine(word) === word) return `'${word.replaceAll("'", "'\\''")}'`;
  return `$'${oneLine(word.replace(/['\\]/g, "\\$&"))}'`;
}

/** Numbers the steps of a procedure. They stay in one line, as every message does. */
export function numberedSteps(steps: readonly string[]): string {
  return steps.map((step, at) => `(${at + 1}) ${step}`).join(". ");
}

/** Gives each of the `numberedSteps` in a message its own line, for a terminal. */
export function stepsOnLines(message: string): string {
  // A key or a path in another message can contain a number in parentheses.
  if (!message.includes(". (1) ") || !message.includes(". (2) ")) return message;
  return message.replaceAll(/\. \((\d)\) /g, "\n  $1. ");
}
