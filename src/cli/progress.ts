/** A line at a terminal that shows how far a command is. */
import { Buffer } from "node:buffer";
import type { Output } from "./output.ts";

const PAUSE_MS = 100;
const CLEAR_LINE = "\r\u001b[K";

export class Progress {
  readonly #output: Output;
  #shownAt = Number.NEGATIVE_INFINITY;

  constructor(output: Output) {
    this.#output = output;
  }

  /** Replaces the line, unless it is very new. */
  show(text: string): void {
    const now = performance.now();
    if (!this.#isShown || now - this.#shownAt < PAUSE_MS) return;
    this.#shownAt = now;
    this.#write(`${CLEAR_LINE}${text}`);
  }

  /** Removes the line. */
  end(): void {
    if (this.#isShown) this.#write(CLEAR_LINE);
  }

  /** Formats for programs stay free of it, also at a terminal. */
  get #isShown(): boolean {
    return this.#output.isTerminal && this.#output.format === "table";
  }

  #write(text: string): void {
    this.#output.raw(Buffer.from(text));
  }
}
