/** Makes the traffic of a real node look like that of another release. */

/** The headers that each release lacks. */
export const HIDDEN_HEADERS = {
  current: [],
  previous: ["quorate-release"],
  older: ["quorate-release", "quorate-write-queue", "quorate-lease-promise"],
};

/** Removes these headers from a chunk that has the whole head of a request or response. */
export function withoutHeaders(chunk: Buffer, names: readonly string[]): Buffer {
  let text = chunk.toString("latin1");
  for (const name of names) text = text.replace(new RegExp(`\r\n${name}: [^\r]*`), "");
  return Buffer.from(text, "latin1");
}
