/** Parses JSON that a program wrote. */

/** Returns null if the text is not JSON, so that a schema rejects it like any other wrong value. */
export function jsonOrNull(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
}
