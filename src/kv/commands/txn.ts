/**
 * Applies transactions in three phases: evaluate all compares, including nested ones; check for
 * errors and limits; then write. So a transaction is applied atomically, at one revision.
 */
import { must, unreachable } from "../../lib/assert.ts";
import { bytesOf, byteString } from "../../lib/bytes.ts";
import { answer, itemOf, type RangeResult } from "../mvcc/answer.ts";
import { type Keys, problemOfPut, putKey, removeRange } from "./changes.ts";
import { holds } from "./compare.ts";
import type { RevisionProblem } from "../mvcc/keyspace.ts";
import type { Operation, Txn } from "./operation.ts";
import type { Query } from "../mvcc/query.ts";
import { complete, readQuery } from "../mvcc/range.ts";
import { type Leaf, ReadBudget } from "./read-budget.ts";
import type { OperationResult, TxnResult } from "./result.ts";
import type { Rules } from "../rules.ts";
import { keyValueOf, metadataOf, valueOf } from "../mvcc/version.ts";

/** The errors with which a well-formed transaction can fail. It then changes nothing. */
export type TxnProblem =
  | "TXN_TOO_LARGE"
  | "KEY_NOT_FOUND"
  | "LEASE_NOT_FOUND"
  | "NOT_A_NUMBER"
  | RevisionProblem;

/** The operations to run, after the compares have selected the branches. */
interface Plan {
  readonly succeeded: boolean;
  readonly steps: readonly Step[];
}

type Step = Leaf | { readonly type: "txn"; readonly plan: Plan };

export interface Moment {
  /** The revision that any writes get. */
  readonly revision: number;
  /** Cluster time. */
  readonly time: number;
}

interface Manner extends Moment {
  /** Whether the deleted ranges have too many keys to delete them individually. */
  readonly areMany: boolean;
}

/** Applies a transaction, or returns an error code. */
export function runTxn(
  keys: Keys,
  txn: Txn,
  { rules, revision, time }: Moment & { readonly rules: Rules },
): TxnResult | TxnProblem {
  const budget = new ReadBudget(keys.keyspace, rules);
  const plan = judge(txn, budget);
  const leaves = leavesOf(plan);
  budget.take(leaves);
  if (budget.isSpent) return "TXN_TOO_LARGE";
  const areMany = deletesIn(keys, leaves) > keys.keyspace.deletedSinglyMax;
  return problemIn(keys, plan) ?? carryOut(keys, plan, { revision, time, areMany });
}

/** The number of keys in all deleted ranges. Overlapping ranges count a key more than once. */
function deletesIn({ keyspace }: Keys, leaves: readonly Leaf[]): number {
  let count = 0;
  for (const leaf of leaves) {
    if (leaf.type !== "delete" || leaf.end === undefined) continue;
    count += keyspace.sumsOf(leaf).count;
  }
  return count;
}

function judge({ compares, success, failure }: Txn, budget: ReadBudget): Plan {
  const succeeded = compares.every((compare) => {
    const found = budget.compared(compare);
    return found.length === 0 ? holds(compare, null) : found.every((live) => holds(compare, live));
  });
  const steps = (succeeded ? success : failure).map((operation): Step => {
    return operation.type === "txn" ? { type: "txn", plan: judge(operation, budget) } : operation;
  });
  return { succeeded, steps };
}

/** Flattens a plan into its operations, in execution order. */
function leavesOf({ steps }: Plan, leaves: Leaf[] = []): readonly Leaf[] {
  for (const step of steps) {
    if (step.type === "txn") leavesOf(step.plan, leaves);
    else leaves.push(step);
  }
  return leaves;
}

function problemIn(keys: Keys, { steps }: Plan): TxnProblem | null {
  for (const step of steps) {
    const problem = problemOf(keys, step);
    if (problem !== null) return problem;
  }
  return null;
}

function problemOf(keys: Keys, step: Step): TxnProblem | null {
  switch (step.type) {
    case "put":
      return problemOfPut(keys, step);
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

function carryOut(keys: Keys, { succeeded, steps }: Plan, manner: Manner): TxnResult {
  return { succeeded, results: steps.map((step) => carryOutStep(keys, step, manner)) };
}

function carryOutStep(keys: Keys, step: Step, manner: Manner): OperationResult {
  switch (step.type) {
    case "put": {
      const before = step.returnPrevious ? keys.keyspace.get(step.key) : null;
      const current = metadataOf(putKey(keys, step, manner));
      return { type: "put", current, previous: before === null ? null : keyValueOf(before) };
    }
    case "delete": {
      const previous = step.returnPrevious ? keys.keyspace.liveIn(step).map(keyValueOf) : [];
      return { type: "delete", deleted: removeRange(keys, step, manner), previous };
    }
    case "get":
      return { type: "get", ...read(keys, step) };
    case "increment": {
      const value = incremented(keys, step) ?? 0;
      const lease = { kind: "keep" } as const;
      const write = { key: step.key, value: bytesOf(String(value)), lease };
      return { type: "increment", value, current: metadataOf(putKey(keys, write, manner)) };
    }
    case "txn":
      return { type: "txn", ...carryOut(keys, step.plan, manner) };
    default:
      return unreachable(step);
  }
}

/** The read budget has bounded the work. */
function read({ keyspace }: Keys, query: Query): RangeResult {
  const isPlain = query.end === undefined && query.revision === undefined;
  if (isPlain) return answer(keyspace.liveIn(query), query);
  const { revision = keyspace.revision } = query;
  const slices = readQuery(keyspace.index, { query, revision, bytesMax: Number.POSITIVE_INFINITY });
  const { versions, count, more } = must(complete(slices), "no result is too large");
  return { items: versions.map((version) => itemOf(version, query)), count, more };
}

/** The counter's new value, or null if the old or the new value is not a safe integer. */
function incremented(
  { keyspace }: Keys,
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
