/** One call of the etcd API, on any transport: admits it, decodes requests, and sends responses. */
import type { DescMessage } from "@bufbuild/protobuf";
import { compressMessage, compressedBody } from "../../net/grpc/compressor.ts";
import type {
  CompressedMessage,
  RpcCall,
  RpcCaller,
  RpcMethod,
  RpcTransport,
} from "../../net/grpc/rpc.ts";
import { Code, RpcError } from "../../net/grpc/status.ts";
import { must } from "../../lib/assert.ts";
import type { Millis } from "../../lib/clock.ts";
import { type Call } from "../../net/request/call.ts";
import { UNRESERVED_BYTES_MAX } from "../../net/request/limits.ts";
import { ServiceError } from "../../net/request/errors.ts";
import type { LargeBody } from "../../net/request/response-stream.ts";
import {
  type RequestHandler,
  type RequestLayer,
  type RequestScope,
  runRequest,
} from "../../net/request/scope.ts";
import { type AuthRequest, parseCredentials } from "../../service/auth/credentials.ts";
import type { CallAccess } from "./access.ts";
import type { Encoding } from "./encoding.ts";
import { asRpcError, etcdError } from "./errors.ts";
import type { Exchange, BoundMethod } from "./exchange.ts";
import { maxFieldCount } from "./field-count.ts";
import { InboundQueue, type QueueOwner } from "./inbound-queue.ts";
import { type MessageFormat, protobufFormat } from "./message-format.ts";
import { encodeMessage } from "./messages.ts";

export interface CallDeps {
  readonly requests: RequestLayer;
  readonly access: CallAccess;
  /** A high value raises the number of fields that a request may have. */
  readonly maxTxnOps?: number;
}

/** A method on one transport. */
export interface CallTarget extends CallDeps {
  readonly served: BoundMethod;
  readonly format: MessageFormat;
}

/** How long a call without a deadline may wait for memory or spend on a read. */
const DEFAULT_TIMEOUT_MS = 60_000;
/**
 * Extra time after the client's deadline, so that the call fails with DEADLINE_EXCEEDED before its
 * handler times out.
 */
const DEADLINE_SLACK_MS = 5;
const DEADLINE_EXCEEDED = "context deadline exceeded";
/** The memory overhead of a long-lived call, excluding its request. */
const OPEN_CALL_BYTES = 2 * 1024;
/** Only a request up to this size can be exempt from the rate limit, as it is decoded to decide. */
const EXEMPT_BYTES_MAX = 256;

