/** The policies that bound the number of connections: one for clients, one for peers. */
import type { Socket } from "node:net";
import { tlsConnectionOf } from "../../lib/tls.nodejs.ts";
import { FairShares } from "../../lib/fair-shares.ts";
import { Client } from "./client.ts";

export interface ConnectionLimit {
  /**
   * Counts the connection until it closes. If there is no room, it destroys the connection, or
   * returns the response that the caller must pass to `sendRefusal`.
   */
  admit(socket: Socket): string | null;
}

/** How long a refused connection stays open, so that the client can read the response. */
const REFUSED_MS = 1_000;
/** A refused client that sends nothing for this long gets the response anyway. */
const REQUEST_WAIT_MS = REFUSED_MS / 2;

/**
 * Ends a refused connection when its request begins. Go's `net/http` discards a response that
 * arrives earlier, and reports a closed connection instead.
 */
export function sendRefusal(socket: Socket, response: string): void {
  const respond = (): void => {
    clearTimeout(timer);
    socket.off("data", respond).end(response);
  };
  const timer = setTimeout(respond, REQUEST_WAIT_MS);
  socket.once("close", () => clearTimeout(timer));
  // With unread input, closing would reset the connection, and the response could be lost.
  socket.on("data", respond).resume();
}

/** How many refused connections may be open. Further ones are closed without a response. */
export function maxRefusedConnections(connectionsMax: number): number {
  return 8 + Math.ceil(connectionsMax / 16);
}

/**
 * Refuses connections beyond `max` or beyond their address's share. They receive `refusal`, and
 * their request is not parsed.
 */
export function clientLimit(
  max: number,
  refusal: (why: string, address: string) => string,
): ConnectionLimit {
  const shares = new FairShares(max);
  let refused = 0;
  const closeSoon = (socket: Socket): void => {
    const timer = setTimeout(() => socket.destroy(), REFUSED_MS);
    refused += 1;
    socket.once("close", () => {
      refused -= 1;
      clearTimeout(timer);
    });
  };
  return {
    admit(socket) {
      const { address } = Client.of(socket);
      if (shares.hasRoom(address)) {
        shares.take(address);
        socket.once("close", () => shares.release(address));
        return null;
      }
      if (refused >= maxRefusedConnections(max)) {
        socket.destroy();
        return null;
      }
      closeSoon(socket);
      const who = shares.taken >= max ? "this node" : "this address";
      return refusal(`${who} has reached its connection limit`, address);
    },
  };
}

/**
 * An unauthenticated peer can open many idle connections, while members authenticate immediately.
 * So a connection beyond `max` closes the oldest untrusted connection, which may be the new one.
 */
export function peerLimit(max: number): ConnectionLimit & { trust: (socket: Socket) => void } {
  const untrusted = new Set<Socket>();
  let count = 0;
  return {
    admit(socket) {
      count += 1;
      untrusted.add(socket);
      socket.once("close", () => {
        count -= 1;
        untrusted.delete(socket);
      });
      if (count > max) untrusted.values().next().value?.destroy();
      return null;
    },
    trust: (socket) => void untrusted.delete(tlsConnectionOf(socket)?.tcp ?? socket),
  };
}
