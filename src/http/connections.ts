/** Responds to input that is not a valid HTTP request. */
import { type ServerResponse, STATUS_CODES as REASONS } from "node:http";
import type { Socket } from "node:net";
import { closeLingering } from "../net/listener/lingering-close.ts";
import { nextResponseOf } from "../net/listener/nodejs-internals.ts";
import {
  asParserFailure,
  type Failure,
  type Headers,
  type ParserError,
  STATUS_CODES,
} from "./errors.ts";

/** Builds the headers and body of an error response that is sent outside a route. */
export type ErrorRenderer = (error: Failure) => {
  readonly headers: Headers;
  readonly body: string;
};

/** Rejects a request before it reaches a route. */
export function refuseRequest(
  response: ServerResponse,
  error: Failure,
  renderError: ErrorRenderer,
): void {
  const { headers, body } = renderError(error);
  response.writeHead(STATUS_CODES[error.code], { ...headers }).end(body);
}

/**
 * Responds to invalid HTTP with an error, and closes the connection. No response is sent if an
 * earlier request is in flight: the client would match the error to that request, and conclude that
 * a write was rejected although it may be applied.
 */
export function handleParserError(
  error: ParserError,
  socket: Socket,
  renderError: ErrorRenderer,
): void {
  // Input after a request with `Connection: close` is ignored. Its response closes the connection.
  if (error.code === "HPE_CLOSED_CONNECTION") return;
  // The parser fails again for each read while a connection lingers.
  if (socket.writableEnded && error.code?.startsWith("HPE_") === true) return;
  if (!socket.writable || hasRequestInFlight(socket)) {
    socket.destroy();
    return;
  }
  socket.write(rawErrorResponse(asParserFailure(error), renderError));
  if (nextResponseOf(socket) === null) closeLingering(socket);
  // A request that has timed out must not be completed and applied after its error.
  else socket.end(() => socket.destroy());
}

/** Serializes an error response with `Connection: close`, for writing directly to a socket. */
export function rawErrorResponse(error: Failure, renderError: ErrorRenderer): string {
  const status = STATUS_CODES[error.code];
  const { headers, body } = renderError(error);
  const head = [
    `HTTP/1.1 ${status} ${REASONS[status] ?? ""}`,
    ...Object.entries(headers).map(([name, value]) => `${name}: ${value}`),
    `date: ${new Date().toUTCString()}`,
    "connection: close",
  ];
  return `${head.join("\r\n")}\r\n\r\n${body}`;
}

/** Whether the client has sent a complete request, and still waits for the response. */
function hasRequestInFlight(socket: Socket): boolean {
  const next = nextResponseOf(socket);
  return next !== null && (next.req.complete || next.headersSent);
}
