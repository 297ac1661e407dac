/** Charges large headers to the memory budget while a connection or a request holds them. */
import type { IncomingMessage, Server, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { Client } from "../net/listener/client.ts";
import { onHeaderLines } from "../net/listener/nodejs-internals.ts";
import { abortConnection } from "../net/listener/pipelining.ts";
import { ServiceError } from "../net/request/errors.ts";
import type { RequestLayer, RequestScope } from "../net/request/scope.ts";
import { type ErrorRenderer, refuseRequest } from "./connections.ts";
import { withHeaders } from "./errors.ts";

/** Headers up to this size are not charged: the connection and request limits bound them. */
const UNCHARGED_BYTES = 4 * 1024;
/** The memory overhead of each header name or value. */
const STRING_BYTES = 64;

/** The requests whose headers are charged. The scope is null until the request starts. */
const scopes = new WeakMap<IncomingMessage, RequestScope | null>();

/** Work can outlive the client, so the headers stay charged until the scope is released. */
export function attachScope(request: IncomingMessage, scope: RequestScope): void {
  if (scopes.has(request)) scopes.set(request, scope);
}

/** Returns an admission check for requests, which returns false after rejecting one. */
export function countHeaders(
  server: Server,
  requests: RequestLayer,
  renderError: ErrorRenderer,
): (response: ServerResponse) => boolean {
  /** For each connection, the function that releases its partially received headers. */
  const releases = new WeakMap<Socket, () => void>();
  server.on("connection", (socket) => {
    onHeaderLines(socket, (lines, url) => {
      if (!releases.has(socket)) socket.once("close", () => releases.get(socket)?.());
      releases.get(socket)?.();
      const bytes = countedBytes(lines, url);
      const release = bytes > 0 ? requests.keep(Client.of(socket).address, bytes) : noop;
      releases.set(socket, release ?? noop);
      if (release === null) abortConnection(socket);
    });
  });
  return (response) => {
    const { socket, rawHeaders, url = "" } = response.req;
    releases.get(socket)?.();
    const bytes = countedBytes(rawHeaders, url);
    if (bytes <= 0) return true;
    const release = requests.keep(Client.of(socket).address, bytes);
    if (release !== null) whenDone(response, release);
    // A pipelined response would keep the headers in memory while queued, so close the connection
    // instead.
    else if (response.socket === null) abortConnection(socket);
    else refuseRequest(response, noMemoryError(), renderError);
    return release !== null;
  };
}

function countedBytes(lines: readonly string[], url: string): number {
  return lines.reduce(
    (sum, { length }) => sum + length + STRING_BYTES,
    url.length - UNCHARGED_BYTES,
  );
}

/** The parser keeps a request until its body has ended, which can be after the response. */
function whenDone(response: ServerResponse, run: () => void): void {
  const { req: request } = response;
  const done = () => {
    stopWaiting();
    const scope = scopes.get(request) ?? null;
    if (scope === null) run();
    else scope.whenReleased(run);
  };
  const stopWaiting = Client.of(request.socket).onDisconnect(done);
  scopes.set(request, null);
  response.on("close", () => (request.complete ? done() : request.on("end", done)));
}

function noMemoryError() {
  const text = "this node has no memory for such large headers now: try again, or use another node";
  return withHeaders(new ServiceError("OVERLOADED", text), { connection: "close" });
}

function noop(): void {}
