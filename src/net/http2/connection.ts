/**
 * The server's side of an HTTP/2 connection (RFC 9113), without push and priorities. It is a pure
 * state machine: bytes go in by `receive`, bytes come out by `takeOutput`, and time is an argument
 * of `tick`. A client selects HTTP/2 by ALPN or by prior knowledge, but not by `Upgrade: h2c`.
 */
import { FloodGuard, SETTINGS_COST } from "./flood-guard.ts";
import { checkSize, type Frame, FrameReader } from "./frame-reader.ts";
import { FrameWriter } from "./frame-writer.ts";
import { checkPriority, HeaderBlocks } from "./header-blocks.ts";
import {
  ConnectionError,
  checkProtocol,
  ErrorCode,
  Flag,
  FRAME_BYTES_MAX,
  FrameType,
  Setting,
  TABLE_BYTES,
  UINT31_MAX,
  uint32At,
} from "./protocol.ts";
import { ReceiveWindows, WindowBudget } from "./receive-windows.ts";
import { WRITE_BYTES_MAX } from "./sender.ts";
import type { OnSent, Stream } from "./stream.ts";
import { Streams } from "./streams.ts";

export interface Http2Limits {
  readonly streamsMax: number;
  /** The decoded header fields of a request, with 32 bytes for each field. */
  readonly headerBytesMax: number;
  /** The timeout for the preface and first SETTINGS, and for completing a header block. */
  readonly headersTimeoutMs: number;
  /** How long a response may wait for a window, or a write for the socket, without progress. */
  readonly stallTimeoutMs: number;
  /** How long a connection without streams may be silent. */
  readonly idleTimeoutMs: number;
}

export interface ConnectionHost {
  /** Shared by a server's connections. If omitted, streams keep the default window. */
  readonly windowBudget?: WindowBudget;
  /** A request has begun. Set the handler of its stream before returning. */
  onStream(stream: Stream): void;
  /** Requests a call of `takeOutput`. `lazily` allows a delay of a few milliseconds. */
  onOutput(when: "now" | "lazily"): void;
}

/**
 * The limit on unwritten output. Only control frames can accumulate, and this fits 20,000 resets.
 */
const UNWRITTEN_BYTES_MAX = 2 * WRITE_BYTES_MAX;
/**
 * A longer gap between ticks means that this process paused, so it does not count against the
 * client.
 */
const TICK_MS_MAX = 2_000;
/** After the first GOAWAY, in-flight requests are accepted for at most this long. */
const GRACE_MS = 1_000;
const SETTING_BYTES = 6;
const FRAME_SIZE_SETTING_MAX = 2 ** 24 - 1;
const SHUTDOWN_PING = Uint8Array.of(0x67, 0x6f, 0x20, 0x61, 0x77, 0x61, 0x79, 0x21);

export class Connection {
  private readonly host: ConnectionHost;
  private readonly limits: Http2Limits;
  private readonly reader = new FrameReader();
  private readonly writer = new FrameWriter();
  private readonly guard = new FloodGuard();
  private readonly blocks: HeaderBlocks;
  private readonly windows: ReceiveWindows;
  private readonly streams: Streams;
  /**
   * `announced`: the first GOAWAY is sent. `draining`: the final GOAWAY with the last stream id is
   * sent.
   */
  private state: "open" | "announced" | "draining" | "closed" = "open";
  private hasSettings = false;
  /** The size of the PING acknowledgements in the output. */
  private lazyBytes = 0;
  private isWriting = false;
  private onWritten: OnSent[] | null = null;
  private tickedAt: number;
  /** How long each of these conditions has lasted. */
  private readonly elapsedMs = { silent: 0, inHeaders: 0, writing: 0, announced: 0 };

  constructor(host: ConnectionHost, limits: Http2Limits, now: number) {
    const { writer, guard } = this;
    this.host = host;
    this.limits = limits;
    this.tickedAt = now;
    this.blocks = new HeaderBlocks(limits.headerBytesMax);
    this.windows = new ReceiveWindows(writer, host.windowBudget ?? new WindowBudget(0));
    this.streams = new Streams({
      writer,
      guard,
      windows: this.windows,
      streamsMax: limits.streamsMax,
      onStream: (stream) => host.onStream(stream),
      onOutput: () => host.onOutput("now"),
    });
    this.windows.start([
      [Setting.maxConcurrentStreams, limits.streamsMax],
      [Setting.maxHeaderListSize, limits.headerBytesMax],
    ]);
  }

