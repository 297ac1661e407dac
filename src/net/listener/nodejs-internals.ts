/**
 * All uses of undocumented behaviour of Node.js. The tests in `test/net/listener` and `test/http`
 * check them.
 */
import type { IncomingMessage, Server, ServerResponse } from "node:http";
import { Socket } from "node:net";
import { createSecureContext, TLSSocket } from "node:tls";
import { byteString, byteStringToBytes } from "../../lib/bytes.ts";
import { unlessRefused } from "../../lib/system.nodejs.ts";
import { OperatorError } from "../../lib/operator-error.ts";

/** Throws OperatorError if this version of Node.js lacks something that this file relies on. */
export function checkNodeInternals(): void {
  const http = process.getBuiltinModule("node:http");
  const [server, socket, tcp] = [http.createServer(), new Socket(), new Socket()];
  const secure = new TLSSocket(tcp, {
    isServer: true,
    secureContext: createSecureContext({ ca: [] }),
  });
  const response = new http.ServerResponse(new http.IncomingMessage(socket));
  const parser = (): Parser => (socket as Socket & { parser: Parser }).parser;
  const checks: Readonly<Record<string, () => boolean>> = {
    "socket.parser": () => server.emit("connection", socket) && parser().socket === socket,
    "parser.onIncoming": () => typeof parser().onIncoming === "function",
    "parser.kOnHeaders": () => typeof parser()[parser().constructor.kOnHeaders] === "function",
    "parser.kOnExecute": () => typeof parser()[parser().constructor.kOnExecute] === "function",
    "parser.getCurrentBuffer": () => parser().getCurrentBuffer().length === 0,
    "parser.execute": () => parseInput(socket, Buffer.from("GET")) === 3,
    "parser.incoming": () => parser().incoming === null,
    "parser._headers": () => Array.isArray(parser()._headers) && parser()._url === "",
    "socket._httpMessage": () => {
      response.assignSocket(socket);
      return nextResponseOf(socket) === response;
    },
    "response.chunkedEncoding": () => typeof response.chunkedEncoding === "boolean",
    "socket._parent": () => underlyingSocket(secure) === tcp,
    "the timeouts of http.Server": () => server.listenerCount("listening") > 0,
    "Buffer.latin1Slice": () => byteString(byteStringToBytes("ok")) === "ok",
  };
  const missing = Object.entries(checks).find(([, check]) => unlessRefused(check) !== true);
  for (const each of [socket, secure, tcp]) each.destroy();
  if (missing === undefined) return;
  throw new OperatorError(
    `Node.js ${process.versions.node} lacks ${missing[0]}, which a node needs: upgrade Quorate, ` +
      "or use Node.js 22, 24 or 26",
  );
}

/** Starts the header and request timeouts of an HTTP server that does not listen itself. */
export function startTimeouts(server: Server): void {
  server.emit("listening");
}

/** The response that is due next on an HTTP/1 connection, or null if no request is in progress. */
export function nextResponseOf(socket: Socket): ServerResponse | null {
  return (socket as Socket & { _httpMessage?: ServerResponse | null })._httpMessage ?? null;
}

/** Returns whether the headers announce chunks. If so, the caller must now write them itself. */
export function takeOverChunking(response: ServerResponse): boolean {
  const { chunkedEncoding } = response;
  response.chunkedEncoding = false;
  return chunkedEncoding;
}

/** Stops parsing the input of an HTTP/1 connection, as an upgrade to another protocol does. */
export function stopParser(socket: Socket): void {
  const { parser } = socket as Socket & { parser?: { onIncoming: () => number } | null };
  if (parser) parser.onIncoming = () => 2;
}

/** How many bytes the parser has consumed, or its error. */
export type ParseResult = number | Error;

interface Parser {
  readonly constructor: { readonly kOnHeaders: number; readonly kOnExecute: number };
  readonly incoming: IncomingMessage | null;
  execute(input: Buffer): ParseResult;
  getCurrentBuffer(): Buffer;
  readonly socket: Socket | null;
  readonly onIncoming: unknown;
  readonly _headers: readonly string[];
  readonly _url: string;
  [callback: number]: (lines: string[], url: string) => void;
}

const LINES = Symbol("header lines");
let collectLines: Parser[number] | undefined;

/** This function must not capture a connection, because Node.js reuses parsers. */
function emitLines(this: Parser, lines: string[], url: string): void {
  collectLines?.call(this, lines, url);
  this.socket?.emit(LINES, this._headers, this._url);
}

/**
 * Calls `run` with the names and values of incomplete headers or trailers on an HTTP/1 connection.
 * The parser moves them to the heap in batches of about 32 lines.
 */
export function onHeaderLines(
  socket: Socket,
  run: (lines: readonly string[], url: string) => void,
): void {
  const { parser } = socket as Socket & { parser: Parser };
  collectLines ??= parser[parser.constructor.kOnHeaders];
  parser[parser.constructor.kOnHeaders] = emitLines;
  socket.on(LINES, run);
}

/** The last request whose headers have arrived on an HTTP/1 connection. Null once it is over. */
export function latestRequestOf(socket: Socket): IncomingMessage | null {
  return (socket as Socket & { parser?: Parser | null }).parser?.incoming ?? null;
}

/** Parses input of an HTTP/1 connection, as if it had just been read. */
export function parseInput(socket: Socket, input: Buffer): ParseResult {
  return (socket as Socket & { parser: Parser }).parser.execute(input);
}

/**
 * Calls `run` whenever the parser has read from the connection, which costs a copy of the input.
 * The server acts on the result of `run` instead of the parser's.
 */
export function afterEachRead(
  socket: Socket,
  run: (input: Buffer, parsed: ParseResult) => ParseResult,
): void {
  const { parser } = socket as Socket & { parser: Parser };
  const callbacks = parser as unknown as Record<number, ((result: ParseResult) => void) | null>;
  const { kOnExecute } = parser.constructor;
  const proceed = callbacks[kOnExecute];
  callbacks[kOnExecute] = (parsed) => proceed?.(run(parser.getCurrentBuffer(), parsed));
}

/** Replaces the way in which the server closes a connection after its last response. */
export function replaceFinalClose(socket: Socket, close: (this: Socket) => void): void {
  // The server ends any other kind of stream itself.
  if (socket instanceof Socket) socket.destroySoon = close;
}

/**
 * Returns the socket underneath TLS. It cannot be found by address, because Unix sockets have none.
 */
export function underlyingSocket(socket: TLSSocket): Socket {
  return (socket as TLSSocket & { _parent: Socket })._parent;
}
