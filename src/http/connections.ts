/** Limits connections, and responds to input that is not a valid HTTP request. */
import type { IncomingMessage, Server, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { STATUS_CODES as REASONS } from "../lib/node-http.ts";
import { ServiceError } from "../request/errors.ts";
import { Shares } from "../lib/shares.ts";
import { Client } from "../net/client.ts";
import {
  asParserFailure,
  type Failure,
  type Headers,
  HttpError,
  type ParserError,
  STATUS_CODES,
} from "./errors.ts";

/** Makes the complete headers and the body of an error outside the routes. */
export type AnswerTo = (error: Failure) => {
  readonly headers: Headers;
  readonly body: string;
};

/** How long a refused connection stays open, so that the client can read the response. */
const REFUSED_MS = 1_000;

/** The limit for refused connections. Beyond it, they are closed without a response. */
export function refusedMax(connectionsMax: number): number {
  return 8 + Math.ceil(connectionsMax / 16);
}

/** How HTTP/2 begins, where no TLS has agreed on it (RFC 9113, section 3.4). */
const HTTP2_PREFACE = "PRI * HTTP/2.0";

/**
 * Passes connections that begin as HTTP/2 to `accept`, so that one port serves both. The server
 * does not know a connection that has said nothing yet: it is closed here after `silenceMs`, and by
 * the returned function.
 */
export function separateHttp2(
  server: Server,
  silenceMs: number,
  accept: (socket: Socket) => void,
): () => void {
  const silent = new Set<Socket>();
  const listeners = server.listeners("connection");
  server.removeAllListeners("connection");
  server.on("connection", (socket: Socket) => {
    const end = () => socket.destroy();
    socket.setTimeout(silenceMs, end).on("error", end);
    silent.add(socket);
    socket.once("close", () => silent.delete(socket));
    socket.once("readable", () => {
      silent.delete(socket);
      socket.setTimeout(0).off("timeout", end).off("error", end);
      const head = socket.read() as Buffer | null;
      if (head !== null) socket.unshift(head);
      const isHttp2 = head?.toString("latin1", 0, HTTP2_PREFACE.length) === HTTP2_PREFACE;
      if (isHttp2) accept(socket);
      else for (const listener of listeners) listener.call(server, socket);
    });
  });
  return () => {
    for (const socket of silent) socket.destroy();
  };
}

/**
 * Refuses connections beyond the limit, and beyond the share of their address. They get a response
 * before any request, and do not reach the HTTP parser, so no request on them is handled. Without
 * `answerTo` they are only closed, as a client that expects TLS could not read the response.
 */
export function limitConnections(
  server: Server,
  connectionsMax: number,
  answerTo: AnswerTo | null,
): void {
  const listeners = server.listeners("connection");
  server.removeAllListeners("connection");
  const notKeptMax = refusedMax(connectionsMax);
  server.maxConnections = connectionsMax + notKeptMax;
  const shares = new Shares(connectionsMax);
  let refused = 0;
  server.on("connection", (socket: Socket) => {
    const address = Client.of(socket).address;
    if (!shares.hasRoom(address)) {
      if (refused >= notKeptMax || answerTo === null) return socket.destroy();
      refused += 1;
      socket.once("close", () => {
        refused -= 1;
      });
      const who = shares.taken >= connectionsMax ? "this node" : "this address";
      const error = new ServiceError("OVERLOADED", `${who} has as many connections as it may`);
      return refuse(socket, rawAnswer(error, answerTo));
    }
    shares.take(address);
    socket.once("close", () => shares.give(address));
    for (const listener of listeners) listener.call(server, socket);
  });
}

/** Sends the response, and closes the connection soon, even if the client does not read it. */
function refuse(socket: Socket, answer: string): void {
  const timer = setTimeout(() => socket.destroy(), REFUSED_MS);
  socket.once("close", () => clearTimeout(timer));
  // The client may have closed the connection already.
  socket.on("error", () => socket.destroy());
  socket.end(answer);
  // With unread input, closing would reset the connection, and the response could be lost.
  socket.resume();
}

/** Answers `Expect: anything-but-100-continue`, which Node would do without a body. */
export function refuseExpectations(server: Server, answerTo: AnswerTo): void {
  server.on("checkExpectation", (_request: IncomingMessage, response: ServerResponse) => {
    const error = new HttpError("EXPECTATION_FAILED", "only 100-continue can be expected");
    refuseRequest(response, error, answerTo);
  });
}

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
function rawAnswer(error: Failure, answerTo: AnswerTo): string {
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
  // Node keeps the next response of the connection in this property, which is not public.
  const { _httpMessage: next } = socket as Socket & { _httpMessage?: ServerResponse | null };
  return next !== undefined && next !== null && (next.req.complete || next.headersSent);
}
