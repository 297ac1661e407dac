/** How `undo`, `push`, `pull` and `copy` reach the cluster. */
import { Buffer } from "node:buffer";
import { isTransient, QuorateError, withMessage } from "../../client/error.ts";
import { isLongTxn, isReadOnlyTxn, isTooLongForNode, txnKindOf } from "../../client/txn-limits.ts";
import type { Send } from "../../client/undo/undo.ts";
import { TOO_LARGE, type Writing } from "../../client/undo/undo-commit.ts";
import { BATCH_CHANGES_MAX } from "../../client/undo/undo-transactions.ts";
import { byteStringToText, textToByteString } from "../../lib/buffer.nodejs.ts";
import { pastChanges } from "../history/past-changes.ts";
import type { Session } from "../session.ts";
import { acceptWithoutValues } from "../without-values.ts";

type Connection = Pick<Session, "caller" | "mayExtendTimeout">;

interface WritingOptions extends Pick<Writing, "targets" | "comparedAt"> {
  readonly signal: AbortSignal;
  /** Whether `--no-atomic` would divide this transaction. */
  readonly isDivisible: (body: object) => boolean;
}

/** What each MiB of a request adds to the default timeout. It allows for about 1 Mbit/s. */
const EXTRA_MS_PER_MIB = 10_000;
/** Keeps the timeout valid for a value that is too large for any cluster. */
const EXTRA_MS_MAX = 240_000;
const MIB = 1024 * 1024;
const SLOW_LINK_ADVICE =
  "on a slow link, add --no-atomic to write in batches of 1 MiB, or raise --timeout";

/** With `isDryRun`, transactions are sent as reads too, so their outcome is never unknown. */
export function senderOf({ caller, mayExtendTimeout }: Connection, isDryRun = false): Send {
  return (method, path, json) => {
    const mayWrite = path === "/v1/txn" && !isDryRun && !isReadOnlyTxn(json ?? {});
    const kind = mayWrite ? txnKindOf(json ?? {}) : "read";
    const body = json && Buffer.from(JSON.stringify(json));
    const content = body && { body, headers: { "content-type": "application/json" } };
    const timeoutMs = caller.timeoutMs + (mayExtendTimeout ? extraTimeMs(body?.length ?? 0) : 0);
    return caller
      .call({ kind, method, path, ...content }, { timeoutMs })
      .catch(acceptWithoutValues);
  };
}

function extraTimeMs(bytes: number): number {
  return Math.min(Math.floor((bytes / MIB) * EXTRA_MS_PER_MIB), EXTRA_MS_MAX);
}

export function writingOf(connection: Connection, options: WritingOptions): Writing {
  const { targets, comparedAt, signal, isDivisible } = options;
  const { caller } = connection;
  const send = senderOf(connection);
  return {
    targets,
    timeoutMs: caller.timeoutMs,
    comparedAt,
    send(method, path, body) {
      // Checked between requests, so that every write that was sent is counted.
      signal.throwIfAborted();
      return send(method, path, body).catch((error: unknown) => {
        if (!(error instanceof QuorateError) || body === undefined) throw error;
        const known = isProxyRefusal(error, body) ? proxyRefusal(error) : error;
        throw isDivisible(body) ? withAdviceToDivide(known, body) : known;
      });
    },
    async *revisionsOf(bytes, span) {
      const key = byteStringToText(bytes);
      if (textToByteString(key) !== bytes) throw new Error("a binary key cannot be watched");
      // A watch would wait for the end of an outage.
      const signals = [signal, AbortSignal.timeout(caller.timeoutMs)];
      for await (const changes of pastChanges(caller, { key, ...span, signals })) {
        for (const { revision } of changes) yield revision;
      }
    },
  };
}

/** Whether a proxy has refused the size of a request, and no earlier attempt has reached a node. */
function isProxyRefusal({ status, code, cause }: QuorateError, body: object): boolean {
  const isOnlyAttempt = isLongTxn(body) || !(cause instanceof QuorateError);
  return status === TOO_LARGE && code === "BAD_ANSWER" && isOnlyAttempt;
}

function proxyRefusal(cause: QuorateError): QuorateError {
  const facts = { code: "VALUE_TOO_LARGE", outcome: "not_applied", retryable: false } as const;
  const text = "a proxy has refused the transaction as too large: raise its limit";
  return new QuorateError(text, { ...facts, status: TOO_LARGE, cause });
}

function withAdviceToDivide(error: QuorateError, body: object): QuorateError {
  if (isTooLongForNode(body, error)) {
    const limit = `this node's release takes at most ${BATCH_CHANGES_MAX} changes at once`;
    return withMessage(error, `${limit}, so nothing was changed: upgrade it, or add --no-atomic`);
  }
  if (error.status === TOO_LARGE) return withMessage(error, `${error.message}, or add --no-atomic`);
  // With any other transient error, a transaction can have run out of time.
  if (!isTransient(error) || error.code === "UNREACHABLE") return error;
  return withMessage(error, `${error.message}; ${SLOW_LINK_ADVICE}`);
}
