/** The client at the other end of a connection. */
import type { ServerResponse } from "node:http";
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import { HiddenField } from "../../lib/hidden-field.ts";
import { addressOf, clientSubnet } from "../../lib/network.nodejs.ts";
import type { RequestGuard } from "../../lib/scheduler.ts";

const clients = new HiddenField<Socket, Client>();

export class Client {
  readonly #socket: Socket;
  #address: string | null = null;
  /** Called when the connection is closed. */
  #waiting: Set<() => void> | null = null;

  private constructor(socket: Socket) {
    this.#socket = socket;
  }

  static of(socket: Socket): Client {
    const known = clients.get(socket);
    if (known !== undefined) return known;
    const client = new Client(socket);
    clients.set(socket, client);
    return client;
  }

  /** The IPv4 address or IPv6 network. Per-client limits use it as their key. */
  get address(): string {
    this.#address ??= clientSubnet(addressOf(this.#socket));
    return this.#address;
  }

  /**
   * Calls `listener` once when the connection closes, or in a microtask if it is already closed.
   * Returns a cancel function. A connection's requests share one listener, because there may be
   * many.
   */
  onDisconnect(listener: () => void): () => void {
    const waiting = this.#waiting ?? this.#listen();
    waiting.add(listener);
    return () => {
      waiting.delete(listener);
    };
  }

  #listen(): Set<() => void> {
    const waiting = new Set<() => void>();
    const notify = () => {
      this.#waiting = null;
      for (const listener of waiting) listener();
    };
    this.#waiting = waiting;
    if (this.#socket.closed) queueMicrotask(notify);
    else this.#socket.once("close", notify);
    return waiting;
  }
}

/** Calls `run` when the response is sent or its connection is closed, possibly twice. */
export function onResponseClosed(response: ServerResponse, run: () => void): void {
  response.on("close", run);
  if (response.destroyed) queueMicrotask(run);
  // In Node.js 22, a pipelined response emits no `close` while an earlier response is open.
  else if (response.socket === null)
    response.on("close", Client.of(response.req.socket).onDisconnect(run));
}

/**
 * Calls `run` if the client ends its input before the response has begun. No response can follow,
 * but the connection closes only some iterations of the event loop later.
 */
export function onAbandoned(response: ServerResponse, run: () => void): void {
  const { socket } = response.req;
  const onEnd = (): void => {
    if (!response.headersSent) run();
  };
  socket.on("end", onEnd);
  response.on("close", () => socket.off("end", onEnd));
}

/** Closes the connection, even if the response still waits behind an earlier one. */
export function abortResponse(response: ServerResponse): void {
  if (response.socket === null) response.req.socket.destroy();
  else response.destroy();
}

/** For a request that may wait for long. `abort` is called only if its client does not read. */
export function allowIdle(response: ServerResponse, abort: () => void): void {
  response.on("timeout", () => response.writableLength > 0 && abort());
}

/** Runs a connection's event listener outside any request. An exception closes the connection. */
export function guardConnection(
  guard: RequestGuard,
  socket: Duplex,
  listener: () => unknown,
): void {
  const run = () => {
    listener();
    return true;
  };
  if (guard.contained("a connection", run) === undefined) socket.destroy();
}
