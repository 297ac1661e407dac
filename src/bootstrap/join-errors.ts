/** Logs why no member lets this node join. */
import { printable } from "../lib/text.ts";
import type { Log } from "../process/log.ts";

/** The time between two warnings. */
const PAUSE_MS = 10_000;
/** How many URLs a line names. */
const URLS_MAX = 8;
/** Limits the text of an answer, which may come from any server. */
const WHY_CHARACTERS_MAX = 200;

export class JoinTroubles {
  readonly #log: Pick<Log, "info" | "warn" | "debug">;
  /** The last reason of each URL. */
  readonly #whys = new Map<string, string>();
  #toldAt = performance.now();

  constructor(log: Pick<Log, "info" | "warn" | "debug">) {
    this.#log = log;
  }

  /** The server at this URL has not let this node join. The first reason is logged at once. */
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
