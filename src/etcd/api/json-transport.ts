/** The transport of one JSON gateway call over an HTTP response. */
import type { ServerResponse } from "node:http";
import type { DescMessage } from "@bufbuild/protobuf";
import type { Traffic } from "../../net/grpc/call.ts";
import type { RpcCaller, RpcTransport } from "../../net/grpc/rpc.ts";
import { Code, type RpcError } from "../../net/grpc/status.ts";
import {
  abortResponse,
  allowIdle,
  onAbandoned,
  onResponseClosed,
} from "../../net/listener/client.ts";
import { KEEP_ALIVE_HINT, TOKEN_CHALLENGE } from "../../net/listener/http-message.ts";
import {
  UNRESERVED_BYTES_MAX,
  WINDOW_BYTES,
  workingMemoryBytes,
} from "../../net/request/limits.ts";
import type { LargeBody } from "../../net/request/response-stream.ts";
import { type CallTarget, EtcdCall } from "./call.ts";
import type { BoundMethod } from "./exchange.ts";
import { RequestStream } from "./json-requests.ts";
import { JsonEncoder } from "./json-encoder.ts";

/** The HTTP status of each code. */
const STATUSES: Readonly<Record<Code, number>> = {
  [Code.ok]: 200,
  [Code.canceled]: 499,
  [Code.unknown]: 500,
  [Code.invalidArgument]: 400,
  [Code.deadlineExceeded]: 504,
  [Code.notFound]: 404,
  [Code.permissionDenied]: 403,
  [Code.resourceExhausted]: 429,
  [Code.failedPrecondition]: 400,
  [Code.outOfRange]: 400,
  [Code.unimplemented]: 501,
  [Code.internal]: 500,
  [Code.unavailable]: 503,
  [Code.dataLoss]: 500,
  [Code.unauthenticated]: 401,
};

/** Up to about this size, a response is encoded only once, and a line is sent as one chunk. */
const BUFFERED_BYTES_MAX = 4 * 1024 * 1024;

/** Converts a large response from protobuf. */
export function largeBodyToJson(schema: DescMessage, body: LargeBody): LargeBody {
  return {
    length: null,
    memoryBytes:
      body.memoryBytes +
      workingMemoryBytes(Math.min(body.length ?? 0, BUFFERED_BYTES_MAX)) +
      WINDOW_BYTES,
    *pieces() {
      const json = new JsonEncoder(schema, body.length ?? 0);
      for (const piece of body.pieces()) yield json.push(piece as Uint8Array);
    },
  };
}

export function errorBody(code: Code, message: string): string {
  return JSON.stringify({ code, message });
}

/** Sends a call's responses as JSON. Stream responses are converted here, in order. */
export class JsonTransport implements RpcTransport {
  readonly call: EtcdCall;
  /** Null: the method takes one request. */
  readonly requests: RequestStream | null;
  readonly #traffic: Traffic;
  readonly #startedAt = performance.now();
  readonly #response: ServerResponse;
  readonly #served: BoundMethod;
  /** The steps that are queued behind the large part currently being converted or sent. */
  readonly #steps: (() => void)[] = [];
  #isBusy = false;
  #json: JsonEncoder | null = null;
  #line = "";
  /** The status of the call, or null until the call has ended. */
  #code: Code | null = null;
  #isClosed = false;

