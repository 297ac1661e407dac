/**
 * Presents an HTTP/2 stream as an HTTP/1.0 connection with one request, so that one HTTP server
 * applies its checks, limits and timeouts to both versions. HTTP/1.0 responses are never chunked,
 * so their body passes through unchanged.
 */
import type { Socket } from "node:net";
import { Duplex } from "node:stream";
import { CONNECTION_FIELDS, headerValue } from "../http2/fields.ts";
import { encodeFields } from "../http2/hpack.ts";
import { ErrorCode } from "../http2/protocol.ts";
import type { Stream } from "../http2/stream.ts";
import { ByteWriter } from "../../lib/bytes.ts";
import { registerTlsConnection, tlsConnectionOf } from "../../lib/tls.nodejs.ts";
import type { RequestGuard, Scheduler } from "../../lib/scheduler.ts";
import { guardConnection } from "./client.ts";

const CRLF = "\r\n";
const CONTINUE = encodeFields([[":status", "100"]]);
/** These fields are written separately. */
const OMITTED: ReadonlySet<string> = new Set(["host", "cookie"]);
/** An upload's window grows with the bytes that the server has consumed, up to this size. */
const WINDOW_BYTES_MAX = 1024 * 1024;

type SocketScheduler = Pick<Scheduler, "defer" | "guard">;
type Done = (error?: Error | null) => void;

/** `carrier` is the stream's real connection. The result inherits its address and certificate. */
export function socketForStream(
  stream: Stream,
  carrier: Socket,
  scheduler: SocketScheduler,
): Socket {
  const socket = new StreamSocket(stream, carrier.remoteAddress, scheduler) as Duplex as Socket;
  const tls = tlsConnectionOf(carrier);
  if (tls !== null) registerTlsConnection(socket, tls);
  return socket;
}

export class StreamSocket extends Duplex {
  readonly remoteAddress: string | undefined;
  readonly #stream: Stream;
  readonly #guard: RequestGuard;
  readonly #isChunked: boolean;
  #receivedBytes = 0;
  #growWindowAt = 0;
  /**
   * Data that arrived while the server was not reading. It is coalesced to avoid per-chunk
   * overhead.
   */
  #waiting: ByteWriter | null = null;
  #isReading = true;
  /** The buffered response headers. Null once they are sent. */
  #head: string | null = "";
  /** Counts down from `content-length`, so that END_STREAM is sent with the last data. */
  #unsentBytes = Number.POSITIVE_INFINITY;
  #hasEnded = false;
  #timer: NodeJS.Timeout | undefined;

