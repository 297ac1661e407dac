/** The limits of `POST /v1/txn`, and how they affect retries. */

/** The comparisons of a transaction, and the operations in each of its branches. */
export const TXN_ITEMS_MAX = 10_000;
/** The same for a transaction with an idempotency key. */
export const IDEMPOTENT_ITEMS_MAX = 128;
export const TXN_JSON_BYTES_MAX = 8 * 1024 * 1024;

/** The body of a request. It may come from a user, so it need not be valid. */
export interface TxnLists {
  readonly compare?: unknown;
  readonly success?: unknown;
  readonly failure?: unknown;
}

/** Whether a transaction has too many items for an idempotency key. */
export function isLongTxn({ compare, success, failure }: TxnLists): boolean {
  return [compare, success, failure].some((list) => itemsOf(list).length > IDEMPOTENT_ITEMS_MAX);
}

export function isReadOnlyTxn({ success, failure }: TxnLists): boolean {
  const isRead = (operation: unknown): boolean => "get" in Object(operation);
  return itemsOf(success).every(isRead) && itemsOf(failure).every(isRead);
}

/** Whether a node before 0.14.0 has refused a transaction that is within today's limits. */
export function isTooLongForNode(
  txn: TxnLists,
  { status, message }: { readonly status: number; readonly message: string },
): boolean {
  const namesLimit = /maximum is \d+|more than \d+ (parts|bytes)/.test(message);
  return status === 400 && namesLimit && isLongTxn(txn);
}

/** The kind of the call that sends a transaction. */
export function txnKindOf(txn: TxnLists): "write" | "read" | "once" {
  if (!isLongTxn(txn)) return "write";
  return isReadOnlyTxn(txn) ? "read" : "once";
}

function itemsOf(list: unknown): readonly unknown[] {
  return Array.isArray(list) ? list : [];
}
