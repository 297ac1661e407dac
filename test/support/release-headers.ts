/** Makes the traffic of a real node look like that of another release. */

/**
 * Replaces the version in a chunk that has the whole head of a request or response. Null removes
 * the header, which no release before 0.13.0 sends.
 */
export function withRelease(chunk: Buffer, version: string | null): Buffer {
  const line = version === null ? "" : `\r\nquorate-release: ${version}`;
  const text = chunk.toString("latin1").replace(/\r\nquorate-release: [^\r]*/, line);
  return Buffer.from(text, "latin1");
}
