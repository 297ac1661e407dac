/**
 * Accepts the connections of one server on any number of addresses. Each connection takes the same
 * steps: the connection limit, TLS if its address has that, and protocol detection.
 */
import { once } from "node:events";
import { type AddressInfo, createServer, type Server, type Socket } from "node:net";
import { setImmediate } from "node:timers/promises";
import type { FastifyInstance } from "fastify";
import { nodeClock } from "../../lib/clock.nodejs.ts";
import { Scheduler } from "../../lib/scheduler.ts";
import { TransientMap, TransientSet } from "../../lib/transient-map.ts";
import { guardConnection } from "./client.ts";
import { type ConnectionLimit, sendRefusal } from "./connection-limits.ts";
import { type Http2Options, Http2Server } from "./http2-server.ts";
import { startTimeouts } from "./nodejs-internals.ts";
import { createTlsAcceptor, registerPlaintext, type TlsOptions } from "./tls.ts";

export interface ListenerOptions {
  /** Serves HTTP/1, and must not listen itself. Closing it closes the listener. */
  readonly app: FastifyInstance;
  /** If omitted, every connection is treated as HTTP/1. */
  readonly http2?: Http2Options | undefined;
  /** Paces handshakes. By default the listener has its own, so peers never wait behind clients. */
  readonly scheduler?: Scheduler;
  readonly limit: ConnectionLimit;
  /** How long a client may wait before it sends its first bytes. */
  readonly firstByteTimeoutMs: number;
}

/** An address, or a server whose listening socket is taken over. */
export type Binding =
  | { readonly host?: string; readonly port: number }
  | { readonly path: string }
  | { readonly holder: Server };

/**
 * After this much silence the system sends TCP keepalive probes. They detect clients that are gone,
 * and keep the connection in the tables of NATs, some of which drop it after two minutes.
 */
const KEEPALIVE_DELAY_MS = 60_000;
/**
 * Not configurable, because it limits unauthenticated connections. A handshake needs two round
 * trips.
 */
const HANDSHAKE_MS = 10_000;
/**
 * The length of the accept queue, which the system caps at `somaxconn`. A client that finds the
 * queue full waits a second or more before it tries again.
 */
const BACKLOG = 65_535;
/** A connection is unlikely to arrive during an event loop iteration that is this short. */
const SHORT_ITERATION_MS = 0.2;
/** The first byte of a TLS handshake. No plaintext request starts with it. */
const HANDSHAKE_BYTE = 0x16;
/** The start of the HTTP/2 connection preface (RFC 9113, section 3.4). */
const PREFACE = Buffer.from("PRI * HTTP/2.0");

export class Listener {
  readonly #options: ListenerOptions;
  readonly #scheduler: Scheduler;
  readonly #http2: Http2Server | null;
  readonly #servers: Server[] = [];
  readonly #open = new TransientSet<Socket>();
  /** Connections whose protocol is not yet known, with their timeout timers. */
  readonly #pending = new TransientMap<Socket, NodeJS.Timeout>();
  readonly #handshakes: { readonly tcp: Socket; readonly start: (tcp: Socket) => void }[] = [];
  /** The responses for connections beyond the limit. */
  readonly #refusals = new WeakMap<Socket, string>();
  #acceptCount = 0;

  constructor(options: ListenerOptions) {
    const { http2, scheduler = new Scheduler(nodeClock) } = options;
    // Each stream counts as a connection, so the same limits apply to HTTP/1 and HTTP/2.
    const serveHttp1 = (socket: Socket) => {
      this.#admit(socket, () => this.#handOff(socket, socket, null));
    };
    this.#options = options;
    this.#scheduler = scheduler;
    this.#http2 = http2 === undefined ? null : new Http2Server({ ...http2, scheduler, serveHttp1 });
    options.app.addHook("preClose", async () => void this.close());
  }

  /** Includes connections that are being refused. */
  get connectionCount(): number {
    return this.#open.size;
  }

  /** The bound addresses and socket paths, in the order in which they were added. */
  get addresses(): readonly (AddressInfo | string)[] {
    return this.#servers.flatMap((server) => server.address() ?? []);
  }

