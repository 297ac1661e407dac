/** Validates and sanitizes text received from peers. */

/** The format of cluster ids and incarnations. */
export const PLAIN_NAME = /^[A-Za-z0-9._-]{1,64}$/;

export function isPlainName(text: string): boolean {
  return PLAIN_NAME.test(text);
}

/** Truncates the text and replaces all but printable ASCII, so that it is safe to log. */
export function printable(text: string, charactersMax: number): string {
  return text.replace(/[^\x20-\x7e]/g, "?").slice(0, charactersMax);
}