  /** Starts the call. */
  constructor(
    response: ServerResponse,
    caller: RpcCaller,
    target: CallTarget & { readonly traffic: Traffic },
  ) {
    const { served, traffic } = target;
    this.call = new EtcdCall(target, caller, this);
    const isBidi = served.method.methodKind === "bidi_streaming";
    this.requests = isBidi ? new RequestStream(this.call, traffic) : null;
    this.#response = response;
    this.#served = served;
    this.#traffic = traffic;
    served.stats.started += 1;
    this.call.start();
    onResponseClosed(response, () => this.#onClose());
    // An abandoned `Lock` or `Campaign` must stop before it takes over the key of its retry.
    onAbandoned(response, () => this.#onClose());
    // Besides watches and locks, any call can wait for long until its password is checked.
    allowIdle(response, () => this.abort());
  }

  respond(message: Uint8Array): void {
    this.#code = Code.ok;
    this.#traffic.sent += message.length;
    this.#send(200, new JsonEncoder(this.#served.method.output, message.length).push(message));
  }

  beginMessage(length: number): void {
    this.#traffic.sent += length;
    if (this.#served.unary !== null) return this.#begin(200, length);
    this.#inOrder(() => {
      this.#json = new JsonEncoder(this.#served.method.output, length);
      this.#line = '{"result":';
      if (length === 0) this.#convert(new Uint8Array(0), () => {});
    });
  }

  write(bytes: Uint8Array): void {
    const { scope } = this.call;
    const sent = () => this.call.sent(bytes.length);
    if (this.#served.unary !== null) return void this.#response.write(bytes, sent);
    this.#inOrder(() => {
      if (bytes.length <= UNRESERVED_BYTES_MAX) return this.#convert(bytes, sent);
      this.#isBusy = true;
      scope.run(async () => {
        await scope.nextSlice("a large response");
        this.#convert(bytes, () => {
          sent();
          this.#isBusy = false;
          scope.run(() => this.#runSteps());
        });
      });
    });
  }

  end(error: RpcError | null): void {
    this.#code = error?.code ?? Code.ok;
    // After an internal error in the middle of a line, the client could not parse an error line.
    if (error?.code === Code.internal && this.#json?.isComplete === false) return this.abort();
    this.#inOrder(() => {
      if (error === null) return void this.#response.end();
      const { code, message } = error;
      const hasBegun = this.call.isServing || code === Code.unavailable;
      const isStream = this.#served.unary === null && hasBegun;
      if (!isStream) return this.#send(STATUSES[code], errorBody(code, message));
      this.#begin(STATUSES[code]);
      this.#response.end(`${JSON.stringify({ error: { code, message } })}\n`);
    });
  }

  abort(): void {
    this.#code ??= Code.unavailable;
    abortResponse(this.#response);
  }

  pause(): void {
    this.requests?.pause();
  }

  resume(): void {
    this.requests?.resume();
  }

  #onClose(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    const startedAt = this.#startedAt + this.call.waitedMs;
    this.#served.stats.end(this.#code ?? Code.canceled, startedAt, performance.now());
    this.call.close();
  }

  #inOrder(step: () => void): void {
    this.#steps.push(step);
    this.#runSteps();
  }

  #runSteps(): void {
    while (!this.#isBusy && this.#steps.length > 0) this.#steps.shift()?.();
  }

  /** Buffers whole lines, because some clients treat each HTTP chunk as one line. */
  #convert(bytes: Uint8Array, onSent: () => void): void {
    this.#line += this.#json?.push(bytes);
    const isComplete = this.#json?.isComplete === true;
    if (!isComplete && this.#line.length < BUFFERED_BYTES_MAX) return queueMicrotask(onSent);
    this.#begin(200);
    this.#corkSocket();
    this.#response.write(Buffer.from(isComplete ? `${this.#line}}\n` : this.#line), onSent);
    this.#line = "";
  }

  /**
   * Batches the writes of this tick in the socket. Otherwise Node.js 26 batches them in the
   * response, which merges them into one HTTP chunk.
   */
  #corkSocket(): void {
    const { socket } = this.#response;
    if (socket === null || socket.writableCorked > 0) return;
    socket.cork();
    process.nextTick(() => socket.uncork());
  }

  #send(status: number, body: string): void {
    this.#begin(status, Buffer.byteLength(body), "application/json; charset=utf-8");
    this.#response.end(body);
  }

  #begin(status: number, length?: number, type = "application/json"): void {
    if (this.#response.headersSent) return;
    if (status === 401) this.#response.setHeader("www-authenticate", TOKEN_CHALLENGE);
    const sized = length === undefined ? {} : { "content-length": length };
    const hint = this.#response.shouldKeepAlive ? { "keep-alive": KEEP_ALIVE_HINT } : {};
    this.#response.writeHead(status, { "content-type": type, ...sized, ...hint });
  }
}