  /** Adds an address. Resolves with its port, or 0 for a Unix socket. */
  async listen(binding: Binding, tls: TlsOptions | null = null): Promise<number> {
    const { app } = this.#options;
    await app.ready();
    const next = tls === null ? (tcp: Socket) => this.#detect(tcp, tcp) : this.#secure(tls);
    const server = createServer(
      {
        allowHalfOpen: true,
        noDelay: true,
        keepAlive: true,
        keepAliveInitialDelay: KEEPALIVE_DELAY_MS,
      },
      (tcp) => {
        this.#acceptCount += 1;
        this.#scheduler.onArrival();
        this.#guarded(tcp, () => this.#admit(tcp, next));
      },
    );
    if ("holder" in binding) server.listen(binding.holder, BACKLOG);
    else server.listen({ ...binding, backlog: BACKLOG });
    await once(server, "listening");
    if (this.#servers.push(server) === 1) startTimeouts(app.server);
    return (server.address() as Partial<AddressInfo>).port ?? 0;
  }

  /**
   * Closes the ports, and sends GOAWAY. The system resets connections in the accept queue, so this
   * first waits up to `timeoutMs` for a short iteration of the event loop that finds none there.
   */
  async stopListening(timeoutMs: number): Promise<void> {
    const endsAt = performance.now() + timeoutMs;
    await setImmediate();
    for (let now = performance.now(); now < endsAt; now = performance.now()) {
      const before = this.#acceptCount;
      await setImmediate();
      if (this.#acceptCount === before && performance.now() - now < SHORT_ITERATION_MS) break;
    }
    this.#closePorts();
  }

  /** Stops listening at once, drops connections that have sent nothing, and waits for the rest. */
  async close(): Promise<void> {
    this.#closePorts();
    for (const [tcp] of this.#pending) tcp.destroy();
    await this.whenDisconnected();
  }

  /** Resolves when the connections that are open now have closed. */
  async whenDisconnected(): Promise<void> {
    await Promise.all([...this.#open].map((tcp) => new Promise((done) => tcp.once("close", done))));
  }

  /** Closes all connections at once. */
  destroyConnections(): void {
    for (const tcp of this.#open) tcp.destroy();
  }

  #closePorts(): void {
    for (const server of this.#servers.splice(0)) server.close();
    this.#http2?.shutDown();
  }

  /** A refused connection also takes the `next` step, because its response may need TLS. */
  #admit(tcp: Socket, next: (tcp: Socket) => void): void {
    this.#open.add(tcp);
    tcp.on("error", () => tcp.destroy());
    tcp.once("close", () => {
      this.#open.delete(tcp);
      this.#clearTimeout(tcp);
    });
    const refusal = this.#options.limit.admit(tcp);
    if (refusal !== null) this.#refusals.set(tcp, refusal);
    if (!tcp.destroyed) next(tcp);
  }

  /** Returns the TLS step for the connections of an address. */
  #secure(tls: TlsOptions): (tcp: Socket) => void {
    const { firstByteTimeoutMs } = this.#options;
    // Prefer h2: a proxy that offers both protocols may forward gRPC, which needs HTTP/2.
    const protocols = (tcp: Socket): string[] =>
      this.#allowsHttp2(tcp) ? ["h2", "http/1.1"] : ["http/1.1"];
    const start = createTlsAcceptor(tls, protocols, (socket, tcp) => {
      socket.on("error", () => socket.destroy());
      if (socket.alpnProtocol === "h2") this.#handOff(socket, tcp, this.#http2);
      else this.#guarded(tcp, () => this.#detect(socket, tcp));
    });
    return (tcp) => {
      this.#closeAfter(tcp, tls.allowPlain ? firstByteTimeoutMs : HANDSHAKE_MS);
      peek(tcp, (head) => {
        if (head[0] !== HANDSHAKE_BYTE) {
          registerPlaintext(tcp, tls);
          return () => this.#detect(tcp, tcp);
        }
        return () => {
          this.#closeAfter(tcp, HANDSHAKE_MS);
          this.#handshakes.push({ tcp, start });
          this.#scheduler.deferArrival("a TLS handshake", this.#startNextHandshake);
        };
      });
    };
  }

  /**
   * Starts the newest handshake first. After a restart, thousands of clients may connect, and the
   * oldest may already have timed out.
   */
  readonly #startNextHandshake = (): void => {
    const next = this.#handshakes.pop();
    if (this.#handshakes.length > 0) this.#scheduler.onArrival();
    if (next?.tcp.destroyed === false) next.start(next.tcp);
  };

  /** After an HTTP/2 handshake, a refused gRPC client would reconnect without a backoff. */
  #allowsHttp2(tcp: Socket): boolean {
    return this.#http2 !== null && !this.#refusals.has(tcp);
  }

  #detect(socket: Socket, tcp: Socket): void {
    if (!this.#allowsHttp2(tcp)) return this.#handOff(socket, tcp, null);
    this.#closeAfter(tcp, this.#options.firstByteTimeoutMs);
    peek(socket, (head) => {
      const length = Math.min(head.length, PREFACE.length);
      const isHttp2 = PREFACE.compare(head, 0, length, 0, length) === 0;
      if (isHttp2 && length < PREFACE.length) return null;
      return () => this.#handOff(socket, tcp, isHttp2 ? this.#http2 : null);
    });
  }

  #handOff(socket: Socket, tcp: Socket, http2: Http2Server | null): void {
    this.#clearTimeout(tcp);
    this.#guarded(tcp, () => {
      const refusal = this.#refusals.get(tcp);
      if (refusal !== undefined) sendRefusal(socket, refusal);
      else if (http2 === null) this.#options.app.server.emit("connection", socket);
      else http2.accept(socket);
    });
  }

  #guarded(tcp: Socket, step: () => unknown): void {
    guardConnection(this.#scheduler.guard, tcp, step);
  }

  #closeAfter(tcp: Socket, ms: number): void {
    this.#clearTimeout(tcp);
    const timer = setTimeout(() => tcp.destroy(), ms);
    this.#pending.set(tcp, timer);
  }

  #clearTimeout(tcp: Socket): void {
    clearTimeout(this.#pending.get(tcp));
    this.#pending.delete(tcp);
  }
}

/**
 * Passes a connection's first bytes to `decide` until it returns the next step. The bytes are then
 * put back for that step to read.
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
    // A tick after `off`, Node.js resumes any socket that has a `data` listener. That would undo a
    // pause by the next step, and reorder its input.
    process.nextTick(next);
  };
  socket.on("readable", onReadable).on("end", onEnd);
  onReadable();
}
