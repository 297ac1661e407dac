/** Encodes the results of ranges, deletes and transactions. */
import type { OperationResult, TxnResult } from "../../core/kv/commands/result.ts";
import {
  type Encoding,
  entryElement,
  type Header,
  keyOnlyElement,
  type MessageWriter,
  withHeader,
  withRevision,
} from "./encoding.ts";
import { type Entry, entryFields } from "../files/protobuf.ts";

type Writing = Generator<undefined, void>;

/** The fields of a RangeResponse after its header. */
export function* writeRange(
  out: MessageWriter,
  {
    items,
    more,
    count,
  }: { readonly items: readonly Entry[]; readonly more: boolean; readonly count: number },
  isKeysOnly: boolean,
): Writing {
  yield* out.list(items, isKeysOnly ? keyOnlyElement : entryElement);
  out.number(3, Number(more));
  out.number(4, count);
}

/** The fields of a DeleteRangeResponse after its header. */
export function* writeDeleted(
  out: MessageWriter,
  { deleted, previous }: Extract<OperationResult, { readonly type: "delete" }>,
): Writing {
  out.number(2, deleted);
  yield* out.list(previous, (to, entry) => to.message(3, entryFields, entry));
}

/** `revision` is the store's revision after the transaction. */
export function* txnResponse(header: Header, revision: number, result: TxnResult): Encoding {
  // A read that precedes the first write reports the previous revision.
  const revisions = { now: hasWritten(result) ? revision - 1 : revision, last: revision };
  const out = withHeader(header);
  yield* writeTxn(out, result, revisions);
  return out.finish();
}

function* writeTxn(
  out: MessageWriter,
  { succeeded, results }: TxnResult,
  revisions: { now: number; readonly last: number },
): Writing {
  out.number(2, Number(succeeded));
  for (const each of results) {
    if (each.type !== "txn" && isWrite(each)) revisions.now = revisions.last;
    const response = withRevision(each.type === "txn" ? 0 : revisions.now);
    if (each.type === "get") yield* writeRange(response, each, false);
    else if (each.type === "delete") yield* writeDeleted(response, each);
    else if (each.type === "txn") yield* writeTxn(response, each, revisions);
    else if (each.type === "put" && each.previous !== null) {
      yield* response.list([each.previous], entryElement);
    }
    out.nested(3, response, FIELDS[each.type]);
  }
}

/** The field of ResponseOp for each kind of result. */
const FIELDS = { get: 1, put: 2, increment: 2, delete: 3, txn: 4 } as const;

function hasWritten({ results }: TxnResult): boolean {
  return results.some(isWrite);
}

function isWrite(result: OperationResult): boolean {
  if (result.type === "txn") return hasWritten(result);
  return result.type === "delete" ? result.deleted > 0 : result.type !== "get";
}
