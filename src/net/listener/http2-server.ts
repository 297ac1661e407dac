/**
 * Serves HTTP/2 connections, and routes each request: to gRPC, or to the HTTP API.
 *
 * If a client does not read a response for 120 seconds, the node resets the response's stream.
 *
 * If a client floods the node with control frames, the node closes the connection with the error
 * `ENHANCE_YOUR_CALM`.
 */
import type { Socket } from "node:net";
import { Connection, type Http2Limits } from "../http2/connection.ts";
import { type RequestHead, headerValue } from "../http2/fields.ts";
import { ErrorCode } from "../http2/protocol.ts";
import type { Stream } from "../http2/stream.ts";
import { addressOf } from "../../lib/network.nodejs.ts";
import { tlsConnectionOf } from "../../lib/tls.nodejs.ts";
import type { Scheduler } from "../../lib/scheduler.ts";
import { guardConnection } from "./client.ts";
import { Sessions, type SessionsOptions } from "./http2-sessions.ts";
import { socketForStream } from "./stream-socket.ts";

export interface Http2Options extends Pick<SessionsOptions, "report" | "overdraftBytes"> {
  /** Returns the handler for a connection's gRPC streams. */
  readonly grpcOf: (socket: Socket) => (stream: Stream) => void;
  /** Calls `run` when gRPC can be served, which may be at once. */
  readonly whenStarted: (run: () => void) => void;
  /** Called when a gRPC client is disconnected because it lacks TLS or a valid certificate. */
  readonly onRefused: (address: string, why: string) => void;
}

export interface Http2ServerOptions extends Http2Options {
  readonly scheduler: Scheduler;
  /** Serves a virtual HTTP/1 connection that wraps one stream. */
  readonly serveHttp1: (socket: Socket) => void;
}

const LIMITS: Http2Limits = {
  // A Kubernetes API server multiplexes all its watches on a few connections.
  streamsMax: 20_000,
  // As for HTTP/1.
  headerBytesMax: 16 * 1024,
  headersTimeoutMs: 75_000,
  // Longer than a virtual machine's pause. Under memory pressure, the budget evicts much sooner.
  stallTimeoutMs: 120_000,
  // As for HTTP/1: longer than load balancers keep an idle connection.
  idleTimeoutMs: 3_660_000,
};

/**
 * Each non-gRPC stream counts as a connection, so one socket must not use its address's whole
 * share.
 */
const NON_GRPC_STREAMS_MAX = 4_096;
/** How long a connection without valid TLS has to send a non-gRPC request before it is closed. */
const REFUSED_MS = 500;
/**
 * The read limit for a connection that waits for the node to start. A first request is much
 * smaller.
 */
const HELD_BYTES_MAX = 16 * 1024;
/** The memory overhead of one input chunk. */
const CHUNK_BYTES = 200;

export class Http2Server {
  readonly #options: Http2ServerOptions;
  readonly #sessions: Sessions;
  readonly #held = new Set<Socket>();
  /** The release functions of the connections that wait for the node to start. */
  readonly #waiting = new Set<() => void>();

  constructor(options: Http2ServerOptions) {
    this.#options = options;
    this.#sessions = new Sessions({ ...options, limits: LIMITS });
  }

  /**
   * gRPC clients use a connection as soon as they receive SETTINGS, and do not retry a rejected
   * write. So SETTINGS is withheld while gRPC cannot be served, and the client tries other nodes.
   * Other clients send their request first, and are served immediately.
   */
  accept(socket: Socket): void {
    const held: Buffer[] = [];
    let heldBytes = 0;
    let timer: NodeJS.Timeout | undefined;
    const release = () => {
      if (!forget()) return;
      clearTimeout(timer);
      socket
        .off("data", onData)
        .off("end", onEnd)
        .pause()
        .unshift(Buffer.concat(held.splice(0)));
      this.#serve(socket);
    };
    const forget = (): boolean => {
      this.#waiting.delete(release);
      return this.#held.delete(socket);
    };
    const hasNonGrpcRequest = nonGrpcRequestDetector();
    const onData = (chunk: Buffer) => {
      held.push(chunk);
      heldBytes += chunk.length + CHUNK_BYTES;
      guardConnection(this.#options.scheduler.guard, socket, () => {
        if (hasNonGrpcRequest(chunk.subarray(0, HELD_BYTES_MAX))) release();
        else if (heldBytes > HELD_BYTES_MAX) socket.pause();
      });
    };
    const onEnd = () => socket.destroy();
    this.#held.add(socket);
    socket.on("data", onData).on("end", onEnd);
    socket.once("close", forget);
    if (refusalOf(socket) === null) {
      this.#waiting.add(release);
      return this.#options.whenStarted(this.#releaseNext);
    }
    // Read the address now, because a closed socket no longer has one.
    const address = addressOf(socket);
    timer = setTimeout(() => this.#refuse(socket, address), REFUSED_MS).unref();
  }

  /** Sends GOAWAY. Each connection closes when its streams have ended. */
  shutDown(): void {
    for (const socket of this.#held) socket.destroy();
    this.#sessions.shutDown();
  }

  /**
   * This callback must not capture a connection: startup can take hours while clients keep
   * reconnecting.
   */
  readonly #releaseNext = (): void => this.#waiting.values().next().value?.();

  #serve(socket: Socket): void {
    if (socket.destroyed) return;
    const { grpcOf, serveHttp1, scheduler } = this.#options;
    const serveGrpc = refusalOf(socket) === null ? grpcOf(socket) : () => this.#refuse(socket);
    let nonGrpcCount = 0;
    this.#sessions.add(socket, (stream) => {
      if (isGrpc(stream.head)) return serveGrpc(stream);
      if (nonGrpcCount >= NON_GRPC_STREAMS_MAX) return stream.reset(ErrorCode.refusedStream);
      nonGrpcCount += 1;
      serveHttp1(
        socketForStream(stream, socket, scheduler).once("close", () => (nonGrpcCount -= 1)),
      );
    });
  }

  #refuse(socket: Socket, address = addressOf(socket)): void {
    this.#options.onRefused(address, refusalOf(socket) ?? "");
    socket.destroy();
  }
}

function refusalOf(socket: Socket): string | null {
  return tlsConnectionOf(socket)?.refusal?.text ?? null;
}

/** Excludes gRPC-Web, a different protocol whose content type has the same prefix. */
function isGrpc(head: RequestHead): boolean {
  const type = headerValue(head, "content-type") ?? "";
  if (head.method !== "POST") return false;
  return type === "application/grpc" || /^application\/grpc($|[+;])/i.test(type);
}

/** Returns a function that consumes input, and reports whether it has seen a non-gRPC request. */
function nonGrpcRequestDetector(): (chunk: Buffer) => boolean {
  let isFound = false;
  let connection: Connection | undefined;
  const onStream = ({ head }: Stream) => void (isFound ||= !isGrpc(head));
  return (chunk) => {
    connection ??= new Connection({ onStream, onOutput() {} }, LIMITS, 0);
    connection.receive(chunk);
    return isFound;
  };
}
