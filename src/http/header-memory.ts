/** Counts large headers in the memory budget, for as long as a connection or a request has them. */
import type { IncomingMessage, Server, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { Client } from "../net/client.ts";
import { onHeaderLines } from "../net/node-internals.ts";
import { cut } from "../net/pipelining.ts";
import { ServiceError } from "../request/errors.ts";
import type { RequestLayer, RequestScope } from "../request/scope.ts";
import { type AnswerTo, refuseRequest } from "./connections.ts";
import { withHeaders } from "./errors.ts";

/** So much is covered by the limits on connections and requests. */
const FREE_BYTES = 4 * 1024;
/** What a name or a value takes beside its characters. */
const STRING_BYTES = 64;

/** The requests whose headers are counted, with their scopes once they have begun. */
const scopes = new WeakMap<IncomingMessage, RequestScope | null>();

/** Work can go on after the client has left, so the headers count until the scope is released. */
export function noteScope(request: IncomingMessage, scope: RequestScope): void {
  if (scopes.has(request)) scopes.set(request, scope);
}

/** Returns a function to call for each request, which returns false if it has refused it. */
export function countHeaders(
  server: Server,
  requests: RequestLayer,
  answerTo: AnswerTo,
): (response: ServerResponse) => boolean {
  /** Releases the incomplete headers of a connection. */
  const releases = new WeakMap<Socket, () => void>();
  server.on("connection", (socket) => {
    onHeaderLines(socket, (lines, url) => {
      if (!releases.has(socket)) socket.once("close", () => releases.get(socket)?.());
      releases.get(socket)?.();
      const bytes = countedBytes(lines, url);
      const release = bytes > 0 ? requests.keep(Client.of(socket).address, bytes) : nothing;
      releases.set(socket, release ?? nothing);
      if (release === null) cut(socket);
    });
  });
  return (response) => {
    const { socket, rawHeaders, url = "" } = response.req;
    releases.get(socket)?.();
    const bytes = countedBytes(rawHeaders, url);
    if (bytes <= 0) return true;
    const release = requests.keep(Client.of(socket).address, bytes);
    if (release !== null) whenDone(response, release);
    // A response that waits behind others would keep the headers.
    else if (response.socket === null) cut(socket);
    else refuseRequest(response, noRoom(), answerTo);
    return release !== null;
  };
}

function countedBytes(lines: readonly string[], url: string): number {
  return lines.reduce((sum, { length }) => sum + length + STRING_BYTES, url.length - FREE_BYTES);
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
  const stopWaiting = Client.of(request.socket).whenGone(done);
  scopes.set(request, null);
  response.on("close", () => (request.complete ? done() : request.on("end", done)));
}

function noRoom() {
  const text = "this node has no memory for such large headers now: try again, or use another node";
  return withHeaders(new ServiceError("OVERLOADED", text), { connection: "close" });
}

function nothing(): void {}
