/** Downloads an object from S3, and resumes if the connection breaks. The SDK does not do that. */
import { Readable } from "node:stream";
import type { GetObjectCommandInput, GetObjectCommandOutput } from "@aws-sdk/client-s3";

/** Sends a GetObject request. The SDK retries it until a response begins. */
type Get = (range: Pick<GetObjectCommandInput, "Range">) => Promise<GetObjectCommandOutput>;

/**
 * The stream fails after `attemptsMax` consecutive responses are cut off before their first byte.
 */
export async function download(get: Get, attemptsMax: number): Promise<Readable> {
  const first = await get({});
  // Ignore the error event: an error before the first read is thrown by that read.
  let body = (first.Body as Readable).on("error", () => {});
  let offset = 0;

  async function resume(cause: unknown): Promise<Readable> {
    const next = await get(offset === 0 ? {} : { Range: `bytes=${offset}-` });
    const rest = next.Body as Readable;
    const isRest = offset === 0 || next.ContentRange?.startsWith(`bytes ${offset}-`) === true;
    if (isRest && next.ETag === first.ETag) return rest;
    rest.destroy();
    const why = isRest ? "the object has changed" : "the server ignores ranges";
    throw new Error(`the download broke off, and cannot be resumed: ${why}`, { cause });
  }

  async function* pieces(): AsyncGenerator<Buffer, void> {
    for (let failures = 0; ; ) {
      const start = offset;
      try {
        for await (const piece of body as AsyncIterable<Buffer>) {
          offset += piece.length;
          yield piece;
        }
        return;
      } catch (error) {
        if (offset === first.ContentLength) return;
        failures = offset > start ? 0 : failures + 1;
        if (failures >= attemptsMax || stream.destroyed) throw error;
        body = await resume(error);
      }
    }
  }

  const stream = Readable.from(pieces(), { objectMode: false });
  return stream.once("close", () => body.destroy());
}
