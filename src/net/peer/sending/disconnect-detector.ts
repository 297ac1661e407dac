/**
 * Decides whether a peer is disconnected: it has closed or reset a stream that was in use, and a
 * new handshake has failed or is overdue. The address of a dead container gives no response at all.
 *
 * A timeout of the stream never counts, because a slow or frozen peer causes that too.
 */
import { setImmediate as socketsHaveBeenRead } from "node:timers/promises";

/** A handshake needs up to four round trips: one for TCP, two for TLS, and one for the upgrade. */
const HANDSHAKE_ROUND_TRIPS = 5;
/** It also needs CPU time on both nodes, which the round trip of a ping does not show. */
const HANDSHAKE_WORK_MS = 50;

export class DisconnectDetector {
  readonly #onDisconnected: () => void;
  #isDisconnected = false;
  #verdict: Promise<void> | null = null;

  /** `onDisconnected` is called once for each closed stream. */
  constructor(onDisconnected: () => void) {
    this.#onDisconnected = onDisconnected;
  }

  /** Stays true until the peer responds to a handshake. */
  get isDisconnected(): boolean {
    return this.#isDisconnected;
  }

  /** Resolves when the handshake in progress has ended or is overdue. Null if there is none. */
  get verdict(): Promise<void> | null {
    return this.#verdict;
  }

  /** Watches a handshake that replaces a stream which the peer has closed. */
  async watch(hasResponded: Promise<boolean>, roundTripMs: number): Promise<void> {
    if (!this.#isDisconnected) {
      this.#verdict = this.#decide(hasResponded, roundTripMs);
      await this.#verdict;
      this.#verdict = null;
    }
    if (await hasResponded) this.#isDisconnected = false;
  }

  async #decide(hasResponded: Promise<boolean>, roundTripMs: number): Promise<void> {
    const overdue = Promise.withResolvers<boolean>();
    const timer = setTimeout(
      () => overdue.resolve(socketsHaveBeenRead(false)),
      HANDSHAKE_WORK_MS + HANDSHAKE_ROUND_TRIPS * roundTripMs,
    );
    this.#isDisconnected = !(await Promise.race([hasResponded, overdue.promise]));
    clearTimeout(timer);
    if (this.#isDisconnected) this.#onDisconnected();
  }
}
