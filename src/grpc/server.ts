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
import { addressOf, networkOf } from "../lib/node-network.ts";
import { commonNameOf } from "../lib/node-tls.ts";
import { Shares } from "../lib/shares.ts";
import { SMALL_BYTES } from "../request/limits.ts";
import { Decompressor } from "./decompressor.ts";
import { type Decompress, FrameReader, frameOf, headOf } from "./frames.ts";
import type { RpcCall, RpcMethod, RpcTransport } from "./rpc.ts";
import { Code, RpcError } from "./status.ts";

export interface GrpcOptions {
  readonly methods: ReadonlyMap<string, RpcMethod>;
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
    new GrpcCall(stream).begin(caller, this.#options.methods);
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

class GrpcCall implements RpcTransport {
  readonly #stream: ServerHttp2Stream;
  #call: RpcCall | null = null;
  #hasBegun = false;
  #hasEnded = false;
  /** What the client was told, unless it left before. */
  #code: Code = Code.canceled;

  constructor(stream: ServerHttp2Stream) {
    this.#stream = stream;
  }

  begin(
    { headers, client, certificate, decompress }: Caller,
    methods: GrpcOptions["methods"],
  ): void {
    const path = String(headers[":path"]);
    const method = methods.get(path);
    if (method === undefined) return this.end(unknown(path, methods));
    const startedAt = performance.now();
    method.stats.started += 1;
    this.#stream.once("close", () => {
      method.stats.end(this.#code, startedAt, performance.now());
      this.#call?.close();
    });
    const encoding = String(headers["grpc-encoding"] ?? "identity");
    if (!ENCODINGS.has(encoding)) {
      const text = `grpc: Decompressor is not installed for grpc-encoding "${encoding}"`;
      return this.end(new RpcError(Code.unimplemented, text));
    }
    const { token, authorization } = headers;
    const caller = {
      client,
      certificate,
      token: typeof token === "string" ? token : undefined,
      authorization,
      timeoutMs: timeoutOf(headers["grpc-timeout"]),
      needsLeader: headers["hasleader"] === "true",
    };
    this.#call = method.open(caller, this);
    this.#read(
      this.#call,
      new FrameReader({ decompress: encoding === "gzip" ? decompress : undefined }),
    );
  }

  #read(call: RpcCall, frames: FrameReader): void {
    this.#stream.on("data", (chunk: Buffer) => {
      if (this.#hasEnded) return;
      try {
        for (const message of frames.read(chunk)) call.message(message);
        call.buffered(frames.pendingBytes);
      } catch (error) {
        call.fail(error);
      }
    });
    this.#stream.on("end", () => {
      if (frames.pendingBytes > 0) call.fail(new RpcError(Code.internal, "grpc: unexpected EOF"));
      else call.endOfRequests();
    });
  }

  pause(): void {
    this.#stream.pause();
  }

  resume(): void {
    this.#stream.resume();
  }

  respond(message: Uint8Array): void {
    if (!this.#open()) return;
    this.#stream.write(frameOf(message));
    // Otherwise Node waits until this is sent before it asks for the trailers.
    if (message.length <= SMALL_BYTES / 16) this.#stream._final(() => {});
    this.end(null);
  }

  beginMessage(length: number): void {
    if (!this.#open()) return;
    // What is written in this iteration of the event loop is sent at once, such as many events.
    if (this.#stream.writableCorked === 0) {
      this.#stream.cork();
      process.nextTick(() => this.#stream.uncork());
    }
    this.#stream.write(headOf([{ length }]));
  }

  write(bytes: Uint8Array): void {
    if (this.#open()) this.#stream.write(bytes, () => this.#call?.sent(bytes.length));
  }

  end(error: RpcError | null): void {
    if (this.#hasEnded || this.#stream.closed) return;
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

  abort(): void {
    this.#stream.close(constants.NGHTTP2_ENHANCE_YOUR_CALM);
  }

  /** Sends the headers if they are not sent yet. Returns whether the response takes more. */
  #open(): boolean {
    if (this.#hasEnded || this.#stream.closed || this.#stream.destroyed) return false;
    if (!this.#hasBegun) this.#stream.respond(HEADERS, { waitForTrailers: true });
    this.#hasBegun = true;
    return true;
  }

  /** Drops the rest of the request. To end the stream at once could drop the response, too. */
  #stopReading(): void {
    const stream = this.#stream.resume();
    if (stream.readableEnded) return;
    const timer = setTimeout(() => stream.close(constants.NGHTTP2_NO_ERROR), LINGER_MS);
    stream.once("close", () => clearTimeout(timer));
  }
}

function unknown(path: string, methods: GrpcOptions["methods"]): RpcError {
  const [, service = "", method = ""] = path.split("/");
  const isKnown = [...methods.values()].some((each) => each.service === service);
  const text = isKnown
    ? `unknown method ${method} for service ${service}`
    : `unknown service ${service}`;
  return new RpcError(Code.unimplemented, text);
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
