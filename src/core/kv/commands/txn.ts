/**
 * Applies transactions in three phases: evaluate all compares, including nested ones; check for
 * errors and limits; then write. So a transaction is applied atomically, at one revision.
 */
import { must, unreachable } from "../../../lib/assert.ts";
import { byteStringToBytes, byteString } from "../../../lib/bytes.ts";
import { rangeResultOf, toResultItem, type RangeResult } from "../mvcc/selection.ts";
import { type KeysAndLeases, checkPut, putKey, removeRange } from "./changes.ts";
import { evaluateComparison } from "./compare.ts";
import type { RevisionProblem } from "../mvcc/keyspace.ts";
import type { Operation, Txn } from "./operation.ts";
import type { Query } from "../mvcc/query.ts";
import { runToCompletion, readQuery } from "../mvcc/range.ts";
import { type LeafOperation, ReadBudget } from "./read-budget.ts";
import type { OperationResult, TxnResult } from "./result.ts";
import { type ExceededQuota, exceededQuota, type NetWrites } from "../prefix-growth.ts";
import type { PrefixQuotas } from "../prefix-quotas.ts";
import type { Rules } from "../rules.ts";
import { keyValueOf, metadataOf, valueOf } from "../mvcc/version.ts";

/** The errors with which a well-formed transaction can fail. It then changes nothing. */
export type TxnProblem =
  "TXN_TOO_LARGE" | "KEY_NOT_FOUND" | "LEASE_NOT_FOUND" | "NOT_A_NUMBER" | RevisionProblem;

/** The operations to run, after the compares have selected the branches. */
interface Plan {
  readonly succeeded: boolean;
  readonly steps: readonly Step[];
}

type Step = LeafOperation | { readonly type: "txn"; readonly plan: Plan };

export interface WritePoint {
  /** The revision that any writes get. */
  readonly revision: number;
  /** Cluster time. */
  readonly time: number;
}

interface TxnOptions extends WritePoint {
  readonly rules: Rules;
  readonly quotas: PrefixQuotas;
}

interface WriteContext extends WritePoint {
  /** Whether the deleted ranges have too many keys to delete them individually. */
  readonly isBulk: boolean;
}

/** Applies a transaction, or returns an error code or the prefix quota that refuses it. */
export function runTxn(
  keys: KeysAndLeases,
  txn: Txn,
  { rules, quotas, revision, time }: TxnOptions,
): TxnResult | TxnProblem | ExceededQuota {
  const budget = new ReadBudget(keys.keyspace, rules);
  const plan = planTxn(txn, budget);
  const leaves = leavesOf(plan);
  budget.take(leaves);
  if (budget.isSpent) return "TXN_TOO_LARGE";
  const isBulk = deletesIn(keys, leaves) > keys.keyspace.bulkDeleteThreshold;
  return (
    problemIn(keys, plan) ??
    (quotas.size === 0 ? null : exceededQuota(keys.keyspace, quotas, netWritesOf(keys, leaves))) ??
    executePlan(keys, plan, { revision, time, isBulk })
  );
}

function netWritesOf(keys: KeysAndLeases, leaves: readonly LeafOperation[]): NetWrites {
  const puts = leaves.flatMap((leaf) => {
    const { type, key } = leaf;
    if (type === "increment") return { key, valueBytes: String(incremented(keys, leaf)).length };
    return type === "put" && leaf.value !== "keep" ? { key, valueBytes: leaf.value.length } : [];
  });
  return { puts, deletes: leaves.filter(({ type }) => type === "delete") };
}

/** The number of keys in all deleted ranges. Overlapping ranges count a key more than once. */
function deletesIn({ keyspace }: KeysAndLeases, leaves: readonly LeafOperation[]): number {
  let count = 0;
  for (const leaf of leaves) {
    if (leaf.type !== "delete" || leaf.end === undefined) continue;
    count += keyspace.sumsOf(leaf).count;
  }
  return count;
}

