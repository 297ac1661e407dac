/**
 * Bounds the frames that cause work and lead to no response: PING, SETTINGS, PRIORITY,
 * CONTINUATION, empty and unknown frames, tiny window updates, and new streams that are reset
 * before their response. They spend one allowance, which time and responses refill. So a busy
 * client never runs out: grpc-go sends a PING for each round trip in which it receives data.
 */
import { ConnectionError, ErrorCode } from "./protocol.ts";

/** It grows by the most streams that were open at once, as a client may cancel them together. */
const ALLOWANCE_MAX = 10_000;
const REFILL_PER_MS = 1;
/** A client may react to a frame with a PING and two window updates. */
const REFILL_PER_PROGRESS = 4;
/** Smaller window updates make a response leave in tiny frames (CVE-2019-9511). */
const TINY_BYTES = 1_024;
/** A SETTINGS frame can change the window of every stream. */
export const SETTINGS_COST = 20;

export class FloodGuard {
  private allowance = ALLOWANCE_MAX;
  private peakStreams = 0;

  /** Throws ConnectionError if the allowance is used up. */
  spend(cost = 1): void {
    this.allowance -= cost;
    if (this.allowance >= 0) return;
    throw new ConnectionError(ErrorCode.enhanceYourCalm, "too many frames that carry no request");
  }

  /** A window that a response was waiting for has grown. Throws ConnectionError. */
  onWaitedForWindow(increment: number): void {
    if (increment < TINY_BYTES) this.spend();
  }

  /** A stream has begun. A flood of resets gains nothing here, as it does not raise the peak. */
  onOpened(openStreams: number): void {
    if (openStreams <= this.peakStreams) return;
    this.peakStreams += 1;
    this.allowance += 1;
  }

  onSentData(bytes: number): void {
    if (bytes >= TINY_BYTES) this.onProgress();
  }

  /** A header block or a whole message has been sent. */
  onProgress(): void {
    this.refill(REFILL_PER_PROGRESS);
  }

  onTime(elapsedMs: number): void {
    this.refill(elapsedMs * REFILL_PER_MS);
  }

  private refill(amount: number): void {
    this.allowance = Math.min(ALLOWANCE_MAX + this.peakStreams, this.allowance + amount);
  }
}
