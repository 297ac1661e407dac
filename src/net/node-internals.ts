/** All uses of undocumented behaviour of Node.js. `test/net/listener.test.ts` checks each. */
import type { Server, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import type { TLSSocket } from "node:tls";

/** Starts the header and request timeouts of an HTTP server that does not listen itself. */
export function startTimeouts(server: Server): void {
  server.emit("listening");
}

/** The response that is due next on an HTTP/1 connection; null: no request is in progress. */
export function nextResponseOf(socket: Socket): ServerResponse | null {
  return (socket as Socket & { _httpMessage?: ServerResponse | null })._httpMessage ?? null;
}

/** Stops parsing the input of an HTTP/1 connection, as an upgrade to another protocol does. */
export function stopParser(socket: Socket): void {
  const { parser } = socket as Socket & { parser?: { onIncoming: () => number } | null };
  if (parser) parser.onIncoming = () => 2;
}

/** The connection that carries TLS. Addresses cannot identify it: Unix sockets have none. */
export function socketBelow(socket: TLSSocket): Socket {
  return (socket as TLSSocket & { _parent: Socket })._parent;
}