function planTxn({ compares, success, failure }: Txn, budget: ReadBudget): Plan {
  const succeeded = compares.every((compare) => {
    const found = budget.compared(compare);
    return found.length === 0
      ? evaluateComparison(compare, null)
      : found.every((live) => evaluateComparison(compare, live));
  });
  const steps = (succeeded ? success : failure).map((operation): Step => {
    return operation.type === "txn" ? { type: "txn", plan: planTxn(operation, budget) } : operation;
  });
  return { succeeded, steps };
}

/** Flattens a plan into its operations, in execution order. */
function leavesOf({ steps }: Plan, leaves: LeafOperation[] = []): readonly LeafOperation[] {
  for (const step of steps) {
    if (step.type === "txn") leavesOf(step.plan, leaves);
    else leaves.push(step);
  }
  return leaves;
}

function problemIn(keys: KeysAndLeases, { steps }: Plan): TxnProblem | null {
  for (const step of steps) {
    const problem = problemOf(keys, step);
    if (problem !== null) return problem;
  }
  return null;
}

function problemOf(keys: KeysAndLeases, step: Step): TxnProblem | null {
  switch (step.type) {
    case "put":
      return checkPut(keys, step);
    case "increment":
      return incremented(keys, step) === null ? "NOT_A_NUMBER" : null;
    case "txn":
      return problemIn(keys, step.plan);
    case "get":
      return step.revision === undefined ? null : keys.keyspace.problemAt(step.revision);
    case "delete":
      return null;
    default:
      return unreachable(step);
  }
}

function executePlan(
  keys: KeysAndLeases,
  { succeeded, steps }: Plan,
  context: WriteContext,
): TxnResult {
  return { succeeded, results: steps.map((step) => executeStep(keys, step, context)) };
}

function executeStep(keys: KeysAndLeases, step: Step, context: WriteContext): OperationResult {
  switch (step.type) {
    case "put": {
      const before = step.returnPrevious ? keys.keyspace.get(step.key) : null;
      const current = metadataOf(putKey(keys, step, context));
      return { type: "put", current, previous: before === null ? null : keyValueOf(before) };
    }
    case "delete": {
      const previous = step.returnPrevious ? keys.keyspace.liveIn(step).map(keyValueOf) : [];
      return { type: "delete", deleted: removeRange(keys, step, context), previous };
    }
    case "get":
      return { type: "get", ...read(keys, step) };
    case "increment": {
      const value = incremented(keys, step) ?? 0;
      const lease = { kind: "keep" } as const;
      const write = { key: step.key, value: byteStringToBytes(String(value)), lease };
      return { type: "increment", value, current: metadataOf(putKey(keys, write, context)) };
    }
    case "txn":
      return { type: "txn", ...executePlan(keys, step.plan, context) };
    default:
      return unreachable(step);
  }
}

/** Runs a query without yielding. The read budget has already limited its cost. */
function read({ keyspace }: KeysAndLeases, query: Query): RangeResult {
  const isPlain = query.end === undefined && query.revision === undefined;
  if (isPlain) return rangeResultOf(keyspace.liveIn(query), query);
  const { revision = keyspace.revision } = query;
  const slices = readQuery(keyspace.index, { query, revision, bytesMax: Number.POSITIVE_INFINITY });
  const { versions, count, more } = must(
    runToCompletion(slices),
    "the result exceeds the size limit",
  );
  return { items: versions.map((version) => toResultItem(version, query)), count, more };
}

/** The counter's new value, or null if the old or the new value is not a safe integer. */
function incremented(
  { keyspace }: KeysAndLeases,
  { key, by, initial }: Extract<Operation, { readonly type: "increment" }>,
): number | null {
  const live = keyspace.get(key);
  const text = live === null ? String(initial) : byteString(valueOf(live));
  if (!/^(0|-?[1-9]\d{0,15})$/.test(text)) return null;
  const value = Number(text) + by;
  return Number.isSafeInteger(value) && Number.isSafeInteger(Number(text)) ? value : null;
}

/** Whether neither branch contains a write. */
export function isReadOnly({ success, failure }: Txn): boolean {
  return success.every(isRead) && failure.every(isRead);
}

function isRead(operation: Operation): boolean {
  return operation.type === "get" || (operation.type === "txn" && isReadOnly(operation));
}
