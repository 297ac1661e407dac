/** Logs the reasons for failed attempts to join a cluster. */
import { printable } from "../../lib/text.ts";
import type { Log } from "../process/log.ts";

/** The time between two warnings. */
const WARNING_INTERVAL_MS = 10_000;
/** The maximum number of URLs in one message. */
const URLS_MAX = 8;
/** Limits the quoted response text, which may come from any server. */
const REASON_CHARS_MAX = 200;

export class JoinErrorLog {
  readonly #log: Pick<Log, "info" | "warn" | "debug">;
  /** The latest failure reason for each URL. */
  readonly #reasons = new Map<string, string>();
  #warnedAt = performance.now();

  constructor(log: Pick<Log, "info" | "warn" | "debug">) {
    this.#log = log;
  }

  /** Records a failed attempt. The first failure for each URL is logged immediately. */
  add(url: string, why: string): void {
    const isFirst = !this.#reasons.has(url);
    this.#reasons.set(url, printable(why, REASON_CHARS_MAX));
    this.#log[isFirst ? "info" : "debug"](
      `cannot join through ${url}: ${this.#reasons.get(url)}; trying again`,
    );
    const now = performance.now();
    if (now - this.#warnedAt < WARNING_INTERVAL_MS) return;
    this.#warnedAt = now;
    this.#log.warn(`no member has accepted this node: ${this.#summary()}; trying again`);
  }

  #summary(): string {
    const lines = [...this.#reasons].map(([url, why]) => `${url}: ${why}`);
    const more = lines.length - URLS_MAX;
    return [...lines.slice(0, URLS_MAX), ...(more > 0 ? [`and ${more} more`] : [])].join("; ");
  }
}
