/**
 * Accepts the connections of one server on any number of addresses. Each connection takes the same
 * steps: the connection limit, TLS if its address has that, and protocol detection.
 */
import { once } from "node:events";
import { type AddressInfo, createServer, type Server, type Socket } from "node:net";
import type { FastifyInstance } from "fastify";
import type { ConnectionLimit } from "./connection-limits.ts";
import { startTimeouts } from "./node-internals.ts";
import { handshaker, notePlain, type TlsOptions } from "./tls.ts";

export interface ListenerOptions {
  /** Serves HTTP/1, and must not listen itself. Closing it closes the listener. */
  readonly app: FastifyInstance;
  /** Serves HTTP/2. Without it, every connection is taken for HTTP/1. */
  readonly onHttp2?: ((socket: Socket) => void) | undefined;
  readonly limit: ConnectionLimit;
  /** How long a client may wait before it sends its first bytes. */
  readonly silenceMs: number;
}

export type Binding = { readonly host: string; readonly port: number } | { readonly path: string };

/**
 * After this much silence the system sends TCP keepalive probes. They detect clients that are gone,
 * and keep the connection in the tables of NATs, some of which drop it after two minutes.
 */
const PROBE_MS = 60_000;
const HANDSHAKE_MS = 10_000;
/** Each takes a millisecond or two, and thousands of clients may connect after a restart. */
const HANDSHAKES_PER_TURN = 8;
/** The first byte of a handshake. No request in plain text begins with it. */
const HANDSHAKE_BYTE = 0x16;
/** How HTTP/2 begins (RFC 9113, section 3.4). */
const PREFACE = Buffer.from("PRI * HTTP/2.0");

export class Listener {
  readonly #options: ListenerOptions;
  readonly #servers: Server[] = [];
  readonly #open = new Set<Socket>();
  /** Connections that no protocol has taken yet, with the timers that close them. */
  readonly #pending = new Map<Socket, NodeJS.Timeout>();
  readonly #handshakes: { readonly tcp: Socket; readonly start: (tcp: Socket) => void }[] = [];

  constructor(options: ListenerOptions) {
    this.#options = options;
    options.app.addHook("preClose", async () => void this.close());
  }

  /** Includes connections that are being refused. */
  get connectionCount(): number {
    return this.#open.size;
  }

  /** Adds an address. Resolves with its port, or 0 for a Unix socket. */
  async listen(binding: Binding, tls: TlsOptions | null = null): Promise<number> {
    const { app } = this.#options;
    await app.ready();
    const next = tls === null ? (tcp: Socket) => this.#detect(tcp, tcp) : this.#secure(tls);
    const server = createServer(
      { allowHalfOpen: true, noDelay: true, keepAlive: true, keepAliveInitialDelay: PROBE_MS },
      (tcp) => this.#admit(tcp, tls === null ? "plain" : "tls") && next(tcp),
    );
    await once(server.listen(binding), "listening");
    if (this.#servers.push(server) === 1) startTimeouts(app.server);
    return (server.address() as Partial<AddressInfo>).port ?? 0;
  }

  /** Stops listening. Resolves when the protocols have closed their connections. */
  async close(): Promise<void> {
    for (const server of this.#servers.splice(0)) server.close();
    for (const tcp of this.#pending.keys()) tcp.destroy();
    await Promise.all([...this.#open].map((tcp) => new Promise((done) => tcp.once("close", done))));
  }

  /** Closes all connections at once. */
  cut(): void {
    for (const tcp of this.#open) tcp.destroy();
  }

  #admit(tcp: Socket, expects: "plain" | "tls"): boolean {
    this.#open.add(tcp);
    tcp.on("error", () => tcp.destroy());
    tcp.once("close", () => {
      this.#open.delete(tcp);
      this.#settle(tcp);
    });
    return this.#options.limit.admit(tcp, expects);
  }

  /** Returns the TLS step for the connections of an address. */
  #secure(tls: TlsOptions): (tcp: Socket) => void {
    const { onHttp2, silenceMs } = this.#options;
    const protocols = onHttp2 === undefined ? ["http/1.1"] : ["http/1.1", "h2"];
    const start = handshaker(tls, protocols, (socket, tcp) => {
      socket.on("error", () => socket.destroy());
      if (socket.alpnProtocol === "h2") this.#pass(socket, tcp, onHttp2);
      else this.#detect(socket, tcp);
    });
    return (tcp) => {
      this.#closeAfter(tcp, tls.allowPlain ? silenceMs : HANDSHAKE_MS);
      peek(tcp, (head) => {
        if (head[0] !== HANDSHAKE_BYTE) {
          notePlain(tcp, tls);
          return () => this.#detect(tcp, tcp);
        }
        return () => {
          this.#closeAfter(tcp, HANDSHAKE_MS);
          if (this.#handshakes.push({ tcp, start }) === 1) setImmediate(() => this.#shakeHands());
        };
      });
    };
  }

  /** The newest come first: clients that have waited for long may have given up. */
  #shakeHands(): void {
    for (let count = 0; count < HANDSHAKES_PER_TURN; ) {
      const next = this.#handshakes.pop();
      if (next === undefined) return;
      if (next.tcp.destroyed) continue;
      count += 1;
      next.start(next.tcp);
    }
    if (this.#handshakes.length > 0) setImmediate(() => this.#shakeHands());
  }

  #detect(socket: Socket, tcp: Socket): void {
    const { onHttp2, silenceMs } = this.#options;
    if (onHttp2 === undefined) return this.#pass(socket, tcp, undefined);
    this.#closeAfter(tcp, silenceMs);
    peek(socket, (head) => {
      const length = Math.min(head.length, PREFACE.length);
      const isHttp2 = PREFACE.compare(head, 0, length, 0, length) === 0;
      if (isHttp2 && length < PREFACE.length) return null;
      return () => this.#pass(socket, tcp, isHttp2 ? onHttp2 : undefined);
    });
  }

  #pass(socket: Socket, tcp: Socket, onHttp2: ListenerOptions["onHttp2"]): void {
    this.#settle(tcp);
    if (onHttp2 === undefined) this.#options.app.server.emit("connection", socket);
    else onHttp2(socket);
  }

  #closeAfter(tcp: Socket, ms: number): void {
    this.#settle(tcp);
    const timer = setTimeout(() => tcp.destroy(), ms);
    this.#pending.set(tcp, timer);
  }

  #settle(tcp: Socket): void {
    clearTimeout(this.#pending.get(tcp));
    this.#pending.delete(tcp);
  }
}

/**
 * Shows the first bytes of a connection to `decide` until it returns the next step. That step reads
 * the same bytes again.
 */
function peek(socket: Socket, decide: (head: Buffer) => (() => void) | null): void {
  let head: Buffer = Buffer.alloc(0);
  const onEnd = () => socket.destroy();
  const onReadable = () => {
    const chunk = socket.read() as Buffer | null;
    if (chunk === null) return;
    head = head.length === 0 ? chunk : Buffer.concat([head, chunk]);
    const next = decide(head);
    if (next === null) return;
    socket.off("readable", onReadable).off("end", onEnd).unshift(head);
    next();
  };
  socket.on("readable", onReadable).on("end", onEnd);
  onReadable();
}
