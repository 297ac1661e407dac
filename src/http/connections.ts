/** Responds to input that is not a valid HTTP request. */
import type { ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { STATUS_CODES as REASONS } from "../lib/node-http.ts";
import { nextResponseOf } from "../net/node-internals.ts";
import {
  asParserFailure,
  type Failure,
  type Headers,
  type ParserError,
  STATUS_CODES,
} from "./errors.ts";

/** Makes the complete headers and the body of an error outside the routes. */
export type AnswerTo = (error: Failure) => {
  readonly headers: Headers;
  readonly body: string;
};

/** Answers a request that is refused before a route handles it. */
export function refuseRequest(response: ServerResponse, error: Failure, answerTo: AnswerTo): void {
  const { headers, body } = answerTo(error);
  response.writeHead(STATUS_CODES[error.code], { ...headers }).end(body);
}

/**
 * Responds to invalid HTTP with an error, and closes the connection. If an earlier request on the
 * connection is in progress, there is no response: the client would take it for the response to
 * that request, and believe that a write was refused which may be applied.
 */
export function answerParserError(error: ParserError, socket: Socket, answerTo: AnswerTo): void {
  if (!socket.writable || isAtWork(socket)) {
    socket.destroy();
    return;
  }
  socket.end(rawAnswer(asParserFailure(error), answerTo), () => socket.destroy());
}

/** The bytes of a response after which the connection is closed. */
export function rawAnswer(error: Failure, answerTo: AnswerTo): string {
  const status = STATUS_CODES[error.code];
  const { headers, body } = answerTo(error);
  const head = [
    `HTTP/1.1 ${status} ${REASONS[status] ?? ""}`,
    ...Object.entries(headers).map(([name, value]) => `${name}: ${value}`),
    "connection: close",
  ];
  return `${head.join("\r\n")}\r\n\r\n${body}`;
}

/** Whether the client has sent a complete request, and still waits for the response. */
function isAtWork(socket: Socket): boolean {
  const next = nextResponseOf(socket);
  return next !== null && (next.req.complete || next.headersSent);
}
