/** gRPC over HTTP/2 (`PROTOCOL-HTTP2.md` of gRPC): reads requests, and sends responses. */
import {
  constants,
  createServer,
  type Http2Server,
  type IncomingHttpHeaders,
  type ServerHttp2Session,
  type ServerHttp2Stream,
} from "node:http2";
import type { Socket } from "node:net";
import type { DescMessage } from "@bufbuild/protobuf";
import { addressOf, networkOf } from "../lib/node-network.ts";
import { commonNameOf } from "../lib/node-tls.ts";
import { Shares } from "../lib/shares.ts";
import { type AuthRequest, credentialsIn } from "../service/auth/credentials.ts";
import { type Call, callWithin, TIMEOUT_DEFAULT_MS } from "../request/call.ts";
import { type ClientMemory, Holding, UNCOUNTED_BYTES } from "../request/memory.ts";
import type { CallAccess } from "../etcd/access.ts";
import { countBacklog } from "./backlog.ts";
import { Decompressor } from "./decompressor.ts";
import type { Exchange, Served } from "./exchange.ts";
import { type Decompress, frameOf, headOf } from "./frames.ts";
import { encoded } from "../etcd/messages.ts";
import { Requests } from "./requests.ts";
import { asRpcError, Code, failure, RpcError } from "./status.ts";
import { checkRoom, Unread, type UnreadOptions } from "./unread.ts";

export interface GrpcOptions {
  readonly methods: ReadonlyMap<string, Served>;
  readonly access: CallAccess;
  /** Counts requests that are not complete, and responses that were not read. */
  readonly memory: ClientMemory;
  /** Called before the work for each message, to explain later what blocked the event loop. */
  readonly onWork: (what: string) => void;
  /** Called with an error that is a bug. It must end the process. */
  readonly fatal: (error: unknown) => void;
}

const MIB = 1024 * 1024;
const HEADERS = { ":status": 200, "content-type": "application/grpc" } as const;
const ENCODINGS: ReadonlySet<string> = new Set(["identity", "gzip"]);
const OK = { "grpc-status": "0" } as const;
/** All watches, each with a call of its own, and as many others. A call takes about 5 KB. */
const CALLS_MAX = 22_000;
/** As for HTTP/1. A call keeps its headers, and HPACK makes 4 KiB of them from one byte. */
const HEADER_BYTES_MAX = 16 * 1024;
/**
 * Calls that a connection may cancel at once, and then in each second. Node allows 1,000 and 33,
 * but an API server of Kubernetes has all its watches on a few connections.
 */
const CANCELLED_MAX = 10_000;
const CANCELLED_PER_SECOND = 1_000;
/** How long a client may go on after the end: of its call, or of the whole connection. */
const LINGER_MS = 1_000;

/** Does not listen: it gets its connections from another server. */
export class GrpcServer {
  readonly #server: Http2Server;
  readonly #connections = new Map<ServerHttp2Session, Socket>();
  readonly #calls = new Shares(CALLS_MAX);
  readonly #decompressor = new Decompressor();
  /** Of connections that are closed. */
  readonly #past = { received: 0, sent: 0 };
  readonly #options: GrpcOptions;

