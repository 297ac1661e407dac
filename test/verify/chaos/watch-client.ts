/** An SSE watch client that resumes on another node whenever its connection breaks. */
import { setTimeout as sleep } from "node:timers/promises";
import { request } from "undici";
import { type Message, SseReader, type EventKeyValue } from "../../core/watch/validate.ts";
import type { ClientContext } from "./http-client.ts";
import { type Connection, positionAfter } from "./watch-checks.ts";

/** The prefix to watch, and whether events include previous values. */
export interface WatchSpec {
  readonly prefix: string;
  readonly withPrevious: boolean;
  /**
   * Whether the watcher sometimes discards its position, and restarts from a listing or from the
   * start of the run.
   */
  readonly isForgetful: boolean;
}

/** All keys of a prefix at one revision. */
interface Listing {
  readonly revision: number;
  readonly items: readonly EventKeyValue[];
}

/** A connection that is still open. */
interface OpenConnection extends Connection {
  completeTo: number | null;
}

/** How long a client stays on a healthy node before it switches. */
const STAY_MS = [3_000, 12_000] as const;
/** The idle timeout, which detects a paused node. */
const SILENCE_MS = 4_000;
const RETRY_MS = [50, 300] as const;
const HEADERS_MS = 2_000;
const PAGE_KEYS = 1_000;
/** A forgetful watcher discards its position on its second connection, and every fourth after. */
const FORGETS_EVERY = 4;
/** The time to catch up, once the faults have ended. */
const CATCH_UP_MS = 20_000;

/** One watcher that lasts for a whole run. */
export class WatchClient {
  readonly connections: Connection[] = [];
  /** How often the watcher resumed, started from a listing, or found its position compacted. */
  resumes = 0;
  listings = 0;
  tooLate = 0;
  readonly problems: string[] = [];
  readonly #context: ClientContext;
  readonly #spec: WatchSpec;
  readonly #running: Promise<void>;
  /** The final revision to reach; null until `finish` is called. */
  #target: number | null = null;
  #leave = new AbortController();
  #isOver = false;

