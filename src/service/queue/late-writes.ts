/**
 * Decides whether a node's writes are *late*, which can make the leader hand over. They are late if
 * the oldest one has waited for half of the default request timeout.
 *
 * No write waits that long if all clients have short timeouts, however slow the link is. So writes
 * are also late if a large part of the load leaves the queue unsent.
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

  /** The oldest write that has not crossed the network entered the queue at `addedAt`. */
  onOldest(addedAt: number, now: number): void {
    if (now - addedAt >= this.#timeouts.requestMs / 2) this.#report(now);
  }

  #report(now: number): void {
    if (now - this.#lateAt < this.#timeouts.peerMs / 2) return;
    this.#lateAt = now;
    this.#onLate();
  }
}