/** Adapts the methods to a protobuf transport, keyed by gRPC path. */
export function rpcMethodsOf(
  methods: ReadonlyMap<string, BoundMethod>,
  { requests, access, maxTxnOps }: CallDeps,
): ReadonlyMap<string, RpcMethod> {
  const format = protobufFormat(maxFieldCount(maxTxnOps));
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

/** In the state `midMessage`, a large message is partly written, so no status can follow. */
type OutputState = "open" | "midMessage" | "ended";

export class EtcdCall implements RpcCall, RequestHandler, QueueOwner, Exchange<DescMessage> {
  /** Whether a handler has been given a request. */
  isServing = false;
  readonly #target: CallTarget;
  readonly #caller: RpcCaller;
  readonly #authRequest: AuthRequest;
  readonly #transport: RpcTransport;
  readonly #isBidi: boolean;
  readonly #inbound: InboundQueue;
  #scope: RequestScope | null = null;
  #author: Call["author"] = null;
  #output: OutputState = "open";
  #endsAtDeadline = false;
  #isExemptRequest: ((message: never) => boolean) | null = null;
  /** The total time spent waiting for other clients, and the start of the current wait. */
  #waitedMs = 0;
  #waitingSince: number | null = null;

  constructor(target: CallTarget, caller: RpcCaller, transport: RpcTransport) {
    const { client, token, authorization, certificate } = caller;
    const credentials =
      token === undefined ? parseCredentials(authorization, certificate) : { token };
    this.#target = target;
    this.#caller = caller;
    this.#authRequest = { credentials, client };
    this.#transport = transport;
    this.#isBidi = target.served.method.methodKind === "bidi_streaming";
    this.#inbound = new InboundQueue(this, transport, this.#isBidi);
  }

  start(): this {
    this.#scope = runRequest(this.#target.requests, this);
    return this;
  }

  get scope(): RequestScope {
    return must(this.#scope, "the call has not started");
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
    return this.#output === "ended" || this.#scope?.isClosed === true;
  }

  get call(): Call {
    const { access, served } = this.#target;
    const { client, timeoutMs } = this.#caller;
    const slackMs = this.#endsAtDeadline ? DEADLINE_SLACK_MS : 0;
    const waitMs = access.waitMs(served.method, (timeoutMs ?? DEFAULT_TIMEOUT_MS) + slackMs);
    const deadline = (this.renewDeadline() + waitMs) as Millis;
    // Only a stream of requests is authenticated again. Any other call outlasts its token.
    if (this.#author === null || this.#isBidi)
      this.#author = access.authInfoFor(served.method, this.#authRequest);
    const { scope } = this;
    return {
      deadline,
      client,
      author: this.#author,
      idempotencyKey: null,
      mayForward: true,
      scope,
    };
  }

  get waitedMs(): number {
    const since = this.#waitingSince;
    return this.#waitedMs + (since === null ? 0 : performance.now() - since);
  }

  async waitUntimed(wait: Promise<void>): Promise<void> {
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
    scope.timeoutMs = this.#caller.timeoutMs ?? DEFAULT_TIMEOUT_MS;
    const { token = "", authorization = "" } = this.#caller;
    if (token.length + authorization.length > UNRESERVED_BYTES_MAX) {
      this.#inbound.bufferCredentials(token.length + 2 * authorization.length);
    }
    const { access, served } = this.#target;
    if (this.#caller.needsLeader) access.requireLeader();
    if (access.checksPassword(served.method, this.#authRequest)) this.endAtDeadline();
    return access.admit(served.method, this.#authRequest, scope);
  }

  serve(): void {
    const { unary, stream, method } = this.#target.served;
    if (this.#target.access.isLongLived(method)) this.#enforceDeadlineAndLeader();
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
    else if (this.#output === "midMessage") this.abort();
    else this.end(known);
  }

  expect(length: number): void {
    this.#inbound.expect(length);
  }

  buffered(bytes: number): void {
    this.#inbound.setTransportBytes(bytes);
  }

  received(bytes: number): void {
    this.scope.onInput(bytes);
  }

  message(bytes: Uint8Array | CompressedMessage): void {
    this.#inbound.push(bytes);
  }

  endOfRequests(): void {
    this.#inbound.end();
  }

  exemptFromRateLimit(isExempt: (message: never) => boolean): void {
    this.#isExemptRequest = isExempt;
  }

  waitForTurn(next: Uint8Array | CompressedMessage): Promise<void> | null {
    const { access, served } = this.#target;
    if (!access.hasRateLimit || this.#bypassesRateLimit(next)) return null;
    return access.waitForRateLimit(served.method, this.#authRequest, this.scope);
  }

  decode(bytes: Uint8Array): unknown {
    const { access, served, format, requests } = this.#target;
    const { method } = served;
    requests.scheduler.onWork(served.path);
    const message = format.decode(method.input, bytes);
    access.chargeRateLimit(method, this.#authRequest, bytes.length);
    if (!this.#isBidi && access.isLongLived(method)) this.#keep(bytes.length);
    this.isServing = true;
    return message;
  }

  /** Restarts the call's timeout, and returns the current time. */
  renewDeadline(): number {
    const now = this.#target.requests.scheduler.clock.now();
    this.scope.deadline = (now + this.scope.timeoutMs) as Millis;
    return now;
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
    this.#inbound.setHandler(onMessage, onEnd);
  }

  send(...parts: readonly Uint8Array[]): boolean {
    if (this.isOver) return true;
    const { response, layer } = this.scope;
    // One event can go to thousands of watchers, so a busy node leaves it uncompressed.
    const mayCompress = this.#transport.acceptsGzip === true && layer.scheduler.hasTime();
    const small = mayCompress ? compressMessage(parts) : null;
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
    this.#output = "ended";
    this.#transport.end(error);
  }

  abort(): void {
    if (this.scope.isClosed) return;
    this.#output = "ended";
    this.#transport.abort();
  }

  #bypassesRateLimit(next: Uint8Array | CompressedMessage): boolean {
    const isSmall = next instanceof Uint8Array && next.length <= EXEMPT_BYTES_MAX;
    if (this.#isExemptRequest === null || !isSmall) return false;
    const { format, served } = this.#target;
    return this.#isExemptRequest(format.decode(served.method.input, next) as never);
  }

  /** Ends a long-lived call at its deadline, or if it requires a leader and cannot follow one. */
  #enforceDeadlineAndLeader(): void {
    const { access } = this.#target;
    this.endAtDeadline();
    if (!this.#caller.needsLeader) return;
    // The leader may have been lost while the call was admitted.
    access.requireLeader();
    const fail = (): void => this.scope.fail(etcdError("noLeader"));
    this.onClose(access.onLeaderLoss(fail));
    this.onClose(access.requireProgress(this.#target.served.method, fail));
  }

  /**
   * Moves a long-lived call's memory to the `kept` pool, so that it does not block waiting
   * requests.
   */
  #keep(bytes: number): void {
    if (this.scope.keep(OPEN_CALL_BYTES + 2 * bytes) === null) throw etcdError("tooManyRequests");
    this.#inbound.releaseReservation();
  }

  #respond(response: object): Promise<void> | undefined {
    if (this.isOver) return undefined;
    const { output } = this.#target.served.method;
    if (!(Symbol.iterator in response))
      return this.#respondWith(encodeMessage(output, response as never));
    const encoding = response as Encoding;
    const first = encoding.next();
    if (first.done === true) return this.#respondWith(first.value);
    return this.#finish(encoding).then((body) => this.#respondWith(body));
  }

  /**
   * A write may already be applied here, so a lack of memory is reported as a timeout (outcome
   * unknown).
   */
  #respondWith(body: Uint8Array | LargeBody): Promise<void> | undefined {
    if (this.isOver) return undefined;
    if (body instanceof Uint8Array) {
      if (!this.scope.buffer(body.length, "response")) throw etcdError("timeout");
      this.#output = "ended";
      const small = this.#transport.acceptsGzip === true ? compressMessage([body]) : null;
      this.#transport.respond(small ?? body, small !== null);
      return undefined;
    }
    const { format, served } = this.#target;
    return this.#sendLarge(format.convert(served.method.output, body)).then(
      () => this.end(null),
      (error: unknown) => {
        throw error instanceof ServiceError ? etcdError("timeout") : error;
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
      if (this.isOver) return false;
      this.#output = "midMessage";
      this.#transport.beginMessage(length, acceptsGzip);
      return true;
    });
    if (this.#output === "midMessage") this.#output = "open";
  }
}
