/** One gRPC call: connects an HTTP/2 stream to the method that serves it. */
import type { Stream, StreamHandler } from "../http2/stream.ts";
import { ByteWriter, putU32 } from "../../lib/bytes.ts";
import type { Scheduler } from "../../lib/scheduler.ts";
import { INLINE_WORK_BYTES } from "../request/limits.ts";
import { piecePool } from "../request/response-stream.ts";
import { MessageReader, PREFIX_BYTES, type ReaderOptions } from "./message-reader.ts";
import { GZIP_HEADERS, HEADERS, type Metadata, trailersOnly, encodeTrailers } from "./metadata.ts";
import type { RpcCall, RpcMethod, RpcTransport } from "./rpc.ts";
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
  acceptsGzip = false;
  readonly #stream: Stream;
  readonly #method: RpcMethod;
  readonly #options: CallOptions;
  readonly #reader: MessageReader;
  readonly #startedAt = performance.now();
  /** Null while the call is opening, or if it was rejected. */
  #call: RpcCall | null = null;
  /**
   * Data that a paused request stream sent beyond its window. It stays unparsed, because thousands
   * of tiny messages need many times their size. `#backlogAt` is the read offset.
   */
  #backlog: ByteWriter | null = null;
  #backlogAt = 0;
  #isReadingBacklog = false;
  #hasHeaders = false;
  /** The status of the response, or null until the response has ended. */
  #code: Code | null = null;

  constructor(stream: Stream, method: RpcMethod, options: CallOptions) {
    this.#stream = stream;
    this.#method = method;
    this.#options = options;
    this.#reader = new MessageReader(options);
    method.stats.started += 1;
    stream.handler = this;
  }

  open(metadata: Metadata): void {
    this.acceptsGzip = metadata.acceptsGzip;
    this.#call = this.#method.open(metadata, this);
  }

  onData(bytes: Uint8Array): void {
    const call = this.#call;
    if (call === null || this.#code !== null) return;
    this.#options.traffic.received += bytes.length;
    if (this.#reader.isPaused && this.#stream.isOverdrawn && this.#method.hasRequestStream) {
      this.#backlog ??= new ByteWriter();
    }
    if (this.#backlog === null) this.#read(bytes, call);
    else {
      this.#backlog.bytes(bytes);
      this.#countBacklog(call);
    }
    this.#openWindow();
  }

  #read(bytes: Uint8Array, call: RpcCall): void {
    try {
      this.#reader.read(bytes, call);
    } catch (error) {
      call.fail(error);
    }
  }

  #readBacklog(call: RpcCall, backlog: Uint8Array): void {
    this.#isReadingBacklog = true;
    while (this.#backlogAt < backlog.length && !this.#reader.isPaused && this.#code === null) {
      this.#read(backlog.subarray(this.#backlogAt, (this.#backlogAt += INLINE_WORK_BYTES)), call);
    }
    this.#isReadingBacklog = false;
    const isDone = this.#backlogAt >= backlog.length;
    if (isDone) [this.#backlog, this.#backlogAt] = [null, 0];
    this.#countBacklog(call);
    if (isDone && this.#stream.isRequestComplete) this.onEnd();
  }

  #countBacklog(call: RpcCall): void {
    call.buffered(this.#reader.bufferedBytes + (this.#backlog?.length ?? 0));
  }

  onEnd(): void {
    if (this.#code !== null || this.#backlog !== null) return;
    if (!this.#reader.isInMessage) this.#call?.endOfRequests();
    else this.#call?.fail(new RpcError(Code.internal, "grpc: unexpected EOF"));
  }

  /** Notifies the method in a microtask, because the method itself may be ending the stream. */
  onClose(): void {
    const startedAt = this.#startedAt + (this.#call?.waitedMs ?? 0);
    this.#method.stats.end(this.#code ?? Code.canceled, startedAt, performance.now());
    void SETTLED.then(() => this.#close());
  }

  /** Defers the work when busy, because a closing connection can cancel thousands of calls. */
  #close(): void {
    const { scheduler } = this.#options;
    if (this.#code !== null || scheduler.hasTime()) this.#call?.close();
    else scheduler.defer("a cancelled call", () => this.#call?.close());
  }

  respond(message: Uint8Array, isCompressed = false): void {
    this.beginMessage(message.length, isCompressed);
    this.#stream.write(message);
    this.end(null);
  }

  beginMessage(length: number, isCompressed = false): void {
    if (!this.#hasHeaders) this.#stream.sendHeaders(this.acceptsGzip ? GZIP_HEADERS : HEADERS);
    this.#hasHeaders = true;
    this.#options.traffic.sent += PREFIX_BYTES + length;
    const prefix = new Uint8Array(PREFIX_BYTES);
    prefix[0] = Number(isCompressed);
    putU32(prefix, 1, length);
    this.#stream.write(prefix);
  }

  write(bytes: Uint8Array): void {
    if (this.#stream.isClosed || this.#code !== null || bytes.length === 0) return;
    this.#stream.write(bytes, (isWritten) => {
      // A dropped piece may be partly in the socket's queue, so its buffer cannot be reused.
      if (isWritten && bytes.length > INLINE_WORK_BYTES) piecePool.release(bytes);
      // Dropped bytes are not reported as sent, as that would look like progress by the client.
      if (!this.#stream.isClosed) this.#call?.sent(bytes.length);
    });
  }

  end(error: RpcError | null): void {
    this.#code = error?.code ?? Code.ok;
    this.#stream.end(this.#hasHeaders ? encodeTrailers(error) : trailersOnly(error));
  }

  /**
   * Ends the call with trailers, which need no window and so reach a client that has stopped
   * reading. etcd clients resume after UNAVAILABLE, and after INTERNAL, which grpc-go reports for a
   * truncated message. A reset with ENHANCE_YOUR_CALM would end their watches, and REFUSED_STREAM
   * would make them repeat writes.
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
    if (this.#backlog !== null && this.#call !== null && !this.#isReadingBacklog) {
      this.#readBacklog(this.#call, this.#backlog.finish());
    }
    this.#openWindow();
  }

  /** Opens the window for the whole message, whose memory is reserved unless the call is paused. */
  #openWindow(): void {
    if (this.#reader.isPaused || this.#backlog !== null || this.#code !== null) return;
    this.#stream.openWindow(this.#reader.missingBytes);
  }
}
