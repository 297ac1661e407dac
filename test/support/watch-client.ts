/** A watch client that resumes on another node when its stream breaks. */
import { setTimeout as sleep } from "node:timers/promises";
import { request } from "undici";
import { type Message, lastEventId, SseReader } from "../core/watch/validate.ts";

interface Node {
  readonly url: string;
}

/** The delay before reconnecting, which avoids a busy loop on a dead node. */
const PAUSE_MS = 20;

/** Collects the messages of one watch across reconnections. Tries the nodes in order. */
export class WatchClient {
  /** The number of streams opened. */
  streams = 0;
  /** The error codes of rejected watch requests. */
  readonly refusals: string[] = [];
  readonly #nodes: readonly Node[];
  readonly #path: string;
  readonly #before: Message[] = [];
  readonly #abort = new AbortController();
  readonly #running: Promise<void>;
  #reader = new SseReader();

  /** `path` is the watch route, including its query string. */
  constructor(nodes: readonly Node[], path: string) {
    this.#nodes = nodes;
    this.#path = path;
    this.#running = this.#run();
  }

  /** All messages, in order of arrival. */
  get messages(): readonly Message[] {
    return [...this.#before, ...this.#reader.messages];
  }

  /** The revision up to which all events have been received. */
  get revision(): number {
    return lastEventId(this.messages) ?? 0;
  }

  async close(): Promise<void> {
    this.#abort.abort();
    await this.#running;
  }

  async #run(): Promise<void> {
    for (let at = 0; !this.#abort.signal.aborted; at++) {
      const node = this.#nodes[at % this.#nodes.length];
      if (node === undefined) throw new Error("no nodes");
      await this.#stream(node).catch(ignoreConnectionError);
      this.#dropPartialTransaction();
      await sleep(PAUSE_MS);
    }
  }

  async #stream(node: Node): Promise<void> {
    const last = lastEventId(this.#before);
    const { statusCode, body } = await request(`${node.url}${this.#path}`, {
      headers: last === null ? {} : { "last-event-id": String(last) },
      signal: this.#abort.signal,
      bodyTimeout: 0,
    });
    if (statusCode !== 200) {
      this.refusals.push(String((JSON.parse(await body.text()) as { code: unknown }).code));
      return;
    }
    this.streams += 1;
    const decoder = new TextDecoder();
    for await (const chunk of body) {
      this.#reader.feed(decoder.decode(chunk as Uint8Array, { stream: true }));
    }
  }

  /** Drops the messages after the last id. They are a partial transaction, and are resent. */
  #dropPartialTransaction(): void {
    const { messages } = this.#reader;
    const end = messages.findLastIndex(({ id }) => id !== null) + 1;
    this.#before.push(...messages.slice(0, end));
    this.#reader = new SseReader();
  }
}

/** Ignores connection errors, which are expected while a node is down. */
function ignoreConnectionError(error: unknown): void {
  const isOfConnection = error instanceof Error && "code" in error;
  if (!isOfConnection) throw error;
}
