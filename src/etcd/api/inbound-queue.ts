/**
 * The requests of one call, from their arrival until its handler has them. The queue delivers them
 * in order, accounts for their memory, and applies back pressure to the transport.
 */
import type { CompressedMessage, RpcTransport } from "../../net/grpc/rpc.ts";
import { Code, RpcError } from "../../net/grpc/status.ts";
import { must } from "../../lib/assert.ts";
import { INLINE_WORK_BYTES, workingMemoryBytes } from "../../net/request/limits.ts";
import type { RequestScope } from "../../net/request/scope.ts";
import { etcdError } from "./errors.ts";

/** How many requests of one stream are handled concurrently. */
const IN_FLIGHT_MAX = 1_000;
/** The memory overhead of a queued request. */
const MESSAGE_BYTES = 128;

/** The call that a queue belongs to. */
export interface QueueOwner {
  readonly scope: RequestScope;
  readonly isOver: boolean;
  /** Restarts the call's timeout. */
  renewDeadline(): void;
  /** Waits until the rate limit allows the next request. Returns null if it does so now. */
  waitForTurn(next: Uint8Array | CompressedMessage): Promise<void> | null;
  /** Decodes and admits a request. Throws if it is invalid or refused. */
  decode(bytes: Uint8Array): unknown;
  fail(error: unknown): void;
}

/** What the client has sent: no request yet, at least one, or the end of its stream. */
type InputState = "empty" | "open" | "ended";

/**
 * The state of a large request that the transport has announced.
 *
 * - `none`: no large request is announced, or it has arrived and has its memory.
 * - `reserving`: the request is incomplete and waits for memory. The transport is paused.
 * - `receiving`: the request is incomplete, and the reservation covers it.
 * - `arrivedEarly`: the request was complete before the pause took effect, and waits for memory.
 */
type LargeRequestState = "none" | "reserving" | "receiving" | "arrivedEarly";

/**
 * Delivery is `blocked` while the first request waits for earlier requests, the rate limit, memory
 * or a slice.
 */
type DeliveryState = "noHandler" | "ready" | "blocked";

export class InboundQueue {
  readonly #owner: QueueOwner;
  readonly #transport: Pick<RpcTransport, "pause" | "resume">;
  readonly #isStream: boolean;
  readonly #queue: (Uint8Array | CompressedMessage)[] = [];
  /** The results of a stream's requests that are being handled. */
  #inFlight: Promise<unknown>[] | null = null;
  #onMessage: ((message: never) => unknown) | null = null;
  #onEnd: (() => unknown) | null = null;
  #input: InputState = "empty";
  #largeRequest: LargeRequestState = "none";
  #delivery: DeliveryState = "noHandler";
  #isPaused = false;
  /** Whether the first request has already asked the rate limit for its turn. */
  #hasAskedForTurn = false;
  /** The size of the queued requests that no reservation covers. */
  #queuedBytes = 0;
  #transportBytes = 0;
  #credentialBytes = 0;

  /** `isStream`: the client may send more than one request. */
  constructor(
    owner: QueueOwner,
    transport: Pick<RpcTransport, "pause" | "resume">,
    isStream: boolean,
  ) {
    this.#owner = owner;
    this.#transport = transport;
    this.#isStream = isStream;
  }

