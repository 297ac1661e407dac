/** Counts what a client sends while its call is paused. HTTP/2 lets it send a whole window. */
import type { Readable } from "node:stream";
import { Holding } from "../request/memory.ts";
import { PIECE_BYTES, type UnreadOptions } from "./unread.ts";

/** Counts until the stream has delivered all of it, or is closed. */
export function countBacklog(stream: Readable, { memory, client, giveUp }: UnreadOptions): void {
  let holding: Holding | null = null;
  let bytes = 0;
  const end = () => {
    holding?.end();
    holding = null;
    bytes = 0;
  };
  // A paused stream has no event for what it receives.
  const push = stream.push.bind(stream);
  stream.push = (chunk: Buffer | null) => {
    if (chunk === null || !stream.isPaused() || stream.destroyed) return push(chunk);
    // A copy, as the chunk would keep all that was read from the connection with it.
    const takesMore = push(new Uint8Array(chunk));
    bytes += chunk.length + PIECE_BYTES;
    holding ??= new Holding(memory, { address: client }, giveUp);
    holding.growTo(bytes);
    return takesMore;
  };
  stream.on("data", (chunk: Buffer) => {
    if (stream.readableLength === 0) end();
    else bytes = Math.max(0, bytes - chunk.length - PIECE_BYTES);
  });
  stream.once("close", end);
}
