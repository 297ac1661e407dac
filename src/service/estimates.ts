/** Estimates the size of a result, so that memory can be reserved before it is built. */
import type { PlainCommand } from "../core/kv/commands/command.ts";
import type { Operation } from "../core/kv/commands/operation.ts";
import { isInternal } from "../core/kv/commands/traits.ts";
import { unreachable } from "../lib/assert.ts";
import type { KeyRange } from "../core/kv/mvcc/query.ts";
import type { KvStore } from "../core/kv/store.ts";
import { FORMAT } from "../core/kv/format.ts";
import { rulesOfFormat } from "../core/kv/rules.ts";

/** The store rejects a transaction with a larger result, so this caps the reservation. */
const TXN_BYTES_MAX = rulesOfFormat(FORMAT).txnReadBytesMax;

/** The memory per key in a result. Large values are shared rather than copied. */
const COPIED_KEY_BYTES = 512;

type Sums = Pick<KvStore, "sumsOf" | "revision" | "historyBytes">;
type Read = KeyRange & { readonly limit?: number; readonly revision?: number | null };

/** The size of the first `limit` keys of a range, with values and metadata. 0 means no limit. */
export function rangeBytes(store: Sums, read: Read): number {
  const { count, bytes } = store.sumsOf(read);
  const most = read.end === undefined ? 1 : read.limit || Number.POSITIVE_INFINITY;
  const present = most >= count ? bytes : Math.ceil((bytes / count) * most);
  if ((read.revision ?? store.revision) >= store.revision) return present;
  // At an old revision, any key in the history may have been in the range.
  return Math.max(present, Math.min(bytes + store.historyBytes, most * COPIED_KEY_BYTES));
}

/** The bytes of the keys that a command or an operation returns. */
export function returnedBytes(
  store: Sums,
  command: PlainCommand | Operation,
  bytesMax = TXN_BYTES_MAX,
): number {
  if (isInternal(command)) return 0;
  switch (command.type) {
    case "put":
    case "delete":
      return command.returnPrevious ? rangeBytes(store, command) : 0;
    case "get":
      return command.countOnly ? 0 : rangeBytes(store, command);
    case "txn": {
      const sum = (list: readonly Operation[]) => {
        return list.reduce((bytes, each) => bytes + returnedBytes(store, each, bytesMax), 0);
      };
      return Math.min(bytesMax, Math.max(sum(command.success), sum(command.failure)));
    }
    case "increment":
    case "grant":
    case "revoke":
    case "auth":
    case "import":
    case "prefixQuota":
      return 0;
    default:
      return unreachable(command);
  }
}
