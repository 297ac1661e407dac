/**
 * The framing of an event stream. HTTP/1.1 needs chunks: without them, clients such as Python's
 * requests wait until their buffer is full.
 *
 * Node.js would frame an event again for each watcher, in four writes. Here the watchers share the
 * finished chunk.
 */
import type { ServerResponse } from "node:http";
import type { Encoder } from "../../core/watch/batch.ts";
import { takeOverChunking } from "../../net/listener/nodejs-internals.ts";
import { encodeEvents } from "./sse.ts";

export interface Framing {
  /** Frames a part of the stream. */
  part(bytes: Uint8Array): Uint8Array;
  /** Frames the last part, and ends the stream. */
  lastPart(bytes: Uint8Array): Uint8Array;
  /** Encodes and frames events. */
  readonly events: Encoder;
}

const CRLF = Buffer.from("\r\n");
const LAST_CHUNK = Buffer.from("0\r\n\r\n");

/** For HTTP/1.0 and HTTP/2, which have no chunks. */
export const UNFRAMED: Framing = {
  part: (bytes) => bytes,
  lastPart: (bytes) => bytes,
  events: encodeEvents,
};

const CHUNKED: Framing = {
  part: chunkOf,
  lastPart: (bytes) => Buffer.concat([chunkOf(bytes), LAST_CHUNK]),
  events: (fragment) => chunkOf(encodeEvents(fragment)),
};

/** Call this after `writeHead`. The whole body must then pass through the returned framing. */
export function startFraming(response: ServerResponse): Framing {
  return takeOverChunking(response) ? CHUNKED : UNFRAMED;
}

function chunkOf(bytes: Uint8Array): Uint8Array {
  // An empty chunk would end the stream.
  if (bytes.length === 0) return bytes;
  return Buffer.concat([Buffer.from(bytes.length.toString(16)), CRLF, bytes, CRLF]);
}
