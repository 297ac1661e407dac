/** Collects the items in etcd's data that exceed Quorate's limits, to report them in one error. */
import { printable } from "../../lib/text.ts";

/** The data is intact, but cannot be used. The message says why, and what to do. */
export class UnsupportedError extends Error {
  override readonly name = "UnsupportedError";
}

const NAMED_MAX = 10;
const NAME_CHARS_MAX = 80;

/** Quotes and truncates a key or a name for use in a message. */
export function quoteName(name: string): string {
  return `"${printable(name, NAME_CHARS_MAX)}${name.length > NAME_CHARS_MAX ? "..." : ""}"`;
}

export class LimitViolations {
  readonly #named = new Set<string>();
  #others = 0;

  add(what: string): void {
    if (this.#named.size < NAMED_MAX) this.#named.add(what);
    else if (!this.#named.has(what)) this.#others++;
  }

  /** Throws UnsupportedError if any item was added. */
  check(): void {
    if (this.#named.size === 0) return;
    const others = this.#others === 0 ? [] : [`and ${this.#others} more`];
    throw new UnsupportedError(
      `it has data that Quorate cannot hold: ${[...this.#named, ...others].join("; ")}. ` +
        "Change or delete that in etcd, write any key, compact to that revision, and try again",
    );
  }
}
