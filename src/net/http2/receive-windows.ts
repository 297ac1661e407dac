/**
 * Flow control for requests. A stream has the default window of 64 KiB, and the application
 * enlarges it when it has memory. That costs a large request a second round trip.
 *
 * To avoid this, a connection may get a *wide* initial window, which lets its streams send before
 * the application has reserved memory. That data is the connection's *overdraft*. When the
 * overdraft grows, the initial window is narrowed again. The client sees the change before any
 * later update of the connection window, so the connection window bounds the overdraft.
 */
import type { FrameWriter } from "./frame-writer.ts";
import { Setting, WINDOW_BYTES } from "./protocol.ts";
import type { StreamState } from "./stream.ts";

const MIB = 1024 * 1024;
const CONNECTION_WINDOW_BYTES = 4 * MIB;
/** Enough for the largest request that etcd accepts by default. */
export const WIDE_WINDOW_BYTES = 2 * MIB + WINDOW_BYTES;
/** The initial window is narrowed at this overdraft. */
const NARROW_AT_BYTES = MIB;
/** The largest overdraft of a client that follows the protocol. */
const OVERDRAFT_BYTES = NARROW_AT_BYTES + CONNECTION_WINDOW_BYTES;
/**
 * After this long without a large request, a connection gives up its wide window if others need it.
 */
const IDLE_MS = 5_000;

/** Limits the connections with a wide window, so that all their overdrafts fit into `bytesMax`. */
export class WindowBudget {
  readonly max: number;
  free: number;

  constructor(bytesMax: number) {
    this.max = Math.floor(bytesMax / OVERDRAFT_BYTES);
    this.free = this.max;
  }
}

export class ReceiveWindows {
  private readonly writer: FrameWriter;
  private readonly budget: WindowBudget;
  /** `narrowing` lasts until the client acknowledges the setting and the overdraft is zero. */
  private state: "narrow" | "wide" | "narrowing" = "narrow";
  private overdraft = 0;
  /** The SETTINGS frames that the client has not acknowledged. */
  private pendingSettings = 0;
  /** The bytes received since the last update of the connection window. */
  private receivedBytes = 0;
  private idleMs = 0;
  /** Whether the window was fully narrowed, with no overdraft left, at the last tick. */
  private wasRepaid = false;

  constructor(writer: FrameWriter, budget: WindowBudget) {
    this.writer = writer;
    this.budget = budget;
  }

  /**
   * Sends the first SETTINGS. Half of the budget is reserved for connections that send large
   * requests.
   */
  start(settings: readonly (readonly [id: number, value: number])[]): void {
    if (this.budget.free > this.budget.max / 2) this.widen(settings);
    else this.send(settings);
    this.writer.windowUpdate(0, CONNECTION_WINDOW_BYTES - WINDOW_BYTES);
  }

  /** The connection window is always replenished, so that no stream can block another. */
  onData(bytes: number): void {
    this.receivedBytes += bytes;
    if (this.receivedBytes < CONNECTION_WINDOW_BYTES / 4) return;
    this.writer.windowUpdate(0, this.receivedBytes);
    this.receivedBytes = 0;
  }

  /**
   * Deducts received data from a stream's window. Returns false if the client exceeded the window.
   */
  consume(stream: StreamState, bytes: number): boolean {
    this.change(stream, -bytes);
    if (stream.receiveWindow >= 0) return true;
    if (this.state === "wide" && this.overdraft >= NARROW_AT_BYTES) this.narrow();
    if (this.state === "narrow") return false;
    const fitsWindow = stream.receiveWindow >= WINDOW_BYTES - WIDE_WINDOW_BYTES;
    return fitsWindow && this.overdraft <= OVERDRAFT_BYTES + WIDE_WINDOW_BYTES;
  }

  grant(stream: StreamState, bytes: number): void {
    this.change(stream, bytes);
    this.writer.windowUpdate(stream.id, bytes);
  }

  /** The application has accepted a request that does not fit into the default window. */
  onLargeRequest(): void {
    this.idleMs = 0;
    if (this.state === "narrow" && this.budget.free > 0) this.widen([]);
  }

  onClosed(stream: StreamState): void {
    if (stream.receiveWindow < 0) this.change(stream, -stream.receiveWindow);
  }

  /** Handles a SETTINGS acknowledgement. Returns false if none was expected. */
  onSettingsAck(): boolean {
    if (this.pendingSettings === 0) return false;
    this.pendingSettings -= 1;
    return true;
  }

  /** Advances the timers. Returns whether that produced new output. */
  onTime(elapsedMs: number): boolean {
    // Release one tick late: Go's client can still use the old window just after its
    // acknowledgement.
    const isRepaid = this.state === "narrowing" && this.pendingSettings + this.overdraft === 0;
    if (isRepaid && this.wasRepaid) this.release();
    this.wasRepaid = isRepaid;
    this.idleMs += elapsedMs;
    const mustYield = this.state === "wide" && this.idleMs > IDLE_MS && this.budget.free === 0;
    if (mustYield) this.narrow();
    return mustYield;
  }

  /** Returns the connection's share of the budget. */
  release(): void {
    if (this.state !== "narrow") this.budget.free += 1;
    this.state = "narrow";
  }

  private widen(others: readonly (readonly [id: number, value: number])[]): void {
    this.state = "wide";
    this.budget.free -= 1;
    this.send([...others, [Setting.initialWindowSize, WIDE_WINDOW_BYTES]]);
  }

  private narrow(): void {
    this.state = "narrowing";
    this.send([[Setting.initialWindowSize, WINDOW_BYTES]]);
  }

  private send(settings: readonly (readonly [id: number, value: number])[]): void {
    this.pendingSettings += 1;
    this.writer.settings(settings);
  }

  private change(stream: StreamState, bytes: number): void {
    const before = Math.max(0, -stream.receiveWindow);
    stream.receiveWindow += bytes;
    this.overdraft += Math.max(0, -stream.receiveWindow) - before;
  }
}