  constructor(stream: Stream, remoteAddress: string | undefined, scheduler: SocketScheduler) {
    // The request inherits this high-water mark, so the socket and the request each buffer at most
    // a chunk or two.
    super({ readableHighWaterMark: 1 });
    this.remoteAddress = remoteAddress;
    this.#stream = stream;
    this.#guard = scheduler.guard;
    this.#isChunked = !stream.isRequestComplete && stream.head.contentLength === null;
    stream.handler = {
      onData: (bytes) => this.#onData(bytes),
      onEnd: () => {
        this.#pushWaiting();
        if (this.#isChunked) this.push(`0${CRLF}${CRLF}`);
      },
      onClose: () => {
        // Thousands of streams are cancelled at once when their connection closes.
        if (!this.#hasEnded) scheduler.defer("a cancelled request", () => this.destroy());
      },
    };
    if (/100-continue/i.test(headerValue(stream.head, "expect") ?? ""))
      stream.sendHeaders(CONTINUE);
    this.push(this.#requestHead(), "latin1");
    this.once("finish", () => this.destroy());
  }

  /** As on a socket, emits `timeout` after `ms` of inactivity. 0 disables the timeout. */
  setTimeout(ms: number): this {
    clearTimeout(this.#timer);
    const isOn = ms > 0 && !this.destroyed;
    this.#timer = isOn ? setTimeout(() => this.emit("timeout"), ms).unref() : undefined;
    return this;
  }

  override _read(): void {
    this.#isReading = true;
    this.#pushWaiting();
    const bytes = Math.min(this.#receivedBytes, WINDOW_BYTES_MAX);
    if (this.#receivedBytes < this.#growWindowAt) return this.#stream.openWindow();
    this.#growWindowAt = this.#receivedBytes + bytes / 2;
    this.#stream.openWindow(bytes);
  }

  override _writev(writes: readonly { readonly chunk: Buffer }[], done: Done): void {
    guardConnection(this.#guard, this, () => this.#send(writes, done));
  }

  #send(writes: readonly { readonly chunk: Buffer }[], done: Done): void {
    const onSent = () => {
      this.#timer?.refresh();
      // The stream may call this from within another of its methods.
      process.nextTick(done);
    };
    const body = writes.map(({ chunk }) => this.#bodyIn(chunk)).filter(({ length }) => length > 0);
    const last = body.pop();
    for (const bytes of body) this.#stream.write(bytes);
    if (last === undefined) onSent();
    else this.#stream.write(last, onSent);
    if (this.#unsentBytes === 0) this.#end();
  }

  override _final(done: Done): void {
    if (this.#head === null) this.#end();
    done();
  }

  override _destroy(error: Error | null, done: Done): void {
    this.setTimeout(0);
    // REFUSED_STREAM lets the client retry a request that the server has not read.
    const code = this.readableDidRead ? ErrorCode.internal : ErrorCode.refusedStream;
    if (!this.#hasEnded || this.writableLength > 0) this.#stream.reset(code);
    done(error);
  }

  /** The transport has already rejected line breaks in fields, and it enforces the body length. */
  #requestHead(): string {
    const { head } = this.#stream;
    const lines = [`${head.method} ${head.path} HTTP/1.0`];
    const host = head.authority ?? headerValue(head, "host");
    if (host !== undefined) lines.push(`host: ${host}`);
    for (const { name, value } of head.fields) {
      if (!name.startsWith(":") && !OMITTED.has(name)) lines.push(`${name}: ${value}`);
    }
    // Browsers send each cookie in a field of its own (RFC 9113, section 8.2.3).
    const cookies = head.fields.flatMap(({ name, value }) => (name === "cookie" ? value : []));
    if (cookies.length > 0) lines.push(`cookie: ${cookies.join("; ")}`);
    if (this.#isChunked) lines.push("transfer-encoding: chunked");
    return lines.join(CRLF) + CRLF + CRLF;
  }

  #onData(bytes: Uint8Array): void {
    if (this.destroyed) return;
    this.#timer?.refresh();
    this.#receivedBytes += bytes.length;
    if (this.#isReading) return this.#pushBody(bytes);
    this.#waiting ??= new ByteWriter();
    this.#waiting.bytes(bytes);
  }

  #pushWaiting(): void {
    const waiting = this.#waiting;
    this.#waiting = null;
    if (waiting !== null) this.#pushBody(waiting.finish());
  }

  #pushBody(bytes: Uint8Array): void {
    this.#isReading = false;
    const size = this.#isChunked ? bytes.length.toString(16) + CRLF : "";
    // Copy the bytes, or a paused request would retain the connection's whole read buffer.
    this.push(Buffer.concat([Buffer.from(size), bytes, Buffer.from(size.slice(-CRLF.length))]));
  }

  /** Sends the headers once they are complete, and returns what follows them. */
  #bodyIn(chunk: Buffer): Buffer {
    let body = chunk;
    if (this.#head !== null) {
      const text = this.#head + chunk.toString("latin1");
      const end = text.indexOf(CRLF + CRLF);
      body = chunk.subarray(end < 0 ? chunk.length : end + 2 * CRLF.length - this.#head.length);
      this.#head = end < 0 ? text : null;
      if (end >= 0) this.#sendHeaders(text.slice(0, end));
    }
    this.#unsentBytes -= body.length;
    return body;
  }

  #sendHeaders(head: string): void {
    const [statusLine = "", ...lines] = head.split(CRLF);
    const fields: [string, string][] = [[":status", statusLine.split(" ")[1] ?? ""]];
    for (const line of lines) {
      const colon = line.indexOf(":");
      const name = line.slice(0, colon).toLowerCase();
      const value = line.slice(colon + 1).trim();
      if (name === "content-length") this.#unsentBytes = Number(value);
      if (!CONNECTION_FIELDS.has(name)) fields.push([name, value]);
    }
    this.#stream.sendHeaders(encodeFields(fields));
  }

  #end(): void {
    this.#hasEnded = true;
    this.#stream.end();
  }
}
