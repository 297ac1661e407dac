/** Splits a stream of text into lines, in time that is proportional to its length. */
import { checkSize } from "../../lib/read-input.nodejs.ts";

/** A CR at the end of a chunk does not match, because an LF may follow it. */
const LINE_END = /\r?\n|\r(?=[^\n])/;

/**
 * Yields the lines that end in each chunk. A long line is scanned only when it has ended. Throws
 * InputError if a line is longer than `lengthMax`.
 */
export async function* readLines(
  chunks: AsyncIterable<string>,
  source: string,
  lengthMax: number,
): AsyncGenerator<readonly string[]> {
  let held = "";
  for await (const chunk of chunks) {
    checkSize(held.length + chunk.length, `a line of ${source}`, lengthMax);
    held += chunk;
    if (!LINE_END.test(chunk)) continue;
    const lines = held.split(LINE_END);
    held = lines.pop() ?? "";
    yield lines;
  }
  yield held.split(LINE_END);
}