  /** Whether `takeOutput` would return something once the current write has ended. */
  get hasOutput(): boolean {
    return this.writer.bytes > 0 || this.streams.sender.canSend;
  }

  /** No stream is left and none can begin. Write the remaining output, and close the socket. */
  get isFinished(): boolean {
    return this.state === "closed" || (this.state === "draining" && this.streams.open.size === 0);
  }

  /**
   * Processes bytes from the socket. Handlers get views of `input`, so it must not change
   * afterwards.
   */
  receive(input: Uint8Array): void {
    if (this.state === "closed") return;
    this.elapsedMs.silent = 0;
    try {
      this.reader.read(input, this.onFrame);
      if (this.isWriting && this.writer.bytes > UNWRITTEN_BYTES_MAX) {
        throw new ConnectionError(ErrorCode.enhanceYourCalm, "the client does not read");
      }
    } catch (error) {
      if (!(error instanceof ConnectionError)) throw error;
      return this.fail(error.code, error.message);
    }
    const isUrgent = this.writer.bytes > this.lazyBytes || this.streams.sender.canSend;
    if (isUrgent || this.isFinished) this.host.onOutput("now");
    else if (this.lazyBytes > 0) this.host.onOutput("lazily");
  }

  /**
   * Returns the bytes for one write. If there are any, call `written` when the socket has accepted
   * them. Until then, they must not change, and this method returns nothing.
   */
  takeOutput(): Uint8Array[] {
    if (this.isWriting) return [];
    this.streams.sender.fill();
    this.isWriting = this.writer.bytes > 0;
    this.lazyBytes = 0;
    this.elapsedMs.writing = 0;
    this.onWritten = this.streams.sender.takeCallbacks();
    return this.writer.take();
  }

  written(): void {
    const { onWritten } = this;
    this.isWriting = false;
    this.onWritten = null;
    this.writer.reuse();
    if (onWritten !== null) for (const run of onWritten) run(true);
  }

  /** Checks the timeouts. Call it about once a second. */
  tick(now: number): void {
    const { elapsedMs, limits, streams } = this;
    const ms = Math.min(now - this.tickedAt, TICK_MS_MAX);
    this.tickedAt = now;
    if (this.state === "closed") return;
    this.guard.onTime(ms);
    if (elapsedMs.silent > 0 && !this.isWriting) this.writer.shrink();
    elapsedMs.silent += ms;
    if (this.blocks.isOpen || !this.hasSettings) elapsedMs.inHeaders += ms;
    if (this.isWriting) elapsedMs.writing += ms;
    if (this.state === "announced" && (elapsedMs.announced += ms) >= GRACE_MS) this.drain();
    if (elapsedMs.silent > limits.idleTimeoutMs && streams.open.size === 0) this.shutDown();
    if (elapsedMs.inHeaders > limits.headersTimeoutMs) {
      return this.fail(ErrorCode.protocol, "headers did not arrive in time");
    }
    if (elapsedMs.writing > limits.stallTimeoutMs) {
      return this.fail(ErrorCode.internal, "the client does not read");
    }
    if (this.windows.onTime(ms)) this.host.onOutput("now");
    streams.onTime(ms, limits.stallTimeoutMs);
  }

  /**
   * Asks the client to start no more streams, and lets running streams finish. In-flight requests
   * are still served: a PING round trip shows when all have arrived (section 6.8).
   */
  shutDown(): void {
    if (this.state !== "open") return;
    this.state = "announced";
    this.writer.goAway(UINT31_MAX, ErrorCode.none, "");
    this.writer.ping(SHUTDOWN_PING, 0);
    this.host.onOutput("now");
  }

  /** Call this when the socket has closed. Closes all streams, and runs the pending callbacks. */
  destroy(): void {
    this.state = "closed";
    this.streams.closeAll();
    this.windows.release();
    this.written();
    for (const run of this.streams.sender.takeCallbacks() ?? []) run(false);
    this.writer.take();
  }

