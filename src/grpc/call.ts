/** One gRPC call: connects an HTTP/2 stream to the method that serves it. */
import type { Stream, StreamHandler } from "../http2/stream.ts";
import { putU32 } from "../lib/bytes.ts";
import type { Scheduler } from "../lib/scheduler.ts";
import { MessageReader, PREFIX_BYTES, type ReaderOptions } from "./message-reader.ts";
import { HEADERS, statusOnly, trailersOf } from "./metadata.ts";
import type { RpcCall, RpcCaller, RpcMethod, RpcTransport } from "./rpc.ts";
import { Code, RpcError } from "./status.ts";

export interface Traffic {
  received: number;
  sent: number;
}

export interface CallOptions extends ReaderOptions {
  readonly traffic: Traffic;
  readonly scheduler: Pick<Scheduler, "hasTime" | "defer">;
}

const SETTLED = Promise.resolve();

export class GrpcCall implements RpcTransport, StreamHandler {
  readonly #stream: Stream;
  readonly #method: RpcMethod;
  readonly #options: CallOptions;
  readonly #reader: MessageReader;
  readonly #startedAt = performance.now();
  /** Null: the call is refused, or is being opened. */
  #call: RpcCall | null = null;
  #hasHeaders = false;
  /** The status of the response. Null: it has not ended. */
  #code: Code | null = null;

  constructor(stream: Stream, method: RpcMethod, options: CallOptions) {
    this.#stream = stream;
    this.#method = method;
    this.#options = options;
    this.#reader = new MessageReader(options);
    method.stats.started += 1;
    stream.handler = this;
  }

  open(caller: RpcCaller): void {
    this.#call = this.#method.open(caller, this);
  }

  onData(bytes: Uint8Array): void {
    const call = this.#call;
    if (call === null || this.#code !== null) return;
    this.#options.traffic.received += bytes.length;
    try {
      this.#reader.read(bytes, call);
    } catch (error) {
      call.fail(error);
    }
    this.#openWindow();
  }

  onEnd(): void {
    if (this.#code !== null) return;
    if (!this.#reader.isInMessage) this.#call?.endOfRequests();
    else this.#call?.fail(new RpcError(Code.internal, "grpc: unexpected EOF"));
  }

  /** The method learns of it in a microtask, as it may be the one that is ending the stream. */
  onClose(): void {
    const startedAt = this.#startedAt + (this.#call?.waitedMs ?? 0);
    this.#method.stats.end(this.#code ?? Code.canceled, startedAt, performance.now());
    void SETTLED.then(() => this.#close());
  }

  /** Thousands of calls are cancelled at once when their connection closes. */
  #close(): void {
    const { scheduler } = this.#options;
    if (this.#code !== null || scheduler.hasTime()) this.#call?.close();
    else scheduler.defer("a cancelled call", () => this.#call?.close());
  }

  respond(message: Uint8Array): void {
    this.beginMessage(message.length);
    this.#stream.write(message);
    this.end(null);
  }

  beginMessage(length: number): void {
    if (!this.#hasHeaders) this.#stream.sendHeaders(HEADERS);
    this.#hasHeaders = true;
    this.#options.traffic.sent += PREFIX_BYTES + length;
    const prefix = new Uint8Array(PREFIX_BYTES);
    putU32(prefix, 1, length);
    this.#stream.write(prefix);
  }

  write(bytes: Uint8Array): void {
    if (this.#stream.isClosed || this.#code !== null || bytes.length === 0) return;
    // Dropped bytes are not reported, or the method would take them for a client that reads.
    this.#stream.write(bytes, () => this.#stream.isClosed || this.#call?.sent(bytes.length));
  }

  end(error: RpcError | null): void {
    this.#code = error?.code ?? Code.ok;
    this.#stream.end(this.#hasHeaders ? trailersOf(error) : statusOnly(error));
  }

  /**
   * Trailers need no window, so they reach a client that has stopped reading. Clients of etcd
   * resume after UNAVAILABLE, and after INTERNAL, which grpc-go reports if a message is cut off. A
   * reset with ENHANCE_YOUR_CALM would end their watches, and REFUSED_STREAM would repeat their
   * writes.
   */
  abort(): void {
    this.#stream.discard();
    this.end(new RpcError(Code.unavailable, "the response was dropped before the client read it"));
  }

  pause(): void {
    this.#reader.isPaused = true;
  }

  resume(): void {
    this.#reader.isPaused = false;
    this.#openWindow();
  }

  /** The method has reserved memory for a large message by now, so all of it may come. */
  #openWindow(): void {
    if (this.#reader.isPaused || this.#code !== null) return;
    this.#stream.openWindow(this.#reader.missingBytes);
  }
}
