/** A progress line that is redrawn in place at a terminal. */
import { Buffer } from "node:buffer";
import type { Output } from "./output.ts";

const REDRAW_INTERVAL_MS = 100;
const CLEAR_LINE = "\r\u001b[K";

export class Progress {
  readonly #output: Output;
  #shownAt = Number.NEGATIVE_INFINITY;

  constructor(output: Output) {
    this.#output = output;
  }

  /** Redraws the line. Calls are throttled. */
  show(text: string): void {
    const now = performance.now();
    if (!this.#isShown || now - this.#shownAt < REDRAW_INTERVAL_MS) return;
    this.#shownAt = now;
    this.#write(`${CLEAR_LINE}${text}`);
  }

  /** Removes the line. */
  end(): void {
    if (this.#isShown) this.#write(CLEAR_LINE);
  }

  /** Progress is hidden in the JSON and raw formats, even at a terminal. */
  get #isShown(): boolean {
    return this.#output.isTerminal && this.#output.format === "table";
  }

  #write(text: string): void {
    this.#output.raw(Buffer.from(text));
  }
}
