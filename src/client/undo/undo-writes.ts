/** Writes the steps of an undo, and leaves out the keys that the cluster refuses. */
import {
  type Failure,
  isResultOf,
  type Send,
  type SkipReason,
  statesAt,
  type Step,
  type Steps,
} from "./undo.ts";
import { changedSteps, commit, dryRun, isUnknown, TOO_LARGE, type Writing } from "./undo-commit.ts";
import {
  asOneTransaction,
  BATCH_CHANGES_MAX,
  batchesOf,
  byRank,
  transactionOf,
} from "./undo-transactions.ts";

/** `lease_denied` means that the key's lease has other keys, which the user may not write. */
export type StepResult = "done" | "too_large" | "lease_denied" | SkipReason;

export interface Outcome {
  readonly step: Step;
  readonly result: StepResult;
  /** The revision of the write, if the step is done. */
  readonly revision?: number;
}

type Refusal = "changed" | "too_large" | "lease_denied" | "lease_ended";

/** After this many conflicts, others write the keys too often for one transaction. */
const CONFLICTS_MAX = 6;

/**
 * Writes the steps, and yields the outcome of each. With `isAtomic`, steps that fit one transaction
 * are not divided. Steps that free space come first, so `readSteps` is called several times. If it
 * fails or is stopped, a new comparison yields the steps that remain.
 */
export async function* applySteps(
  writing: Writing,
  readSteps: () => Steps,
  { isAtomic = true }: { readonly isAtomic?: boolean } = {},
): AsyncGenerator<Outcome, void, void> {
  for await (const step of readSteps()) {
    if (step.reason !== undefined) yield { step, result: step.reason };
  }
  const whole = isAtomic ? await asOneTransaction(byRank(readSteps, rankOf)) : null;
  const transactions = whole === null ? batchesOf(byRank(readSteps, rankOf)) : [whole];
  for await (const steps of transactions) yield* applyTogether(writing, steps);
}

/** A TTL counts only for the cluster's quota, so a step can free one quota and use another. */
function rankOf({ bytes, currentBytes, addedTtls }: Step): number {
  if (bytes <= currentBytes) return addedTtls <= 0 ? 0 : 2;
  return addedTtls < 0 ? 1 : 3;
}

/**
 * After a refusal, it drops the keys that caused it, and sends the rest as one transaction. It
 * divides the steps only if the conflicts do not end, or if no key is the cause, as when there is
 * no space for all at once.
 */
async function* applyTogether(
  writing: Writing,
  steps: readonly Step[],
): AsyncGenerator<Outcome, void> {
  let rest = steps;
  for (let conflicts = 0; rest.length > 0 && conflicts < CONFLICTS_MAX; ) {
    const result = await write(writing, rest);
    if (typeof result === "number") {
      for (const step of rest) yield { step, result: "done", revision: result };
      return;
    }
    if (result === null) break;
    const refused = new Set(await causesOf(result, writing.send, rest));
    // A conflict can be gone again, if a key was created and then deleted.
    if (result === "changed") conflicts++;
    else if (refused.size === 0) break;
    const missed = result === "changed" ? stillNeeded(writing.send, [...refused]) : refused;
    for await (const step of missed) yield { step, result };
    rest = rest.filter((step) => !refused.has(step));
  }
  if (rest.length === 0) return;
  for await (const part of partsOf(rest)) yield* applyTogether(writing, part);
}

function partsOf(steps: readonly Step[]): AsyncIterable<readonly Step[]> | (readonly Step[])[] {
  if (steps.length > BATCH_CHANGES_MAX) return batchesOf(steps);
  const half = Math.ceil(steps.length / 2);
  return [steps.slice(0, half), steps.slice(half)];
}

/** Resolves to the revision of the write, or to null if several steps do not fit at once. */
async function write(writing: Writing, steps: readonly Step[]): Promise<number | Refusal | null> {
  const txn = transactionOf(steps);
  if (txn.success.includes(null)) return "lease_ended";
  try {
    return (await commit(writing, steps, txn)) ?? "changed";
  } catch (error) {
    if (isUnknown(error)) throw error;
    const { code, status } = error as Failure;
    if (code === "LEASE_NOT_FOUND") return "lease_ended";
    if (code === "PERMISSION_DENIED" && steps.some(({ lease }) => lease !== null)) {
      // The denial of a key, unlike that of a lease, stops the undo. A lease is denied if the user
      // may not write its other keys, which the preview does not detect.
      await dryRun(writing.send, steps.map(withoutLease));
      return "lease_denied";
    }
    if (code === "NO_SPACE" && steps.length > 1) return null;
    if (status === TOO_LARGE) return "too_large";
    throw error;
  }
}

/** Leaves out the steps that another client has done meanwhile, such as with the same undo. */
async function* stillNeeded(send: Send, steps: readonly Step[]): AsyncGenerator<Step, void> {
  const keys = steps.map(({ key }) => key);
  const states = statesAt(send, keys);
  for (const step of steps) if (!isResultOf(step, (await states.next()).value ?? null)) yield step;
}

function withoutLease(step: Step): Step {
  return { ...step, lease: null };
}

async function causesOf(
  refusal: Refusal,
  send: Send,
  steps: readonly Step[],
): Promise<readonly Step[]> {
  if (steps.length === 1) return steps;
  if (refusal === "changed") return changedSteps(send, steps);
  if (refusal === "too_large") return tooLargeSteps(send, steps);
  if (refusal === "lease_denied") {
    return stepsWithLease(steps, (step) => failsWith("PERMISSION_DENIED", dryRun(send, [step])));
  }
  const { success } = transactionOf(steps);
  const expired = steps.filter((_, at) => success[at] === null);
  if (expired.length > 0) return expired;
  return stepsWithLease(steps, (step) => {
    return failsWith("LEASE_NOT_FOUND", send("GET", `/v1/leases/${grantedLeaseOf(step)}`));
  });
}

/** No route reports the limit of a value, so the largest ones are tried. */
async function tooLargeSteps(send: Send, steps: readonly Step[]): Promise<readonly Step[]> {
  const refused: Step[] = [];
  for (const step of steps.toSorted((a, b) => b.value.length - a.value.length)) {
    if (!(await failsWith(TOO_LARGE, dryRun(send, [withoutLease(step)])))) break;
    refused.push(step);
  }
  return refused;
}

/** Resolves to the steps whose granted lease is refused. It tries one step for each lease. */
async function stepsWithLease(
  steps: readonly Step[],
  isRefused: (step: Step) => Promise<boolean>,
): Promise<readonly Step[]> {
  const refused: Step[][] = [];
  for (const [id, group] of Map.groupBy(steps, grantedLeaseOf)) {
    if (id !== null && group[0] !== undefined && (await isRefused(group[0]))) refused.push(group);
  }
  return refused.flat();
}

/** The id of the lease that a step attaches its key to, or null. */
function grantedLeaseOf({ lease }: Step): number | string | null {
  return lease === null || lease === "keep" || lease.hasEnded ? null : lease.id;
}

/** `expected` is a code or a status. Any other refusal counts as no. An outage rejects. */
async function failsWith(expected: string | number, request: Promise<unknown>): Promise<boolean> {
  try {
    await request;
    return false;
  } catch (error) {
    const { code, status } = error as Failure;
    if (code === expected || status === expected) return true;
    if (code === "PERMISSION_DENIED" || code === "NO_SPACE") return false;
    throw error;
  }
}