  /** Watches from the revision `since` on. */
  constructor(context: ClientContext, spec: WatchSpec, since: number) {
    this.#context = context;
    this.#spec = spec;
    this.#running = this.#run(since).catch((error: unknown) => {
      this.problems.push(`a watcher of "${spec.prefix}" ended with ${String(error)}`);
    });
  }

  /** The number of messages received. */
  get events(): number {
    return this.connections.reduce((sum, { messages }) => sum + messages.length, 0);
  }

  /** Resolves once the watcher has caught up to `revision`, the final one. */
  async finish(revision: number): Promise<void> {
    this.#target = revision;
    this.#leave.abort();
    const timer = setTimeout(() => {
      this.problems.push(`a watcher of "${this.#spec.prefix}" did not catch up`);
      this.#isOver = true;
      this.#leave.abort();
    }, CATCH_UP_MS);
    await this.#running;
    clearTimeout(timer);
  }

  async #run(begin: number): Promise<void> {
    const { random, urls } = this.#context;
    let since: number | null = begin;
    let isFirst = true;
    let url = random.pick(urls);
    for (let turn = 0; !this.#isOver; turn++) {
      const forgets = this.#spec.isForgetful && turn % FORGETS_EVERY === 1;
      // Alternate instead of choosing at random, so that a short run covers both restarts. In a
      // long run, the start of the history is compacted, which covers that case too.
      const listsNext = turn % (2 * FORGETS_EVERY) === 1;
      if (forgets && this.#target === null) since = listsNext ? null : begin;
      this.#leave = new AbortController();
      const opened = await this.#open(url, { since, isFirst });
      if (opened === "compacted") {
        this.tooLate += 1;
        since = null;
      } else if (opened !== null) {
        isFirst = false;
        since = positionAfter(opened);
        if (opened.completeTo !== null) return;
      }
      const others = urls.filter((other) => other !== url);
      url = random.pick(others.length === 0 ? urls : others);
      await sleep(random.between(...RETRY_MS));
    }
  }

  /** Watches until the connection ends or is closed. Returns null if it could not be opened. */
  async #open(
    url: string,
    { since: known, isFirst }: { readonly since: number | null; readonly isFirst: boolean },
  ): Promise<Connection | "compacted" | null> {
    const listing = known === null ? await this.#list(url) : null;
    const since = known ?? listing?.revision;
    if (since === undefined) return null;
    const { prefix, withPrevious } = this.#spec;
    const query = new URLSearchParams({ prefix });
    if (withPrevious) query.set("prev", "true");
    // The `since` parameter and the Last-Event-ID header are equivalent, so both are tested.
    const isResumed = known !== null && !isFirst;
    if (!isResumed) query.set("since", String(since));
    const headers = isResumed ? { "last-event-id": String(since) } : {};
    const leave = this.#leave;
    const timers = new Timers(leave);
    const reader = new SseReader();
    const connection: OpenConnection = {
      prefix,
      since,
      listed: listing?.items ?? null,
      withPrevious,
      messages: reader.messages,
      completeTo: null,
    };
    try {
      timers.expect(HEADERS_MS);
      const response = await request(`${url}/v1/watch?${query.toString()}`, {
        dispatcher: this.#context.agent,
        headers,
        signal: leave.signal,
      });
      if (response.statusCode === 410) {
        await response.body.text();
        return "compacted";
      }
      const { statusCode } = response;
      if (statusCode !== 200) return refused(statusCode, await response.body.text());
      if (listing !== null) this.listings += 1;
      else if (isResumed) this.resumes += 1;
      this.connections.push(connection);
      timers.stayFor(this.#context.random.between(...STAY_MS));
      await this.#read(response.body, { connection, reader, timers });
    } catch (error) {
      if (!isConnectionError(error)) throw error;
    } finally {
      timers.clear();
    }
    return endedBy(reader.messages) ?? (this.connections.at(-1) === connection ? connection : null);
  }

  /** Returns null if the node is unavailable, or the revision was compacted between pages. */
  async #list(url: string): Promise<Listing | null> {
    const query = new URLSearchParams({ prefix: this.#spec.prefix, limit: String(PAGE_KEYS) });
    const items: EventKeyValue[] = [];
    try {
      for (;;) {
        const response = await request(`${url}/v1/kv?${query.toString()}`, {
          dispatcher: this.#context.agent,
          signal: AbortSignal.timeout(HEADERS_MS),
        });
        const { statusCode, body } = response;
        if (statusCode !== 200) {
          const text = await body.text();
          return statusCode === 410 ? null : refused(statusCode, text);
        }
        const page = (await body.json()) as Listing & { readonly cursor: string | null };
        items.push(...page.items);
        if (page.cursor === null) return { revision: page.revision, items };
        query.set("cursor", page.cursor);
      }
    } catch (error) {
      if (!isConnectionError(error)) throw error;
      return null;
    }
  }

  async #read(
    body: AsyncIterable<Uint8Array>,
    {
      connection,
      reader,
      timers,
    }: { connection: OpenConnection; reader: SseReader; timers: Timers },
  ): Promise<void> {
    const decoder = new TextDecoder();
    for await (const chunk of body) {
      timers.expect(SILENCE_MS);
      reader.feed(decoder.decode(chunk, { stream: true }));
      const target = this.#target;
      if (target === null || positionAfter(connection) < target) continue;
      connection.completeTo = target;
      return;
    }
  }
}

/** Closes a connection when it is idle for too long, or when it is time to switch nodes. */
class Timers {
  readonly #leave: AbortController;
  #silence: NodeJS.Timeout | null = null;
  #stay: NodeJS.Timeout | null = null;

  constructor(leave: AbortController) {
    this.#leave = leave;
  }

  expect(ms: number): void {
    if (this.#silence !== null) clearTimeout(this.#silence);
    this.#silence = setTimeout(() => this.#leave.abort(), ms);
  }

  stayFor(ms: number): void {
    this.#stay = setTimeout(() => this.#leave.abort(), ms);
  }

  clear(): void {
    for (const timer of [this.#silence, this.#stay]) if (timer !== null) clearTimeout(timer);
  }
}

/** Returns "compacted" if a compaction ended the stream, or null if the watch can resume. */
function endedBy(messages: readonly Message[]): "compacted" | null {
  const last = messages.at(-1);
  return last?.event === "error" && last.data["code"] === "REVISION_COMPACTED" ? "compacted" : null;
}

/** Returns null if the node is temporarily unavailable, and throws for any other status. */
function refused(status: number, text: string): null {
  if (status === 503 || status === 504 || status === 429) return null;
  throw new Error(`a watch failed with status ${status} ${text}`);
}

/** Whether the error is a refused, broken or aborted connection. Any other error is a bug. */
function isConnectionError(error: unknown): boolean {
  const { code, name } = error as { code?: unknown; name?: string };
  if (name === "AbortError" || name === "TimeoutError" || name === "HTTPParserError") return true;
  return typeof code === "string" && /^(UND_ERR|ECONN|EPIPE)/.test(code);
}
