/**
 * Decides whether a node's writes are *late*, which can make the leader hand over. A client chooses
 * its own timeout, so a write that times out soon proves nothing. It counts only if such writes add
 * up to a large part of the load.
 */
import type { Timeouts } from "../../lib/timeouts.ts";

/** Writes that give up soon count if they have this share of the size of those that are sent. */
const UNSENT_SHARE = 1 / 4;

export class LateWrites {
  readonly #timeouts: Pick<Timeouts, "peerMs" | "requestMs">;
  readonly #unsentBytesMax: number;
  readonly #onLate: () => void;
  #unsentBytes = 0;
  #lateAt = Number.NEGATIVE_INFINITY;

  /** `onLate` is called repeatedly while writes are late. */
  constructor(
    timeouts: Pick<Timeouts, "peerMs" | "requestMs">,
    unsentBytesMax: number,
    onLate: () => void,
  ) {
    this.#timeouts = timeouts;
    this.#unsentBytesMax = unsentBytesMax;
    this.#onLate = onLate;
  }

  onSent(bytes: number): void {
    this.#unsentBytes = Math.max(0, this.#unsentBytes - UNSENT_SHARE * bytes);
  }

  /** A write has left the queue without being sent. */
  onUnsent(bytes: number, now: number): void {
    this.#unsentBytes = Math.min(this.#unsentBytes + bytes, 2 * this.#unsentBytesMax);
    if (this.#unsentBytes >= this.#unsentBytesMax) this.#report(now);
  }

  /** A write has failed before it has crossed the network. */
  onFailed(addedAt: number, now: number): void {
    if (now - addedAt >= this.#timeouts.requestMs / 2) this.#report(now);
  }

  /** A write is still waiting or in transit, and others wait behind it. */
  onBlocking(since: number, now: number): void {
    if (now - since >= this.#timeouts.requestMs) this.#report(now);
  }

  #report(now: number): void {
    if (now - this.#lateAt < this.#timeouts.peerMs / 2) return;
    this.#lateAt = now;
    this.#onLate();
  }
}
