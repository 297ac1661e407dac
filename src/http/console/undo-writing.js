/** How the writes of an undo reach the cluster: the `Writing` of src/client/undo/undo-commit.ts. */
import { request } from "./api.js";
import { noResponse } from "./api-error.js";
import { transact } from "./key-api.js";
import { IDEMPOTENT_ITEMS_MAX, isReadOnlyTxn, isTooLongForNode } from "./txn-limits.js";
import { changesIn } from "./watch.js";

/** A larger transaction gets a node's longest timeout, as the members' links may be narrow. */
const QUICK_BYTES_MAX = 256 * 1024;
/** Ends a watch during an outage. A working one reports its progress every 10 seconds. */
const WATCH_MS_MAX = 15_000;
/** How long a transaction that fails quickly is sent again. */
const RETRIES_MS = 5_000;

export function writingOf({ target, present }, signal) {
  return {
    targets: [target],
    timeoutMs: RETRIES_MS,
    comparedAt: present,
    doubtOfConflict: noResponse({ isWrite: true }),
    send(method, path, body) {
      // Checked between requests, so that every write that was sent is counted.
      signal.throwIfAborted();
      const mayWrite = path === "/v1/txn" && !isReadOnlyTxn(body);
      return mayWrite ? sendWrite(path, body) : request(path, { method, body });
    },
    async *revisionsOf(key, span) {
      const ending = AbortSignal.any([signal, AbortSignal.timeout(WATCH_MS_MAX)]);
      for await (const { revision } of changesIn({ key }, span, ending)) yield revision;
    },
  };
}

async function sendWrite(path, body) {
  const query = JSON.stringify(body).length > QUICK_BYTES_MAX ? "?timeout=60s" : "";
  try {
    return await transact(path + query, body);
  } catch (error) {
    if (isTooLongForNode(body, error)) {
      const limit = `this node's release takes at most ${IDEMPOTENT_ITEMS_MAX} changes at once`;
      error.message = `${limit}, so nothing was changed: upgrade it, or select fewer keys`;
    }
    throw error;
  }
}
