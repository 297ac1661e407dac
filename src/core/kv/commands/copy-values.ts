/**
 * Copies the values in a result out of their slabs. A node retains thousands of recent results, and
 * each view of a stored value would prevent a whole slab from being freed.
 */
import type { KvResult, OperationResult, TxnResult } from "./result.ts";
import type { KeyValue } from "../mvcc/version.ts";

export function withCopiedValues(result: KvResult): KvResult {
  if (!result.ok) return result;
  const { previous, txn } = result;
  if (previous !== null) return { ...result, previous: keptValue(previous) };
  return txn?.results.some(mayHaveValues) ? { ...result, txn: keptTxn(txn) } : result;
}

function mayHaveValues(result: OperationResult): boolean {
  return result.type !== "put" || result.previous !== null;
}

function keptTxn(txn: TxnResult): TxnResult {
  return { ...txn, results: txn.results.map(keptOperation) };
}

function keptOperation(result: OperationResult): OperationResult {
  if (result.type === "get") return { ...result, items: result.items.map(keptValue) };
  if (result.type === "delete") return { ...result, previous: result.previous.map(keptValue) };
  if (result.type === "txn") return { ...result, ...keptTxn(result) };
  if (result.type === "increment" || result.previous === null) return result;
  return { ...result, previous: keptValue(result.previous) };
}

function keptValue(found: KeyValue): KeyValue {
  const { value } = found;
  const isOwn = value.length * 2 > value.buffer.byteLength;
  return isOwn ? found : { ...found, value: new Uint8Array(value) };
}
