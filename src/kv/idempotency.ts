/**
 * Responses to commands with an idempotency key, for clients that send one again. They are part of
 * the replicated state, so every node has them, and they expire by cluster time.
 */
import { assert } from "../lib/assert.ts";
import { ByteReader, bytesOf, byteString, ByteWriter } from "../lib/bytes.ts";
import {
  decodeResult,
  encodeResult,
  type KvResult,
  type OperationResult,
  type TxnResult,
} from "./commands/result.ts";
import { FIXED, type Rules } from "./rules.ts";
import { BTree } from "./mvcc/tree.ts";

/** Immutable. */
export interface CachedResponse {
  /** The idempotency key and, if the client was a user, a line end and its name. */
  readonly label: string;
  /** Of the command, so that another one under the same key is noticed. */
  readonly fingerprint: number;
  /** In cluster time. */
  readonly time: number;
  /** Its outcome, as a byte string: that takes 200 bytes less than an array. */
  readonly result: string;
}

/** By a running number: the oldest first. */
export type ResponseTree = BTree<number, CachedResponse>;

/** How long a response is kept, unless there are too many. */
export const RESPONSE_TTL_MS = FIXED.responseTtlMs;
/** With more responses, each is dropped as soon as it is older than RESPONSE_MIN_MS. */
export const TABLE_SIZE_SOFT = FIXED.responsesSoft;
/** The same limit in bytes: what 200,000 usual responses take. */
export const TABLE_BYTES_SOFT = FIXED.responsesBytesSoft;
/** No response is dropped earlier: a new command is refused instead. */
export const RESPONSE_MIN_MS = FIXED.responseMinMs;
/** The table never grows beyond this: 14,800 usual responses a second for RESPONSE_MIN_MS. */
export const TABLE_BYTES_MAX = FIXED.responsesBytesMax;
const USUAL_SHARE = TABLE_BYTES_SOFT / TABLE_BYTES_MAX;
/**
 * The most bytes that an outcome has. The largest is that of a transaction of 128 increments: each
 * 1 for its type, 9 for the value and 32 for the metadata, and 55 around them.
 */
export const RESPONSE_BYTES_MAX = FIXED.responseBytesMax;

/** Bounded by bytes, count and cluster time: the oldest response is dropped first. */
export class IdempotencyTable {
  private readonly tree: ResponseTree = new BTree<number, CachedResponse>(
    undefined,
    (a, b) => a - b,
  );
  private readonly places = new Map<string, number>();
  private next = 0;
  /** Of labels and results. */
  private bytes = 0;

  get size(): number {
    return this.tree.size;
  }

  has(key: string): boolean {
    return this.places.has(key);
  }

  /** The outcome; `conflict`: another command or user had this key; null: nothing is known. */
  find(label: string, fingerprint: number, time: number): KvResult | "conflict" | null {
    const place = this.places.get(keyIn(label));
    const response = place === undefined ? undefined : this.tree.get(place);
    if (response === undefined || response.time + RESPONSE_TTL_MS < time) return null;
    const isSame = response.fingerprint === fingerprint && isSameClient(response.label, label);
    if (!isSame) return "conflict";
    return { ...decodeResult(new ByteReader(bytesOf(response.result))), isReplay: true };
  }

  /**
   * Drops some of what need not be kept any more. Returns whether there is room for one more,
   * however large it will be, where all may take `bytesMax`. To be asked before each `add`.
   */
  makeRoom(time: number, rules: Rules, bytesMax = TABLE_BYTES_MAX): boolean {
    const { responseOverheadBytes: overhead, responseLabelBytesMax } = rules;
    const used = () => this.bytes + this.size * overhead;
    for (let dropped = 0; dropped < FIXED.responsesDroppedMax; dropped++) {
      const oldest = this.tree.minKey();
      const response = oldest === undefined ? undefined : this.tree.get(oldest);
      if (oldest === undefined || response === undefined) break;
      const isMany = this.tree.size >= TABLE_SIZE_SOFT || used() >= bytesMax * USUAL_SHARE;
      if (response.time + (isMany ? RESPONSE_MIN_MS : RESPONSE_TTL_MS) >= time) break;
      this.drop(oldest);
    }
    return used() + overhead + responseLabelBytesMax + RESPONSE_BYTES_MAX <= bytesMax;
  }

  /** Replaces an expired response of the same key. */
  add(
    label: string,
    about: { readonly fingerprint: number; readonly time: number },
    result: KvResult,
  ): void {
    const out = new ByteWriter();
    encodeResult(out, withoutValues(result));
    assert(out.length <= RESPONSE_BYTES_MAX, "a response is too large");
    const before = this.places.get(keyIn(label));
    if (before !== undefined) this.drop(before);
    this.load({ label, ...about, result: byteString(out.finish()) });
  }

  /** A copy that later changes do not touch. Takes no time. */
  freeze(): ResponseTree {
    return this.tree.clone();
  }

  /** Adds one as the newest, whose key is not there yet. */
  load(response: CachedResponse): void {
    const key = keyIn(response.label);
    assert(!this.places.has(key), "a response is cached once");
    this.places.set(key, this.next);
    this.tree.set(this.next, response);
    this.next += 1;
    this.bytes += sizeOf(response);
  }

  private drop(place: number): void {
    const response = this.tree.get(place);
    if (response === undefined) return;
    this.tree.delete(place);
    this.places.delete(keyIn(response.label));
    this.bytes -= sizeOf(response);
  }
}

function sizeOf({ label, result }: CachedResponse): number {
  return label.length + result.length;
}

/** `user`: null if the client was anonymous. */
export function labelOf(key: string, user: string | null): string {
  return user === null ? key : `${key}\n${user}`;
}

export function keyIn(label: string): string {
  const end = label.indexOf("\n");
  return end === -1 ? label : label.slice(0, end);
}

/** A client may have become a user between two attempts, or the cluster may need none any more. */
function isSameClient(a: string, b: string): boolean {
  return a === b || a === keyIn(a) || b === keyIn(b);
}

/**
 * The result without what the keys were before, and without what was read: how much was, it still
 * says, and that there is `more` than it tells.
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