  /** Counts large credentials as input until the call ends. Throws if there is no room. */
  bufferCredentials(bytes: number): void {
    this.#credentialBytes = bytes;
    if (!this.#owner.scope.buffer(bytes)) throw etcdError("tooManyRequests");
  }

  /** Reserves memory for a large request, and pauses the transport until it is granted. */
  expect(length: number): void {
    if (this.#owner.isOver) return;
    const { scope } = this.#owner;
    this.#owner.renewDeadline();
    const reserved = scope.reserve(workingMemoryBytes(length));
    scope.onInput(0);
    this.#largeRequest = reserved === null && !this.#awaitsMemory ? "receiving" : "reserving";
    if (reserved === null) return;
    scope.run(async () => {
      this.#updateBackPressure();
      await reserved;
      this.#largeRequest = this.#isIncomplete ? "receiving" : "none";
      this.#updateBackPressure();
    });
  }

  setTransportBytes(bytes: number): void {
    const before = this.#transportBytes;
    this.#transportBytes = bytes;
    this.#updateBuffered();
    if (bytes > before) this.#owner.scope.onInput(bytes - before);
  }

  push(bytes: Uint8Array | CompressedMessage): void {
    const owner = this.#owner;
    if (owner.isOver) return;
    if (this.#input !== "empty" && !this.#isStream) {
      return owner.fail(new RpcError(Code.internal, "grpc: more than one request for this method"));
    }
    const { scope } = owner;
    if (this.#input === "empty") this.#input = "open";
    this.#largeRequest = this.#awaitsMemory ? "arrivedEarly" : "none";
    this.#queue.push(bytes);
    const isCovered = this.#queue.length === 1 && bytes.length <= scope.reservedBytes;
    if (!isCovered) this.#queuedBytes += bytes.length + MESSAGE_BYTES;
    if (this.#isStream) {
      scope.onInput(null);
      scope.run(() => this.#drain());
    }
    this.#updateBuffered();
  }

  end(): void {
    const { scope } = this.#owner;
    const isValid = this.#input !== "empty" || this.#isStream;
    this.#input = "ended";
    scope.onInput(null);
    if (isValid) scope.run(() => this.#drain());
    else this.#owner.fail(new RpcError(Code.internal, "grpc: no request"));
  }

  /** Starts the delivery. Call it once. */
  setHandler(onMessage: (message: never) => unknown, onEnd?: () => unknown): void {
    this.#onMessage = onMessage;
    this.#onEnd = onEnd ?? null;
    this.#delivery = "ready";
    this.#drain();
  }

  /** Releases the call's reservation, unless the next request already depends on it. */
  releaseReservation(): void {
    if (!this.#isIncomplete) this.#owner.scope.release();
  }

  get #awaitsMemory(): boolean {
    return this.#largeRequest === "reserving" || this.#largeRequest === "arrivedEarly";
  }

  get #isIncomplete(): boolean {
    return this.#largeRequest === "reserving" || this.#largeRequest === "receiving";
  }

  #updateBuffered(): void {
    const bytes = this.#queuedBytes + this.#transportBytes + this.#credentialBytes;
    if (this.#owner.isOver || this.#owner.scope.buffer(bytes)) return;
    this.#queue.length = 0;
    this.#owner.fail(etcdError("tooManyRequests"));
  }

  #updateBackPressure(): void {
    const isPaused = this.#awaitsMemory || (this.#isStream && this.#queue.length > 0);
    if (isPaused === this.#isPaused || this.#owner.isOver) return;
    this.#isPaused = isPaused;
    if (isPaused) this.#transport.pause();
    else this.#transport.resume();
  }

  /** A single request is delivered only after the input ends, because a second one is an error. */
  #drain(): void {
    const owner = this.#owner;
    if (this.#isStream || this.#input === "ended") {
      while (this.#queue.length > 0 && this.#delivery === "ready" && !owner.isOver) this.#step();
      if (this.#input === "ended" && this.#queue.length === 0 && this.#onEnd !== null) {
        owner.scope.run(this.#onEnd);
        this.#onEnd = null;
      }
    }
    this.#updateBackPressure();
  }

  /** Delivers the first request, or blocks the queue until it can be delivered. */
  #step(): void {
    const { scope } = this.#owner;
    const next = must(this.#queue[0], "the request queue is empty");
    const { length } = next;
    const inFlight = this.#inFlight;
    if (inFlight !== null && inFlight.length >= IN_FLIGHT_MAX) {
      return this.#blockUntil(() => Promise.allSettled(inFlight.splice(0)));
    }
    if (this.#isStream && scope.response.isFull) {
      return this.#blockUntil(() => scope.response.drained());
    }
    if (!this.#hasAskedForTurn) {
      this.#hasAskedForTurn = true;
      const turn = this.#owner.waitForTurn(next);
      if (turn !== null) return this.#blockUntil(() => turn);
    }
    const isInline =
      length <= INLINE_WORK_BYTES && (!this.#isStream || scope.layer.scheduler.hasTime());
    if (isInline && next instanceof Uint8Array) return this.#deliver(next);
    this.#blockUntil(async () => {
      this.#owner.renewDeadline();
      if (!(next instanceof Uint8Array)) return next.decompress(scope, (all) => this.#deliver(all));
      await scope.reserve(workingMemoryBytes(length));
      await scope.nextSlice("a large request");
      scope.requireMemoryToParse(length);
      this.#deliver(next);
    });
  }

  #blockUntil(wait: () => Promise<unknown>): void {
    this.#delivery = "blocked";
    this.#owner.scope.run(async () => {
      await wait();
      this.#delivery = "ready";
      this.#drain();
    });
  }

  /** Removes the first request from the queue. `bytes` is that request, decompressed. */
  #deliver(bytes: Uint8Array): void {
    const queued = this.#queue.shift();
    this.#hasAskedForTurn = false;
    if (queued === undefined || this.#owner.isOver) return;
    const message = this.#owner.decode(bytes);
    this.#owner.scope.run(() => this.#handle(message));
    if (!this.#isStream) return;
    const left = this.#queuedBytes - queued.length - MESSAGE_BYTES;
    this.#queuedBytes = this.#queue.length === 0 ? 0 : Math.max(0, left);
    if (bytes.length > INLINE_WORK_BYTES || bytes !== queued) this.releaseReservation();
    this.#updateBuffered();
  }

  #handle(message: unknown): unknown {
    const result = this.#owner.isOver ? null : this.#onMessage?.(message as never);
    if (!this.#isStream || !(result instanceof Promise)) return result;
    const inFlight = (this.#inFlight ??= []);
    inFlight.push(result);
    return result.then(() => inFlight[0] === result && void inFlight.shift());
  }
}
