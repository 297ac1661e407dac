/**
 * Judges the body of a request by its progress. A large one can take minutes on a narrow link, so
 * Node.js's timeout for the whole request does not fit.
 */
import type { IncomingMessage, Server, ServerResponse } from "node:http";
import { KIB, WANTS_PROGRESS } from "../wire/protocol.ts";

export interface BodyLimits {
  /** The time for a body to arrive, or for each BODY_STEP_BYTES of a larger one. */
  readonly requestTimeoutMs: number;
  /** The shortest interval between reports of progress to a sender. */
  readonly progressMs: number;
}

/** A sender that only trickles bytes must not keep its connection. */
const BODY_STEP_BYTES = 16 * KIB;

/**
 * Closes connections whose body has stalled. While a body arrives, its sender gets interim
 * responses, and `onArriving` is called. Neither happens for a request that was rejected.
 */
export function watchBodies(
  server: Server,
  { requestTimeoutMs, progressMs }: BodyLimits,
  onArriving: (request: IncomingMessage) => void,
): void {
  server.on("request", (request: IncomingMessage, response: ServerResponse) => {
    const { socket } = request;
    let seenBytes = socket.bytesRead;
    let step = { bytes: seenBytes, at: performance.now() };
    const timer = setInterval(() => {
      if (request.complete || socket.destroyed) return clearInterval(timer);
      const { bytesRead } = socket;
      const now = performance.now();
      if (bytesRead - step.bytes >= BODY_STEP_BYTES) step = { bytes: bytesRead, at: now };
      if (now - step.at >= requestTimeoutMs)
        return void server.emit("clientError", timedOut(), socket);
      if (bytesRead === seenBytes || response.headersSent) return;
      seenBytes = bytesRead;
      if (request.headers["te"] === WANTS_PROGRESS) response.writeProcessing();
      onArriving(request);
    }, progressMs).unref();
    request.once("close", () => {
      if (request.complete) clearInterval(timer);
    });
  });
}

/** The error of Node.js's own timeout. Fastify responds with 408, and closes the connection. */
function timedOut(): Error {
  return Object.assign(new Error("request timeout"), { code: "ERR_HTTP_REQUEST_TIMEOUT" });
}
