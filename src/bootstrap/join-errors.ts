/** Logs the reasons for failed attempts to join a cluster. */
import { printable } from "../lib/text.ts";
import type { Log } from "../process/log.ts";

/** The time between two warnings. */
const PAUSE_MS = 10_000;
/** The maximum number of URLs in one message. */
const URLS_MAX = 8;
/** Limits the quoted response text, which may come from any server. */
const WHY_CHARACTERS_MAX = 200;

export class JoinTroubles {
  readonly #log: Pick<Log, "info" | "warn" | "debug">;
  /** The latest failure reason for each URL. */
  readonly #whys = new Map<string, string>();
  #toldAt = performance.now();

  constructor(log: Pick<Log, "info" | "warn" | "debug">) {
    this.#log = log;
  }

  /** Records a failed attempt. The first failure for each URL is logged immediately. */
  add(url: string, why: string): void {
    const isFirst = !this.#whys.has(url);
    this.#whys.set(url, printable(why, WHY_CHARACTERS_MAX));
    this.#log[isFirst ? "info" : "debug"](
      `cannot join through ${url}: ${this.#whys.get(url)}; trying again`,
    );
    const now = performance.now();
    if (now - this.#toldAt < PAUSE_MS) return;
    this.#toldAt = now;
    this.#log.warn(`no member has accepted this node: ${this.#all()}; trying again`);
  }

  #all(): string {
    const said = [...this.#whys].map(([url, why]) => `${url}: ${why}`);
    const more = said.length - URLS_MAX;
    return [...said.slice(0, URLS_MAX), ...(more > 0 ? [`and ${more} more`] : [])].join("; ");
  }
}
