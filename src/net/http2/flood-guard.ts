/**
 * Rate-limits frames that cause work but no response: PING, SETTINGS, PRIORITY, CONTINUATION, empty
 * and unknown frames, tiny window updates, and new streams that are reset before their response.
 * They share one token bucket, which time and responses refill. A busy client therefore never runs
 * out, although grpc-go sends a PING for each round trip with data.
 */
import { ConnectionError, ErrorCode } from "./protocol.ts";

/**
 * The token bucket's size. The peak number of open streams is added, as a client may cancel all at
 * once.
 */
const ALLOWANCE_MAX = 10_000;
const REFILL_PER_MS = 1;
/**
 * Tokens added per response frame, which a client may follow with a PING and two window updates.
 */
const REFILL_PER_PROGRESS = 4;
/** Smaller window updates force a response into tiny frames (CVE-2019-9511). */
const TINY_BYTES = 1_024;
/** SETTINGS costs more tokens, because it can change the window of every stream. */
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

  /** Called when a window that blocked a response has grown. Throws ConnectionError. */
  onWaitedForWindow(increment: number): void {
    if (increment < TINY_BYTES) this.spend();
  }

  /** Called for each new stream. A reset flood does not raise the peak, so it earns no tokens. */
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
