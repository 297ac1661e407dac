/** Writes the keys of an import file in batched transactions, and reports skipped entries. */
import { Buffer } from "node:buffer";
import { QuorateError } from "../../client/error.ts";
import { bufferOf } from "../../lib/buffer.nodejs.ts";
import type { DumpEntries, DumpEntry, DumpKey } from "./dump-entry.ts";
import { EXIT } from "../exit.ts";
import { Progress } from "../output/progress.ts";
import { TTL_MIN_MS } from "../../client/arguments.ts";
import type { Session } from "../session.ts";
import { pluralize } from "../output/units.ts";
import { acceptWithoutValues } from "../without-values.ts";

/** Below the server's limit, to keep the latency low for other writes. */
const KEYS_PER_TXN = 100;
const BYTES_PER_TXN = 1024 * 1024;
/** The maximum number of warnings printed per kind. Further skipped keys are only counted. */
const WARNINGS_MAX = 20;
/** HTTP statuses with which the cluster rejects the content of a transaction. */
const REJECTION_STATUSES = [400, 413, 414];

type ImportSession = Pick<Session, "caller" | "output" | "warn">;

/**
 * Resolves to the exit code. Rejects with CommandError or QuorateError if the rest of the file
 * cannot be imported.
 */
export async function importKeys(
  session: ImportSession,
  found: DumpEntries,
  signal: AbortSignal,
): Promise<number> {
  const work = new Import(session, signal);
  try {
    for await (const group of found) await work.add(group);
    await work.send();
  } catch (error) {
    if (work.imported === 0) throw error;
    work.end();
    session.warn(`the import is incomplete: it stopped after ${pluralize(work.imported, "key")}`);
    throw error;
  } finally {
    work.end();
  }
  const { imported, skipped, incomplete } = work;
  // A failed export leaves an empty file.
  if (imported + skipped === 0) session.warn("there are no keys to import");
  const others = skipped === 0 ? "" : `; ${skipped} skipped`;
  session.output.print(`${pluralize(imported, "key")} imported${others}`, {
    imported,
    left_out: skipped,
  });
  return skipped + incomplete === 0 ? EXIT.done : EXIT.partly;
}

class Import {
  imported = 0;
  skipped = 0;
  /** The number of omissions in the file, and of keys that lose some of their attributes. */
  incomplete = 0;
  readonly #session: ImportSession;
  readonly #signal: AbortSignal;
  readonly #progress: Progress;
  /** Keyed by the base64 key, because a transaction may write each key only once. */
  readonly #batch = new Map<string, DumpKey>();
  #bytes = 0;

  constructor(session: ImportSession, signal: AbortSignal) {
    this.#session = session;
    this.#signal = signal;
    this.#progress = new Progress(session.output);
  }

  async add(group: Iterable<DumpEntry>): Promise<void> {
    for (const found of group) {
      if ("skipped" in found) {
        this.#skip(found.skipped);
        continue;
      }
      if ("omission" in found) {
        this.#warn(found.omission, ++this.incomplete);
        continue;
      }
      if (found.warning !== undefined) this.#warn(found.warning, ++this.incomplete);
      const size = found.key.length + found.value.length;
      const name = base64(found.key);
      const isFull = this.#bytes + size > BYTES_PER_TXN || this.#batch.size === KEYS_PER_TXN;
      if (isFull || this.#batch.has(name)) await this.send();
      this.#batch.set(name, found);
      this.#bytes += size;
    }
  }

  /** Writes the current batch. */
  async send(): Promise<void> {
    const keys = [...this.#batch.values()];
    this.#batch.clear();
    this.#bytes = 0;
    if (keys.length === 0) return;
    const refusal = await this.#set(keys);
    // Retries the keys one by one, so that only the invalid ones are skipped.
    if (refusal !== null) for (const key of keys) await this.#setSingle(key);
    this.#progress.show(pluralize(this.imported, "key"));
  }

  end(): void {
    this.#progress.end();
  }

  async #setSingle(key: DumpKey): Promise<void> {
    const refusal = await this.#set([key]);
    if (refusal !== null) this.#skip(`${Buffer.from(key.key).toString()}: ${refusal}`);
  }

  /** Writes the keys in one transaction. Returns the rejection message, or null on success. */
  async #set(keys: readonly DumpKey[]): Promise<string | null> {
    const call = { kind: "write", method: "POST", path: "/v1/txn" } as const;
    try {
      const json = { success: keys.map(putOf) };
      await this.#session.caller
        .call({ ...call, json }, { signal: this.#signal })
        .catch(acceptWithoutValues);
      this.imported += keys.length;
      return null;
    } catch (error) {
      const isRefused =
        error instanceof QuorateError && REJECTION_STATUSES.includes(error.status ?? 0);
      if (!isRefused) throw error;
      return error.message;
    }
  }

  #skip(why: string): void {
    this.#warn(`skipped: ${why}`, ++this.skipped);
  }

  /** Prints a warning, unless `count` warnings of this kind exceed the limit. */
  #warn(text: string, count: number): void {
    if (count > WARNINGS_MAX) return;
    this.#progress.end();
    this.#session.warn(text);
    if (count === WARNINGS_MAX) this.#session.warn("further warnings of this kind are not shown");
  }
}

function putOf({ key, value, ttlMs }: DumpKey) {
  const ttl = ttlMs === undefined ? undefined : Math.max(ttlMs, TTL_MIN_MS) / 1_000;
  const encoded = { key: base64(key), key_encoding: "base64", value: base64(value) };
  return { put: { ...encoded, encoding: "base64", ttl } };
}

function base64(bytes: Uint8Array): string {
  return bufferOf(bytes).toString("base64");
}
