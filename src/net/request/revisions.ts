/** The errors for a request that names a revision which this node does not have. */
import type { KvStore } from "../../core/kv/store.ts";
import { ServiceError } from "./errors.ts";

/** Throws a ServiceError if the state at `revision` cannot be read. */
export function checkRevisionReadable(store: KvStore, revision: number): void {
  const problem = store.problemAt(revision);
  if (problem === null) return;
  if (problem === "REVISION_IN_FUTURE") throw futureRevisionError(store, revision);
  const text = `revision ${revision} is compacted: the oldest is ${store.compactRevision}`;
  throw new ServiceError(problem, text, { details: revisionErrorDetails(store) });
}

/**
 * Throws a ServiceError if the revision is not from this history: it is later than the newest one,
 * or from before the cluster was restored.
 */
export function checkRevisionInHistory(store: KvStore, revision: number): void {
  if (revision > store.revision) throw futureRevisionError(store, revision);
  if (revision <= FIRST_REVISION || revision >= store.bumpRevision) return;
  const text =
    `revision ${revision} is from before the cluster was restored: start again from the ` +
    "current state";
  throw new ServiceError("REVISION_COMPACTED", text, { details: revisionErrorDetails(store) });
}

/** The revision of every new cluster. */
const FIRST_REVISION = 1;

function futureRevisionError(store: KvStore, revision: number): ServiceError {
  const text =
    `the cluster is at revision ${store.revision}, and was never at ${revision}: if it was ` +
    "recreated, start again from the current state";
  return new ServiceError("REVISION_IN_FUTURE", text, { details: revisionErrorDetails(store) });
}

export function revisionErrorDetails({ compactRevision, revision }: KvStore) {
  return { oldest: compactRevision, current: revision };
}
