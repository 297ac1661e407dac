/** One call of the etcd API, on any transport: admits it, decodes requests, and sends responses. */
import type { DescMessage } from "@bufbuild/protobuf";
import { compressed, compressedBody } from "../grpc/compressor.ts";
import type {
  CompressedMessage,
  RpcCall,
  RpcCaller,
  RpcMethod,
  RpcTransport,
} from "../grpc/rpc.ts";
import { Code, RpcError } from "../grpc/status.ts";
import { must } from "../lib/assert.ts";
import type { Millis } from "../lib/clock.ts";
import { type Call } from "../request/call.ts";
import { SMALL_BYTES, UNCOUNTED_BYTES, workBytes } from "../request/limits.ts";
import { ServiceError } from "../request/errors.ts";
import type { LargeBody } from "../request/response-stream.ts";
import {
  type RequestHandler,
  type RequestLayer,
  type RequestScope,
  runRequest,
} from "../request/scope.ts";
import { type AuthRequest, credentialsIn } from "../service/auth/credentials.ts";
import type { CallAccess } from "./access.ts";
import type { Encoding } from "./encoding.ts";
import { asRpcError, failure } from "./errors.ts";
import type { Exchange, Served } from "./exchange.ts";
import { fieldsMaxFor } from "./field-count.ts";
import { type MessageFormat, protobufFormat } from "./message-format.ts";
import { encoded } from "./messages.ts";

export interface CallDeps {
  readonly requests: RequestLayer;
  readonly access: CallAccess;
  /** A high value raises the number of fields that a request may have. */
  readonly maxTxnOps?: number;
}

/** A method on one transport. */
export interface CallTarget extends CallDeps {
  readonly served: Served;
  readonly format: MessageFormat;
}

/** How long a call without a timeout may wait for memory, and read. */
const PATIENCE_MS = 60_000;
/** A call that ends at its deadline gives its handler this much longer to fail first. */
const DEADLINE_SLACK_MS = 5;
const DEADLINE_EXCEEDED = "context deadline exceeded";
/** The requests of one stream that are handled at once. */
const PENDING_MAX = 1_000;
/** The memory of a waiting request besides its bytes. */
const MESSAGE_BYTES = 128;
/** The memory of a call that stays open for long, besides its request. */
const OPEN_CALL_BYTES = 2 * 1024;

/** The methods for a transport of protobuf messages, by their gRPC paths. */
export function rpcMethodsOf(
  methods: ReadonlyMap<string, Served>,
  { requests, access, maxTxnOps }: CallDeps,
): ReadonlyMap<string, RpcMethod> {
  const format = protobufFormat(fieldsMaxFor(maxTxnOps));
  const all = [...methods].map(([path, served]): [string, RpcMethod] => {
    const { method, stats, unary } = served;
    const target = { requests, access, served, format };
    const open: RpcMethod["open"] = (caller, transport) =>
      new EtcdCall(target, caller, transport).start();
    const hasRequestStream = method.methodKind === "bidi_streaming";
    const names = { service: method.parent.typeName, name: method.name };
    return [path, { ...names, hasRequestStream, hasResponseStream: unary === null, stats, open }];
  });
  return new Map(all);
}

export class EtcdCall implements RpcCall, RequestHandler, Exchange<DescMessage> {
  /** Whether a handler has been given a request. */
  isServing = false;
  readonly #target: CallTarget;
  readonly #caller: RpcCaller;
  readonly #sender: AuthRequest;
  readonly #transport: RpcTransport;
  readonly #isBidi: boolean;
  #scope: RequestScope | null = null;
  /** Null: the call is not admitted yet. */
  #onMessage: ((message: never) => unknown) | null = null;
  #onEnd: (() => unknown) | null = null;
  /** Requests that wait to be handled, and the size of those that no reservation covers. */
  readonly #inbox: (Uint8Array | CompressedMessage)[] = [];
  #inboxBytes = 0;
  #transportBytes = 0;
  /** Of the credentials, if they are large. They are all that is kept of the headers. */
  #headerBytes = 0;
  /** The results of a stream's requests that are being handled. */
  readonly #pending: Promise<unknown>[] = [];
  #hasRequest = false;
  #hasAllRequests = false;
  /** The next request waits for its turn. */
  #isWaiting = false;
  #isExpecting = false;
  /** The reservation covers a large request that is still arriving. */
  #isReceiving = false;
  #isPaused = false;
  /** A large message is partly written, so the call cannot end with a status. */
  #isInMessage = false;
  #hasEnded = false;
  #endsAtDeadline = false;
  /** The length of the finished waits for other clients, and the start of the current one. */
  #waitedMs = 0;
  #waitingSince: number | null = null;