  constructor(options: GrpcOptions) {
    this.#options = options;
    this.#server = createServer({
      settings: { initialWindowSize: MIB },
      // Of one connection: a client may have many watches and large ranges.
      maxSessionMemory: 256,
      streamResetBurst: CANCELLED_MAX,
      streamResetRate: CANCELLED_PER_SECOND,
    });
  }

  accept(socket: Socket): void {
    if (socket.destroyed) return;
    // Otherwise the connection stays when a client has gone without a word.
    socket.allowHalfOpen = false;
    const client = networkOf(addressOf(socket));
    const certificate = commonNameOf(socket);
    const decompress: Decompress = (message, bytesMax) =>
      this.#decompressor.decompress(message, bytesMax, client);
    const begin = (session: ServerHttp2Session) => {
      session.on("stream", (stream, headers) => {
        this.#begin(stream as ServerHttp2Stream, { headers, client, certificate, decompress });
      });
      session.setLocalWindowSize(4 * MIB);
      this.#connections.set(session, socket);
      session.once("close", () => {
        this.#connections.delete(session);
        this.#past.received += socket.bytesRead;
        this.#past.sent += socket.bytesWritten;
      });
    };
    this.#server.once("session", begin);
    this.#server.emit("connection", socket);
    // Node refuses clients whose TLS has not agreed on HTTP/2. The next session is another one's.
    this.#server.off("session", begin);
  }

  #begin(stream: ServerHttp2Stream, caller: Caller): void {
    const { client, headers } = caller;
    stream.on("error", () => stream.destroy());
    // The limit in the settings of HTTP/2 would hold only for clients that acknowledge it.
    if (bytesOf(headers) > HEADER_BYTES_MAX) {
      return stream.close(constants.NGHTTP2_ENHANCE_YOUR_CALM);
    }
    // Clients know that nothing was done for it.
    if (!this.#calls.hasRoom(client)) return stream.close(constants.NGHTTP2_REFUSED_STREAM);
    this.#calls.take(client);
    stream.once("close", () => this.#calls.give(client));
    new GrpcCall(stream, caller, this.#options).begin();
  }

  /** The bytes of all connections since the start. */
  traffic(): { readonly received: number; readonly sent: number } {
    const sockets = [...this.#connections.values()];
    const received = sockets.reduce((sum, { bytesRead }) => sum + bytesRead, this.#past.received);
    const sent = sockets.reduce((sum, { bytesWritten }) => sum + bytesWritten, this.#past.sent);
    return { received, sent };
  }

  /** Closes all connections at once: running calls get no response. */
  cut(): void {
    for (const socket of this.#connections.values()) socket.destroy();
  }

  /** Tells all clients to go elsewhere. Their running calls may end within `timeoutMs`. */
  close(timeoutMs: number): void {
    for (const [session, socket] of this.#connections) {
      session.close();
      // A session that has ended waits for its client, which may never close the connection.
      setTimeout(() => session.destroyed && socket.destroy(), LINGER_MS);
      setTimeout(() => socket.destroy(), timeoutMs);
    }
  }
}

interface Caller {
  readonly headers: IncomingHttpHeaders;
  /** The address of the client. */
  readonly client: string;
  /** The common name of its certificate. */
  readonly certificate: string | undefined;
  readonly decompress: Decompress;
}

class GrpcCall implements Exchange<DescMessage> {
  readonly #client: string;
  readonly #stream: ServerHttp2Stream;
  readonly #headers: IncomingHttpHeaders;
  readonly #decompress: Decompress;
  readonly #sender: AuthRequest;
  readonly #options: GrpcOptions;
  readonly #served: Served | undefined;
  readonly #onClose: (() => void)[] = [];
  #unread: Unread | null = null;
  #hasBegun = false;
  #hasEnded = false;
  /** What the client was told, unless it left before. */
  #code: Code = Code.canceled;

  constructor(
    stream: ServerHttp2Stream,
    { headers, client, certificate, decompress }: Caller,
    options: GrpcOptions,
  ) {
    const { token, authorization } = headers;
    this.#client = client;
    this.#stream = stream;
    this.#headers = headers;
    this.#decompress = decompress;
    const credentials =
      typeof token === "string" ? { token } : credentialsIn(authorization, certificate);
    this.#sender = { credentials, client };
    this.#options = options;
    this.#served = options.methods.get(String(headers[":path"]));
  }

  get call(): Call {
    const call = callWithin(timeoutOf(this.#headers["grpc-timeout"]) ?? TIMEOUT_DEFAULT_MS);
    const { method } = this.#served as Served;
    const author = this.#options.access.authorOf(method, this.#sender);
    return { ...call, author, client: this.#client };
  }

  get needsLeader(): boolean {
    return this.#headers["hasleader"] === "true";
  }

  /** Of requests. Responses are never compressed. */
  get #encoding(): string {
    return String(this.#headers["grpc-encoding"] ?? "identity");
  }

  get isOver(): boolean {
    return this.#hasEnded || this.#stream.closed;
  }

  get unread(): Unread {
    this.#unread ??= new Unread(this.#stream, this.#counting);
    return this.#unread;
  }

  get #counting(): UnreadOptions {
    return { memory: this.#options.memory, client: this.#client, giveUp: () => this.abort() };
  }

  begin(): void {
    const startedAt = performance.now();
    const stats = this.#served?.stats;
    if (stats !== undefined) stats.started += 1;
    this.#stream.once("close", () => {
      stats?.end(this.#code, startedAt, performance.now());
      for (const run of this.#onClose.splice(0)) run();
    });
    const refusal = this.#refusal();
    if (refusal !== null) return this.end(refusal);
    const { method } = this.#served as Served;
    const { access } = this.#options;
    // Other calls are read at once and never paused, and to count would slow them down.
    const mayPause = method.methodKind === "bidi_streaming" || access.mayWait(method, this.#sender);
    if (mayPause) countBacklog(this.#stream.pause(), this.#counting);
    const admitted = access.admit(method, this.#sender);
    admitted.then(() => this.#handle()).catch((error: unknown) => this.fail(error));
  }

  #handle(): void {
    const { unary, stream: handler } = this.#served as Served;
    if (unary === null) handler?.(this);
    else this.receive((request) => void this.#answer(unary, request));
  }

  receive(onMessage: (message: never) => unknown, onEnd = () => {}): void {
    const { access } = this.#options;
    const { method } = this.#served as Served;
    const onRequest = (message: never, bytes: number) => {
      access.take(method, { ...this.#sender, bytes }, this);
      return onMessage(message);
    };
    const decompress = this.#encoding === "gzip" ? this.#decompress : undefined;
    const requests = new Requests(method, onRequest, decompress);
    const refuse = () => this.end(failure("tooManyRequests"));
    const waiting = new Holding(this.#options.memory, { address: this.#client }, refuse);
    this.onClose(() => waiting.end());
    const what = `a call of ${String(this.#headers[":path"])}`;
    this.#stream.on("data", (chunk: Buffer) => {
      this.#options.onWork(what);
      this.#try(() => {
        const begun = requests.read(chunk);
        waiting.growTo(requests.waitingBytes);
        if (begun.length > 0) void this.#pauseFor(begun);
      });
    });
    this.#stream.on("end", () => {
      waiting.end();
      this.#try(() => requests.end());
      this.#try(onEnd);
    });
    this.#stream.resume();
  }

  send(...parts: readonly Uint8Array[]): boolean {
    if (this.isOver) return true;
    if (!this.#hasBegun) this.#stream.respond(HEADERS, { waitForTrailers: true });
    this.#hasBegun = true;
    const isStream = this.#served?.unary === null;
    if (isStream) this.#gather();
    if (parts.every(({ length }) => length <= UNCOUNTED_BYTES)) {
      const frame = frameOf(...parts);
      return isStream ? this.unread.writeSmall(frame) : this.#stream.write(frame);
    }
    let takesMore = this.#stream.write(headOf(parts));
    for (const part of parts) takesMore = this.unread.write(part);
    return takesMore;
  }

  /** Sends what is written in this iteration of the event loop at once, such as many events. */
  #gather(): void {
    if (this.#stream.writableCorked > 0) return;
    this.#stream.cork();
    process.nextTick(() => this.#stream.uncork());
  }

  checkRoom(bytes: number): void {
    checkRoom(this.#options.memory, this.#client, bytes);
  }

  onClose(run: () => void): void {
    if (this.isOver) queueMicrotask(run);
    else this.#onClose.push(run);
  }

  end(error: RpcError | null): void {
    if (this.isOver) return;
    this.#hasEnded = true;
    this.#code = error?.code ?? Code.ok;
    const trailers = error === null ? OK : trailersOf(error);
    if (this.#hasBegun) {
      this.#stream.once("wantTrailers", () => {
        this.#stream.sendTrailers(trailers);
        this.#stopReading();
      });
      this.#stream.end();
    } else {
      this.#stream.respond({ ...HEADERS, ...trailers }, { endStream: true });
      this.#stopReading();
    }
  }

  fail(error: unknown): void {
    const known = asRpcError(error);
    if (known === null) this.#options.fatal(error);
    else this.end(known);
  }

  abort(): void {
    this.#stream.close(constants.NGHTTP2_ENHANCE_YOUR_CALM);
  }

  /** Runs what handles requests. */
  #try(run: () => void): void {
    if (this.isOver) return;
    try {
      run();
    } catch (error) {
      this.fail(error);
    }
  }

  /** Reads on when these requests are done, and the client has read the responses. */
  async #pauseFor(begun: readonly unknown[]): Promise<void> {
    this.#stream.pause();
    await Promise.all(begun);
    if (this.#stream.writableNeedDrain) await this.unread.drained();
    this.#stream.resume();
  }

  /** Drops the rest of the request. To end the stream at once could drop the response, too. */
  #stopReading(): void {
    const stream = this.#stream.resume();
    if (stream.readableEnded) return;
    const timer = setTimeout(() => stream.close(constants.NGHTTP2_NO_ERROR), LINGER_MS);
    stream.once("close", () => clearTimeout(timer));
  }

  async #answer(unary: NonNullable<Served["unary"]>, request: unknown): Promise<void> {
    const { output } = (this.#served as Served).method;
    try {
      const response = (await unary(request, this)) as Record<string, unknown>;
      if (this.isOver) return;
      const bytes = encoded(output, response);
      const hasRoom = this.#options.memory.hasRoomFor({ address: this.#client }, bytes.length);
      // A write is applied already, so its error must not say that it was refused.
      if (!hasRoom) return this.end(failure("timeout"));
      this.send(bytes);
      // Otherwise Node waits until this is sent before it asks for the trailers.
      if (bytes.length <= UNCOUNTED_BYTES) this.#stream._final(() => {});
      this.end(null);
    } catch (error) {
      this.fail(error);
    }
  }

  #refusal(): RpcError | null {
    const path = String(this.#headers[":path"]);
    if (this.#served === undefined) {
      const [, service = "", method = ""] = path.split("/");
      const isKnown = [...this.#options.methods.keys()].some((each) =>
        each.startsWith(`/${service}/`),
      );
      const text = isKnown
        ? `unknown method ${method} for service ${service}`
        : `unknown service ${service}`;
      return new RpcError(Code.unimplemented, text);
    }
    if (ENCODINGS.has(this.#encoding)) return null;
    const text = `grpc: Decompressor is not installed for grpc-encoding "${this.#encoding}"`;
    return new RpcError(Code.unimplemented, text);
  }
}

function bytesOf(headers: IncomingHttpHeaders): number {
  let bytes = 0;
  for (const name in headers) bytes += name.length + String(headers[name]).length;
  return bytes;
}

function trailersOf({ code, message }: RpcError) {
  const text = Array.from(Buffer.from(message), (byte) => {
    const isPlain = byte >= 0x20 && byte <= 0x7e && byte !== 0x25;
    return isPlain ? String.fromCharCode(byte) : `%${byte.toString(16).padStart(2, "0")}`;
  });
  return { "grpc-status": String(code), "grpc-message": text.join("") };
}

const UNITS: Readonly<Record<string, number>> = {
  H: 3_600_000,
  M: 60_000,
  S: 1_000,
  m: 1,
  u: 1e-3,
  n: 1e-6,
};

/** The longest time that timers know. With more, they would ring at once. */
const TIMEOUT_MAX_MS = 2 ** 31 - 1;

/** Milliseconds; null: the client has not said how long it waits. */
function timeoutOf(text: string | string[] | undefined): number | null {
  const [, digits, unit = ""] = /^(\d{1,8})([HMSmun])$/.exec(String(text)) ?? [];
  if (digits === undefined) return null;
  return Math.min(Number(digits) * (UNITS[unit] ?? 1), TIMEOUT_MAX_MS);
}