  private drain(): void {
    this.state = "draining";
    this.streams.idMax = this.streams.lastId;
    this.writer.goAway(this.streams.lastId, ErrorCode.none, "");
    this.host.onOutput("now");
  }

  private fail(code: ErrorCode, reason: string): void {
    this.state = "closed";
    this.streams.closeAll();
    this.writer.goAway(Math.min(this.streams.lastId, this.streams.idMax), code, reason);
    this.host.onOutput("now");
  }

  private readonly onFrame = (frame: Frame): void => {
    // A handler may have destroyed the connection.
    if (this.state === "closed") return;
    checkProtocol(this.hasSettings || frame.type === FrameType.settings, "expected SETTINGS");
    if (this.blocks.isOpen) return this.onHeaders(frame);
    switch (frame.type) {
      case FrameType.data:
        return this.onData(frame);
      case FrameType.headers:
      case FrameType.continuation:
        return this.onHeaders(frame);
      case FrameType.windowUpdate:
        return this.streams.onWindowUpdate(frame);
      case FrameType.rstStream:
        return this.streams.onRstStream(frame);
      case FrameType.ping:
        return this.onPing(frame);
      case FrameType.settings:
        return this.onSettings(frame);
      default:
        return this.onUnused(frame);
    }
  };

  private onData(frame: Frame): void {
    this.windows.onData(frame.payload.length);
    this.streams.onData(frame);
  }

  private onHeaders(frame: Frame): void {
    if (frame.type === FrameType.continuation) this.guard.spend();
    const block = this.blocks.add(frame);
    if (block === null) return;
    this.elapsedMs.inHeaders = 0;
    this.streams.onHeaders(block);
  }

  /** The acknowledgement is lazy, so that it usually shares a write with the next response. */
  private onPing(frame: Frame): void {
    const { streamId, flags, payload } = frame;
    checkProtocol(streamId === 0, "PING on a stream");
    checkSize(frame, SHUTDOWN_PING.length);
    this.guard.spend();
    if ((flags & Flag.ack) === 0) {
      const before = this.writer.bytes;
      this.writer.ping(payload, Flag.ack);
      this.lazyBytes += this.writer.bytes - before;
    } else if (this.state === "announced") this.drain();
  }

  private onSettings(frame: Frame): void {
    const { streamId, flags, payload } = frame;
    const isAck = (flags & Flag.ack) !== 0;
    checkProtocol(streamId === 0 && (this.hasSettings || !isAck), "unexpected SETTINGS");
    checkSize(frame, isAck ? 0 : payload.length - (payload.length % SETTING_BYTES));
    if (isAck && this.windows.onSettingsAck()) return;
    this.guard.spend(SETTINGS_COST);
    if (isAck) return;
    let window: number | null = null;
    for (let at = 0; at < payload.length; at += SETTING_BYTES) {
      const id = uint32At(payload, at) >>> 16;
      const value = uint32At(payload, at + 2);
      // The last value counts, unless an earlier one is invalid.
      if (id === Setting.initialWindowSize && (window ?? 0) <= UINT31_MAX) window = value;
      if (id === Setting.headerTableSize && value < TABLE_BYTES) this.writer.shrinkTable();
      checkProtocol(id !== Setting.enablePush || value <= 1, "invalid SETTINGS_ENABLE_PUSH");
      const isFrameSize = value >= FRAME_BYTES_MAX && value <= FRAME_SIZE_SETTING_MAX;
      checkProtocol(id !== Setting.maxFrameSize || isFrameSize, "invalid SETTINGS_MAX_FRAME_SIZE");
    }
    if (window !== null) this.streams.sender.setInitialWindow(window, this.streams.open.values());
    if (!this.hasSettings) this.elapsedMs.inHeaders = 0;
    this.hasSettings = true;
    this.writer.settings([]);
  }

  /** A client that sends GOAWAY closes the connection itself, and unknown types must be ignored. */
  private onUnused(frame: Frame): void {
    const { type, streamId, payload } = frame;
    checkProtocol(type !== FrameType.pushPromise, "clients cannot push");
    checkProtocol(
      type !== FrameType.goAway || (streamId === 0 && payload.length >= 8),
      "invalid GOAWAY",
    );
    if (type === FrameType.priority) checkPriority(frame);
    this.guard.spend();
  }
}
