/**
 * Sends the transaction of some steps, and finds out what happened if its outcome is unknown.
 *
 * A long transaction has no idempotency key, and neither has a console's undo. But the transaction
 * has a condition on each key that it writes, so a second copy fails once the first is applied. If
 * a copy was applied, the history has a revision that has made exactly these changes.
 */
import { isLongTxn } from "../txn-limits.ts";
import {
  type Failure,
  isChangedBy,
  joined,
  keysAt,
  type Send,
  statesAt,
  type Step,
  type Target,
} from "./undo.ts";
import { keyFieldsOf, type Transaction, transactionOf } from "./undo-transactions.ts";

/** What writing steps needs from a cluster. */
export interface Writing {
  readonly send: Send;
  /** How long a transaction that fails quickly is sent again. */
  readonly timeoutMs: number;
  /** The keys that the user has selected, which include those of all steps. */
  readonly targets: readonly Target[];
  /** The revision at which the steps were compared with the keys. */
  readonly comparedAt: number;
  /**
   * Present if `send` may repeat a request unnoticed, as a browser does when a connection is cut. A
   * conflict may then come from the first copy. This is the error if that cannot be found out.
   */
  readonly doubtOfConflict?: Failure;
  /**
   * Yields the revisions that have changed a key, after `since` and up to `until`. Throws if the
   * history lacks some of them.
   */
  readonly revisionsOf: (
    key: string,
    span: { readonly since: number; readonly until: number },
  ) => AsyncIterable<number>;
}

interface TxnJson {
  readonly succeeded: boolean;
  readonly revision: number;
}

export const TOO_LARGE = 413;
/** One copy can take the whole timeout, as when its node is frozen. */
const SENDS_MIN = 3;
const RETRY_PAUSE_MS = 500;

/**
 * Resolves to the revision of the write, or to null if a key has changed since the comparison. If
 * it rejects and a copy may have been applied, the error has an unknown outcome.
 */
export async function commit(
  writing: Writing,
  steps: readonly Step[],
  txn: Transaction,
): Promise<number | null> {
  /** The error of a copy that may have been applied, or may yet be. */
  let doubt: unknown = null;
  const retriesEndAt = performance.now() + writing.timeoutMs;
  for (let sends = 1; ; sends++) {
    let failure: unknown = null;
    try {
      const { succeeded, revision } = (await writing.send("POST", "/v1/txn", txn)) as TxnJson;
      if (succeeded) return revision;
      doubt ??= writing.doubtOfConflict ?? null;
    } catch (error) {
      failure = error;
      if (isUnknown(error)) doubt = error;
    }
    const applied = doubt === null ? null : await appliedOrThrow(writing, steps, doubt);
    if (applied !== null || failure === null) return applied;
    const mayRepeat = isUnknown(failure) || mayPassLater(txn, failure);
    const hasTime = sends < SENDS_MIN || performance.now() < retriesEndAt;
    if (!mayRepeat || !hasTime) throw doubt ?? failure;
    await pause(RETRY_PAUSE_MS);
  }
}

/** Resolves to the revision that has applied the steps, or to null. Rejects if it cannot tell. */
async function appliedOrThrow(
  writing: Writing,
  steps: readonly Step[],
  doubt: unknown,
): Promise<number | null> {
  try {
    return await findApplied(writing, steps, await awaitEarlierWrites(writing.send, steps));
  } catch {
    throw doubt;
  }
}

/** Whether a write may have been applied. A proxy does not forward a body that is too large. */
export function isUnknown(error: unknown): boolean {
  const { outcome, status } = error as Failure;
  return outcome === "unknown" && status !== TOO_LARGE;
}

/** The client has repeated a short transaction already. */
function mayPassLater(txn: Transaction, error: unknown): boolean {
  return isLongTxn(txn) && (error as Failure).retryable === true;
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/**
 * Sends a transaction whose comparison always fails, and resolves to the cluster's revision. The
 * server checks the permissions and sizes of the steps all the same, and may refuse them.
 */
export async function dryRun(send: Send, steps: readonly Step[]): Promise<number> {
  const failing = steps.map((step) => ({ ...step, modRevision: Number.MAX_SAFE_INTEGER }));
  return ((await send("POST", "/v1/txn", transactionOf(failing))) as TxnJson).revision;
}

/**
 * A dry run passes through the log, so it waits for a copy that the members are still replicating.
 * A read would miss that copy, and another one would fill the same links again.
 */
function awaitEarlierWrites(send: Send, steps: readonly Step[]): Promise<number> {
  const deletes = steps.slice(0, 1).map((step): Step => ({ ...step, action: "delete" }));
  return dryRun(send, deletes);
}

/** Resolves to the revision up to `until` that has applied the steps, or to null if none has. */
async function findApplied(
  writing: Writing,
  steps: readonly Step[],
  until: number,
): Promise<number | null> {
  const { send, comparedAt, revisionsOf } = writing;
  // The transaction changes all its keys, so the history of any one has its revision. A watch takes
  // only a name that is text.
  const witness = steps.find(({ key }) => /^[ -~]+$/.test(key)) ?? steps[0];
  if (witness === undefined || until === comparedAt) return null;
  const { key, modRevision } = witness;
  for await (const revision of revisionsOf(key, { since: comparedAt, until })) {
    const { value: earlier } = await statesAt(send, [key], revision - 1).next();
    const hasHeld = (earlier?.modRevision ?? 0) === modRevision;
    if (hasHeld && (await isChangeOf(writing, steps, revision))) return revision;
    // Only the condition that a key is missing can hold again after a change.
    if (modRevision > 0) break;
  }
  return null;
}

/**
 * Whether a revision has made these changes in the targets, and no others. A colleague's push can
 * write the same files and one more, which an undo of that revision would delete.
 */
async function isChangeOf(
  { send, targets }: Writing,
  steps: readonly Step[],
  revision: number,
): Promise<boolean> {
  const unseen = new Map(steps.map((step) => [step.key, step]));
  for (const target of targets) {
    const states = [revision - 1, revision].map((at) => keysAt(send, { ...target, revision: at }));
    for await (const [old = null, left = null] of joined(states)) {
      if (!isChangedBy(revision, old, left)) continue;
      const step = unseen.get((old ?? left)?.key ?? "");
      if (step === undefined || step.modRevision !== (old?.modRevision ?? 0)) return false;
      if (left?.value !== (step.action === "delete" ? undefined : step.value)) return false;
      unseen.delete(step.key);
    }
  }
  return unseen.size === 0;
}

/** Resolves to the steps whose conditions do not hold now. */
export async function changedSteps(send: Send, steps: readonly Step[]): Promise<readonly Step[]> {
  const success = steps.map(({ key }) => ({ get: { ...keyFieldsOf(key), keys_only: true } }));
  const { results } = (await send("POST", "/v1/txn", { success })) as {
    readonly results: readonly { readonly get: { readonly items: { mod_revision: number }[] } }[];
  };
  return steps.filter(({ modRevision }, at) => {
    return modRevision !== (results[at]?.get.items[0]?.mod_revision ?? 0);
  });
}
