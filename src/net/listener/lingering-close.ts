/**
 * Closes a connection in two steps while its client is still sending (RFC 9112, section 9.6).
 * Closing it at once would reset it, and many clients then report the reset, not the response.
 */
import type { Server } from "node:http";
import { Socket } from "node:net";
import { latestRequestOf, replaceFinalClose } from "./nodejs-internals.ts";

/** How long the input is discarded after the response, unless the client closes earlier. */
const LINGER_MS = 5_000;

/** Ends the output now, and closes the connection later. No request on it may be unanswered. */
export function closeLingering(socket: Socket): void {
  const timer = setTimeout(() => socket.destroy(), LINGER_MS);
  socket.once("close", () => clearTimeout(timer));
  socket.end();
}

/** Lingers after a response with `Connection: close` that precedes the end of its request. */
export function lingerAfterEarlyResponses(server: Server): void {
  server.on("connection", (socket) => replaceFinalClose(socket, closeAfterResponse));
}

function closeAfterResponse(this: Socket): void {
  const request = latestRequestOf(this);
  // The input of a paused request is not read, so its client could never finish.
  const isReceiving = request !== null && !request.complete && !request.isPaused();
  if (isReceiving) closeLingering(this);
  else Socket.prototype.destroySoon.call(this);
}
