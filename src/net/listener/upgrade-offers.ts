/**
 * Keeps a connection usable after a request with `Upgrade`, which Java's client sends by default.
 *
 * A node never switches protocols, but the parser of Node.js assumes that it does. The parser drops
 * the input that arrives with the end of such a request. It also reports no error until it has
 * parsed the next headers. In both cases, the client would wait for a response that never comes.
 */
import type { IncomingMessage, Server } from "node:http";
import type { Socket } from "node:net";
import { HiddenField } from "../../lib/hidden-field.ts";
import { afterEachRead, type ParseResult, parseInput } from "./nodejs-internals.ts";

/** `headBytesMax` is the server's limit on the URL and the headers of a request. */
export function ignoreUpgradeOffers(server: Server, headBytesMax: number): void {
  const connections = new HiddenField<Socket, OfferingConnection>();
  server.prependListener("request", (request) => {
    if (request.headers.upgrade === undefined) return;
    const { socket } = request;
    let connection = connections.get(socket);
    if (connection === undefined) {
      connection = new OfferingConnection(socket, headBytesMax);
      connections.set(socket, connection);
    }
    connection.offer = request;
  });
}

class OfferingConnection {
  /** The request with `Upgrade` that is being parsed. */
  offer: IncomingMessage | null = null;
  readonly #socket: Socket;
  readonly #headBytesMax: number;
  #bytesSinceOffer = 0;

  constructor(socket: Socket, headBytesMax: number) {
    this.#socket = socket;
    this.#headBytesMax = headBytesMax;
    afterEachRead(socket, (input, parsed) => this.#parseRest(input, parsed));
    // The first read of a connection bypasses `afterEachRead`.
    process.nextTick(() => this.#endOffer());
  }

  /** Continues where the parser has stopped. Returns the result for the whole input. */
  #parseRest(input: Buffer, parsed: ParseResult): ParseResult {
    let rest = input;
    let result = parsed;
    while (typeof result === "number" && this.#socket.writable) {
      const hasOfferEnded = this.#endOffer();
      if (!hasOfferEnded) this.#bytesSinceOffer += rest.length;
      if (result === rest.length) return input.length;
      if (!hasOfferEnded) return this.#hiddenError();
      rest = rest.subarray(result);
      result = parseInput(this.#socket, rest);
    }
    return result;
  }

  /** Forgets the offer if it is complete, and returns whether it did. */
  #endOffer(): boolean {
    if (this.offer?.complete !== true) return false;
    this.offer = null;
    this.#bytesSinceOffer = 0;
    return true;
  }

  /** The parser does not reveal its error, so only the size of the input distinguishes them. */
  #hiddenError(): Error {
    const isOverflow = this.offer === null && this.#bytesSinceOffer >= this.#headBytesMax;
    const code = isOverflow ? "HPE_HEADER_OVERFLOW" : "HPE_INTERNAL";
    return Object.assign(new Error("the request cannot be parsed"), { code });
  }
}