  constructor(target: CallTarget, caller: RpcCaller, transport: RpcTransport) {
    const { client, token, authorization, certificate } = caller;
    const credentials = token === undefined ? credentialsIn(authorization, certificate) : { token };
    this.#target = target;
    this.#caller = caller;
    this.#sender = { credentials, client };
    this.#transport = transport;
    this.#isBidi = target.served.method.methodKind === "bidi_streaming";
  }

  start(): this {
    this.#scope = runRequest(this.#target.requests, this);
    return this;
  }

  get scope(): RequestScope {
    return must(this.#scope, "a call is started before it is used");
  }

  get name(): string {
    return this.#target.served.path;
  }

  get client(): string {
    return this.#caller.client;
  }

  get isExempt(): boolean {
    return this.#target.access.isProbe(this.#target.served.method);
  }

  get needsLeader(): boolean {
    return this.#caller.needsLeader;
  }

  get isOver(): boolean {
    return this.#hasEnded || this.#scope?.isClosed === true;
  }

  get call(): Call {
    const { access, served } = this.#target;
    const { client, timeoutMs } = this.#caller;
    const slackMs = this.#endsAtDeadline ? DEADLINE_SLACK_MS : 0;
    const waitMs = access.waitMs(served.method, (timeoutMs ?? PATIENCE_MS) + slackMs);
    const deadline = (this.#beginWait() + waitMs) as Millis;
    const author = access.authorOf(served.method, this.#sender);
    const { scope } = this;
    return {
      deadline,
      client,
      author,
      idempotencyKey: null,
      mayForward: true,
      scope,
    };
  }

  get waitedMs(): number {
    const since = this.#waitingSince;
    return this.#waitedMs + (since === null ? 0 : performance.now() - since);
  }

  async untimed(wait: Promise<void>): Promise<void> {
    this.#waitingSince = performance.now();
    try {
      await wait;
    } finally {
      this.#waitedMs = this.waitedMs;
      this.#waitingSince = null;
    }
  }

  /** Fails the call when the client's timeout has passed. A short gRPC call needs no such timer. */
  endAtDeadline(): void {
    const { timeoutMs } = this.#caller;
    if (timeoutMs === null || this.#endsAtDeadline) return;
    this.#endsAtDeadline = true;
    const expire = () => this.scope.fail(new RpcError(Code.deadlineExceeded, DEADLINE_EXCEEDED));
    this.onClose(this.#target.requests.scheduler.clock.after(timeoutMs, expire));
  }

  admit(scope: RequestScope): Promise<void> | null {
    this.#scope = scope;
    scope.timeoutMs = this.#caller.timeoutMs ?? PATIENCE_MS;
    const { token = "", authorization = "" } = this.#caller;
    if (token.length + authorization.length > UNCOUNTED_BYTES) {
      this.#headerBytes = token.length + 2 * authorization.length;
      if (!scope.buffer(this.#headerBytes)) throw failure("tooManyRequests");
    }
    if (this.#caller.needsLeader) this.#target.access.requireLeader();
    return this.#target.access.admit(this.#target.served.method, this.#sender);
  }

  serve(): void {
    const { unary, stream, method } = this.#target.served;
    if (this.#target.access.mayLast(method)) this.#supervise();
    if (this.#isBidi) this.#keep(0);
    if (unary === null) stream?.(this);
    else
      this.receive((request) => unary(request, this).then((response) => this.#respond(response)));
  }

  isExpected(error: unknown): boolean {
    return error instanceof RpcError;
  }

  fail(error: unknown): void {
    const known = asRpcError(error);
    if (known === null) this.scope.fail(error);
    else if (this.#isInMessage) this.abort();
    else this.end(known);
  }

  expect(length: number): void {
    if (this.isOver) return;
    const { scope } = this;
    this.#beginWait();
    const reserved = scope.reserve(workBytes(length));
    scope.received(0);
    this.#isReceiving = true;
    if (reserved === null) return;
    this.#isExpecting = true;
    scope.run(async () => {
      this.#pace();
      await reserved;
      this.#isExpecting = false;
      this.#pace();
    });
  }

  buffered(bytes: number): void {
    const before = this.#transportBytes;
    this.#transportBytes = bytes;
    this.#count();
    if (bytes > before) this.scope.received(bytes - before);
  }

  received(bytes: number): void {
    this.scope.received(bytes);
  }

  message(bytes: Uint8Array | CompressedMessage): void {
    if (this.isOver) return;
    if (this.#hasRequest && !this.#isBidi) {
      return this.fail(new RpcError(Code.internal, "grpc: more than one request for this method"));
    }
    this.#hasRequest = true;
    this.#isReceiving = false;
    this.#inbox.push(bytes);
    const isCovered = this.#inbox.length === 1 && bytes.length <= this.scope.reservedBytes;
    if (!isCovered) this.#inboxBytes += bytes.length + MESSAGE_BYTES;
    if (this.#isBidi) {
      this.scope.received(null);
      this.scope.run(() => this.#read());
    }
    this.#count();
  }

  endOfRequests(): void {
    this.#hasAllRequests = true;
    this.scope.received(null);
    if (this.#hasRequest || this.#isBidi) this.scope.run(() => this.#read());
    else this.fail(new RpcError(Code.internal, "grpc: no request"));
  }

  sent(count: number): void {
    this.scope.run(() => this.scope.response.sent(count));
  }

  close(): void {
    this.scope.close();
  }

  onClose(run: () => void): void {
    this.scope.onClose(run);
  }

  receive(onMessage: (message: never) => unknown, onEnd?: () => unknown): void {
    this.#onMessage = onMessage;
    this.#onEnd = onEnd ?? null;
    this.#read();
  }

  send(...parts: readonly Uint8Array[]): boolean {
    if (this.isOver) return true;
    const { response, layer } = this.scope;
    // One event can go to thousands of watchers, so a busy node leaves it uncompressed.
    const mayCompress = this.#transport.acceptsGzip === true && layer.scheduler.hasTime();
    const small = mayCompress ? compressed(parts) : null;
    const length = small?.length ?? parts.reduce((sum, part) => sum + part.length, 0);
    this.#transport.beginMessage(length, small !== null);
    for (const part of small === null ? parts : [small]) response.write(part);
    return !response.isFull;
  }

  async sendInSlices(encoding: Encoding): Promise<void> {
    const body = await this.#finish(encoding);
    if (!(body instanceof Uint8Array)) return this.#sendLarge(body);
    if (!this.send(body)) await this.scope.response.drained();
  }

  write(bytes: Uint8Array): void {
    this.#transport.write(bytes);
  }

  end(error: RpcError | null): void {
    if (this.isOver) return;
    this.#hasEnded = true;
    this.#transport.end(error);
  }

  abort(): void {
    if (this.scope.isClosed) return;
    this.#hasEnded = true;
    this.#transport.abort();
  }

  /** Ends a long call at its deadline, or when it needs a leader and this node has lost it. */
  #supervise(): void {
    const { access } = this.#target;
    this.endAtDeadline();
    if (!this.#caller.needsLeader) return;
    // The leader may have been lost while the call was admitted.
    access.requireLeader();
    this.onClose(access.whenCutOff(() => this.scope.fail(failure("noLeader"))));
  }

  /** Gives the call its whole time again. Returns the present time. */
  #beginWait(): number {
    const now = this.#target.requests.scheduler.clock.now();
    this.scope.deadline = (now + this.scope.timeoutMs) as Millis;
    return now;
  }

  #count(): void {
    const bytes = this.#inboxBytes + this.#transportBytes + this.#headerBytes;
    if (this.isOver || this.scope.buffer(bytes)) return;
    this.#inbox.length = 0;
    this.fail(failure("tooManyRequests"));
  }

  /** A call that stays open for long must not hold memory that others wait for. */
  #keep(bytes: number): void {
    if (this.scope.keep(OPEN_CALL_BYTES + 2 * bytes) === null) throw failure("tooManyRequests");
    if (!this.#isReceiving) this.scope.settle();
  }

  /** Handles the waiting requests. The only request of a call waits until no other can follow. */
  #read(): void {
    if (this.#onMessage !== null && (this.#isBidi || this.#hasAllRequests)) {
      while (this.#inbox.length > 0 && !this.#isWaiting && !this.isOver) this.#readNext();
      if (this.#hasAllRequests && this.#inbox.length === 0 && this.#onEnd !== null) {
        this.scope.run(this.#onEnd);
        this.#onEnd = null;
      }
    }
    this.#pace();
  }

  #readNext(): void {
    const { scope } = this;
    const next = must(this.#inbox[0], "a request waits");
    const { length } = next;
    if (this.#isBidi && this.#pending.length >= PENDING_MAX) {
      return this.#after(() => Promise.allSettled(this.#pending.splice(0)));
    }
    if (this.#isBidi && scope.response.isFull) return this.#after(() => scope.response.drained());
    const isInline = length <= SMALL_BYTES && (!this.#isBidi || scope.layer.scheduler.hasTime());
    if (isInline && next instanceof Uint8Array) return this.#deliver(next);
    this.#after(async () => {
      this.#beginWait();
      if (!(next instanceof Uint8Array)) return next.decompress(scope, (all) => this.#deliver(all));
      await scope.reserve(workBytes(length));
      await scope.nextSlice("a large request");
      this.#deliver(next);
    });
  }

  #after(wait: () => Promise<unknown>): void {
    this.#isWaiting = true;
    this.scope.run(async () => {
      await wait();
      this.#isWaiting = false;
      this.#read();
    });
  }

  /** Takes the first waiting request, which has these bytes once it is decompressed. */
  #deliver(bytes: Uint8Array): void {
    const queued = this.#inbox.shift();
    if (queued === undefined || this.isOver) return;
    const { access, served, format, requests } = this.#target;
    const { method } = served;
    requests.scheduler.onWork(served.path);
    const message = format.decode(method.input, bytes);
    access.take(method, this.#sender, bytes.length);
    if (!this.#isBidi && access.mayLast(method)) this.#keep(bytes.length);
    this.isServing = true;
    this.scope.run(() => this.#handle(message));
    if (!this.#isBidi) return;
    const left = this.#inboxBytes - queued.length - MESSAGE_BYTES;
    this.#inboxBytes = this.#inbox.length === 0 ? 0 : Math.max(0, left);
    const hasReserved = bytes.length > SMALL_BYTES || bytes !== queued;
    if (hasReserved && !this.#isReceiving) this.scope.settle();
    this.#count();
  }

  #handle(message: unknown): unknown {
    const result = this.isOver ? null : this.#onMessage?.(message as never);
    if (!this.#isBidi || !(result instanceof Promise)) return result;
    this.#pending.push(result);
    return result.then(() => this.#pending[0] === result && void this.#pending.shift());
  }

  #pace(): void {
    const isPaused = this.#isExpecting || (this.#isBidi && this.#inbox.length > 0);
    if (isPaused === this.#isPaused || this.isOver) return;
    this.#isPaused = isPaused;
    if (isPaused) this.#transport.pause();
    else this.#transport.resume();
  }

  #respond(response: object): Promise<void> | undefined {
    if (this.isOver) return undefined;
    const { output } = this.#target.served.method;
    if (!(Symbol.iterator in response))
      return this.#respondWith(encoded(output, response as never));
    const encoding = response as Encoding;
    const first = encoding.next();
    if (first.done === true) return this.#respondWith(first.value);
    return this.#finish(encoding).then((body) => this.#respondWith(body));
  }

  /** A write is applied by now, so without memory the error must not say that it was refused. */
  #respondWith(body: Uint8Array | LargeBody): Promise<void> | undefined {
    if (this.isOver) return undefined;
    if (body instanceof Uint8Array) {
      if (!this.scope.bufferResponse(body.length)) throw failure("timeout");
      this.#hasEnded = true;
      const small = this.#transport.acceptsGzip === true ? compressed([body]) : null;
      this.#transport.respond(small ?? body, small !== null);
      return undefined;
    }
    const { format, served } = this.#target;
    return this.#sendLarge(format.convert(served.method.output, body)).then(
      () => this.end(null),
      (error: unknown) => {
        throw error instanceof ServiceError ? failure("timeout") : error;
      },
    );
  }

  async #finish(encoding: Encoding): Promise<Uint8Array | LargeBody> {
    for (;;) {
      await this.scope.nextSlice("a large response");
      const next = encoding.next();
      if (next.done === true) return next.value;
    }
  }

  async #sendLarge(body: LargeBody): Promise<void> {
    const { acceptsGzip = false } = this.#transport;
    await this.scope.response.send(acceptsGzip ? compressedBody(body) : body, (length) => {
      this.#isInMessage = !this.isOver;
      if (this.#isInMessage) this.#transport.beginMessage(length, acceptsGzip);
      return this.#isInMessage;
    });
    this.#isInMessage = false;
  }
}
