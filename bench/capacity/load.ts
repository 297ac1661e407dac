/** Writes objects in transactions, which cost the machine much less than single puts. */
import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { request } from "undici";

export const OBJECT_BYTES = 4096;
export const VALUE = randomBytes(OBJECT_BYTES / 2).toString("hex");

const FILL_BATCH = 64;
const FILL_CLIENTS = 3;
/** Together 1,000 overwrites a second, as in a busy Kubernetes cluster. */
const OVERWRITE_BATCH = 10;
const OVERWRITE_PAUSE_MS = 10;

export function objectKey(object: number): string {
  return `/registry/pods/pod-${String(object).padStart(9, "0")}`;
}

/** Sends transactions, and measures them. Any error response ends the benchmark. */
class Writer {
  readonly #url: string;
  readonly #startedAt = performance.now();
  #objects = 0;
  #longestMs = 0;

  constructor(url: string) {
    this.#url = `${url}/v1/txn`;
  }

  async put(first: number, end: number): Promise<void> {
    const puts = Array.from({ length: end - first }, (_, at) => {
      return `{"put":{"key":"${objectKey(first + at)}","value":"${VALUE}"}}`;
    });
    const start = performance.now();
    const { statusCode, body } = await request(this.#url, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: `{"success":[${puts.join(",")}]}`,
    });
    const text = await body.text();
    if (statusCode !== 200) throw new Error(`a write has failed: ${text}`);
    this.#objects += end - first;
    this.#longestMs = Math.max(this.#longestMs, performance.now() - start);
  }

  get summary(): string {
    const rate = Math.round((1000 * this.#objects) / (performance.now() - this.#startedAt));
    return `${rate} objects a second, and the slowest write took ${Math.round(this.#longestMs)} ms`;
  }
}

/** Writes the objects in `[first, end)` as fast as possible. Returns a summary. */
export async function fill(url: string, first: number, end: number): Promise<string> {
  const writer = new Writer(url);
  let next = first;
  const client = async () => {
    while (next < end) {
      const from = next;
      next = Math.min(end, from + FILL_BATCH);
      await writer.put(from, next);
    }
  };
  await Promise.all(Array.from({ length: FILL_CLIENTS }, client));
  return writer.summary;
}

/** Overwrites random objects until the returned function is called, which gives a summary. */
export function overwrite(url: string, objects: number): () => Promise<string> {
  const writer = new Writer(url);
  let isStopped = false;
  const run = async () => {
    while (!isStopped) {
      const first = Math.floor(Math.random() * (objects - OVERWRITE_BATCH));
      await Promise.all([writer.put(first, first + OVERWRITE_BATCH), sleep(OVERWRITE_PAUSE_MS)]);
    }
  };
  const ended = run();
  // The error is rethrown when the caller stops the load, so that the caller can stop the nodes.
  ended.catch(() => {});
  return async () => {
    isStopped = true;
    await ended;
    return writer.summary;
  };
}
