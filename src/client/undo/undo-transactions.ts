/** Divides steps into transactions, each of which fails if one of its keys has changed. */
import { IDEMPOTENT_ITEMS_MAX, TXN_ITEMS_MAX, TXN_JSON_BYTES_MAX } from "../txn-limits.ts";
import { type Step, type Steps, ttlLeftMs } from "./undo.ts";

/** The body of `POST /v1/txn`. The operation of a step whose TTL has run out is null. */
export interface Transaction {
  readonly compare: readonly object[];
  readonly success: readonly (object | null)[];
}

/** The part of a request's body that `transactionOf` fills with keys and values, in base64. */
interface PutsJson {
  readonly success?: readonly { readonly put?: { readonly key: string; readonly value: string } }[];
}

/** The size of one of several transactions. Other writes can pass between them. */
export const BATCH_CHANGES_MAX: number = IDEMPOTENT_ITEMS_MAX;
const BATCH_BYTES_MAX = 1024 * 1024;

/** The number of changes in some steps, and the size of the keys and values that they write. */
export class WriteSize {
  changes = 0;
  bytes = 0;

  add(step: Step): void {
    if (step.action === "skip") return;
    this.changes += withRemoval(step).length;
    this.bytes += step.bytes;
  }

  /** Whether the steps are certainly too large for one transaction. This encodes nothing. */
  exceeds(changesMax = TXN_ITEMS_MAX, bytesMax = TXN_JSON_BYTES_MAX): boolean {
    // A node accepts a single value even if its base64 exceeds the limit of a body.
    return this.changes > 1 && (this.changes > changesMax || this.bytes > bytesMax);
  }
}

/** A step, followed by the delete of its source if it moves a key. */
export function withRemoval(step: Step): readonly Step[] {
  return step.removal === undefined ? [step] : [step, step.removal];
}

/** Yields the steps in the order of their ranks, from 0. It reads them once for each rank. */
export async function* byRank(
  readSteps: () => Steps,
  rankOf: (step: Step) => number,
): AsyncGenerator<Step, void, void> {
  const ranks = new Set([0]);
  for (let wanted = 0; wanted <= Math.max(...ranks); wanted++) {
    if (!ranks.has(wanted)) continue;
    for await (const step of readSteps()) {
      const rank = rankOf(step);
      ranks.add(rank);
      if (rank === wanted) yield step;
    }
  }
}

/**
 * Resolves to all steps that write, if they have at most `changesMax` changes and fit one
 * transaction. Otherwise it resolves to null, and reads no further than necessary.
 */
export async function asOneTransaction(
  steps: Steps,
  changesMax = TXN_ITEMS_MAX,
): Promise<readonly Step[] | null> {
  const all: Step[] = [];
  const size = new WriteSize();
  for await (const step of steps) {
    size.add(step);
    if (size.exceeds(changesMax)) return null;
    if (step.action !== "skip") all.push(...withRemoval(step));
  }
  const isSingle = all.length <= 1;
  return isSingle || JSON.stringify(transactionOf(all)).length <= TXN_JSON_BYTES_MAX ? all : null;
}

/** Divides the steps that write into small transactions, and keeps their order. */
export async function* batchesOf(steps: Steps): AsyncGenerator<readonly Step[], void, void> {
  let batch: Step[] = [];
  let size = new WriteSize();
  for await (const step of steps) {
    if (step.action === "skip") continue;
    size.add(step);
    if (batch.length > 0 && size.exceeds(BATCH_CHANGES_MAX, BATCH_BYTES_MAX)) {
      yield batch;
      [batch, size] = [[], new WriteSize()];
      size.add(step);
    }
    batch.push(...withRemoval(step));
  }
  if (batch.length > 0) yield batch;
}

/** Whether a body of `Send` is a transaction that `batchesOf` would have divided. */
export function exceedsBatch({ success = [] }: PutsJson = {}): boolean {
  const sizes = success.map(({ put }) =>
    put === undefined ? 0 : decodedLength(put.key) + decodedLength(put.value),
  );
  const bytes = sizes.reduce((sum, each) => sum + each, 0);
  return success.length > BATCH_CHANGES_MAX || (success.length > 1 && bytes > BATCH_BYTES_MAX);
}

function decodedLength(base64: string): number {
  const padding = Number(base64.endsWith("=")) + Number(base64.endsWith("=="));
  return (base64.length / 4) * 3 - padding;
}

/** Writes the steps unless one of their keys has changed. */
export function transactionOf(steps: readonly Step[]): Transaction {
  return { compare: steps.map(compareOf), success: steps.map(operationOf) };
}

/** The fields that name a key in a transaction. */
export function keyFieldsOf(key: string): { readonly key: string; readonly key_encoding: string } {
  return { key: btoa(key), key_encoding: "base64" };
}

function compareOf({ key, modRevision }: Step): object {
  return { ...keyFieldsOf(key), mod_revision: modRevision };
}

/** Returns null if the TTL has run out since the comparison. */
function operationOf({ key, action, value, lease }: Step): object | null {
  const named = keyFieldsOf(key);
  if (action === "delete") return { delete: named };
  const put = { ...named, value: btoa(value), encoding: "base64" };
  if (lease === null) return { put };
  if (lease === "keep") return { put: { ...put, ttl: "keep" } };
  if (!lease.hasEnded && lease.id !== null) return { put: { ...put, lease: lease.id } };
  const leftMs = ttlLeftMs(lease);
  return leftMs === null ? null : { put: { ...put, ttl: leftMs / 1_000 } };
}
