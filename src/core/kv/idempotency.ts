/**
 * Caches the responses to commands with an idempotency key, so that retries are safe. The cache is
 * part of the replicated state, and entries expire by cluster time.
 *
 * A full cache refuses new keys, because an early eviction would silently apply a retry twice. It
 * omits the values that a write has read, so that large values cannot fill it.
 */
import { assert } from "../../lib/assert.ts";
import { ByteReader, byteStringToBytes, byteString, ByteWriter } from "../../lib/bytes.ts";
import {
  decodeResult,
  encodeResult,
  type KvResult,
  type OperationResult,
  type TxnResult,
} from "./commands/result.ts";
import { FIXED_RULES, type Rules } from "./rules.ts";
import { BTree } from "./mvcc/tree.ts";

/** The cached response to one command. It is immutable. */
export interface CachedResponse {
  /** The idempotency key, followed by a line feed and the user name if the client had one. */
  readonly label: string;
  /** A checksum of the command, to detect reuse of the key for a different command. */
  readonly fingerprint: number;
  /** In cluster time. */
  readonly time: number;
  /** The encoded result. A byte string takes 200 bytes less memory than an array. */
  readonly result: string;
}

/** Responses by sequence number, oldest first. */
export type ResponseTree = BTree<number, CachedResponse>;

/** How long a response is kept, unless there are too many. */
export const RESPONSE_TTL_MS = FIXED_RULES.responseTtlMs;
/** The soft limit on entries. Above it, responses older than RESPONSE_MIN_MS are evicted. */
export const TABLE_SIZE_SOFT = FIXED_RULES.responsesSoft;
/** The soft limit in bytes, which holds 200,000 typical responses. */
export const TABLE_BYTES_SOFT = FIXED_RULES.responsesBytesSoft;
/** The minimum retention. If the cache is full of younger responses, new commands are refused. */
export const RESPONSE_MIN_MS = FIXED_RULES.responseMinMs;
/** The hard limit, which holds 14,800 typical responses per second for RESPONSE_MIN_MS. */
export const TABLE_BYTES_MAX = FIXED_RULES.responsesBytesMax;
const USUAL_SHARE = TABLE_BYTES_SOFT / TABLE_BYTES_MAX;
/**
 * The maximum size of an encoded result. The largest comes from a transaction of 128 increments: 42
 * bytes each (type 1, value 9, metadata 32), plus 55 bytes of framing.
 */
export const RESPONSE_BYTES_MAX = FIXED_RULES.responseBytesMax;

/** Bounded by bytes, count and cluster time: the oldest response is dropped first. */
export class IdempotencyTable {
  private readonly tree: ResponseTree = new BTree<number, CachedResponse>(
    undefined,
    (a, b) => a - b,
  );
  private readonly places = new Map<string, number>();
  private next = 0;
  /** The total size of labels and results. */
  /** The estimated memory of all responses. */
  bytes = 0;

  get size(): number {
    return this.tree.size;
  }

  has(key: string): boolean {
    return this.places.has(key);
  }

  /** Returns the cached result, `conflict` if another command or user used the key, or null. */
  find(label: string, fingerprint: number, time: number): KvResult | "conflict" | null {
    const place = this.places.get(unscopedIdempotencyKey(label));
    const response = place === undefined ? undefined : this.tree.get(place);
    if (response === undefined || response.time + RESPONSE_TTL_MS < time) return null;
    const isSame = response.fingerprint === fingerprint && isSameClient(response.label, label);
    if (!isSame) return "conflict";
    return { ...decodeResult(new ByteReader(byteStringToBytes(response.result))), isReplay: true };
  }

  /**
   * Evicts some expired responses, and returns whether a response of the maximum size still fits
   * within `bytesMax`. Call it before each `add`.
   */
  makeRoom(time: number, rules: Rules, bytesMax = TABLE_BYTES_MAX): boolean {
    const { responseOverheadBytes: overhead, responseLabelBytesMax } = rules;
    const used = () => this.bytes + this.size * overhead;
    for (let dropped = 0; dropped < FIXED_RULES.responsesDroppedMax; dropped++) {
      const oldest = this.tree.minKey();
      const response = oldest === undefined ? undefined : this.tree.get(oldest);
      if (oldest === undefined || response === undefined) break;
      const isMany = this.tree.size >= TABLE_SIZE_SOFT || used() >= bytesMax * USUAL_SHARE;
      if (response.time + (isMany ? RESPONSE_MIN_MS : RESPONSE_TTL_MS) >= time) break;
      this.drop(oldest);
    }
    return used() + overhead + responseLabelBytesMax + RESPONSE_BYTES_MAX <= bytesMax;
  }

  /** Caches a response. It replaces any expired response with the same idempotency key. */
  add(
    label: string,
    about: { readonly fingerprint: number; readonly time: number },
    result: KvResult,
  ): void {
    const out = new ByteWriter();
    encodeResult(out, withoutValues(result));
    assert(out.length <= RESPONSE_BYTES_MAX, "a response is too large");
    const before = this.places.get(unscopedIdempotencyKey(label));
    if (before !== undefined) this.drop(before);
    this.load({ label, ...about, result: byteString(out.finish()) });
  }

  /** Returns an immutable copy, in constant time. */
  freeze(): ResponseTree {
    return this.tree.clone();
  }

  /** Appends a response. Its key must not be in the table. */
  load(response: CachedResponse): void {
    const key = unscopedIdempotencyKey(response.label);
    assert(!this.places.has(key), "the response is already cached");
    this.places.set(key, this.next);
    this.tree.set(this.next, response);
    this.next += 1;
    this.bytes += sizeOf(response);
  }

  private drop(place: number): void {
    const response = this.tree.get(place);
    if (response === undefined) return;
    this.tree.delete(place);
    this.places.delete(unscopedIdempotencyKey(response.label));
    this.bytes -= sizeOf(response);
  }
}

function sizeOf({ label, result }: CachedResponse): number {
  return label.length + result.length;
}

/** Builds the label of a cached response. `user` is null for an anonymous client. */
export function scopedIdempotencyKey(key: string, user: string | null): string {
  return user === null ? key : `${key}\n${user}`;
}

export function unscopedIdempotencyKey(label: string): string {
  const end = label.indexOf("\n");
  return end === -1 ? label : label.slice(0, end);
}

/** An anonymous label matches any user, because auth may be switched on or off between retries. */
function isSameClient(a: string, b: string): boolean {
  return a === b || a === unscopedIdempotencyKey(a) || b === unscopedIdempotencyKey(b);
}

/**
 * Strips previous versions and the items of gets from a result. Counts remain, and `more` is set if
 * items were removed.
 */
export function withoutValues(result: KvResult): KvResult {
  if (!result.ok) return result;
  const { txn } = result;
  return { ...result, previous: null, ...(txn !== undefined && { txn: ofTxn(txn) }) };
}

function ofTxn({ succeeded, results }: TxnResult): TxnResult {
  return { succeeded, results: results.map(ofOperation) };
}

function ofOperation(result: OperationResult): OperationResult {
  switch (result.type) {
    case "put":
      return { ...result, previous: null };
    case "delete":
      return { ...result, previous: [] };
    case "get":
      return { ...result, items: [], more: result.more || result.items.length > 0 };
    case "increment":
      return result;
    case "txn":
      return { type: "txn", ...ofTxn(result) };
  }
}
