/**
 * Normalizes every operation to a task: a transaction with compares and two branches, on numbered
 * keys. A get becomes a single step, and a conditional put becomes a version compare.
 */
import type { AnyOperation, Operation, StepResult, TxnOperation, TxnStep } from "./history.ts";
import { Keys } from "./keys.ts";
import type { Comparison } from "./model.ts";

/** A step with its reported result, which is null if there was none. */
export type Step =
  | { readonly kind: "get"; readonly at: number; readonly reported: StepResult | null }
  | {
      readonly kind: "put";
      readonly at: number;
      readonly value: string;
      readonly lease: string | null;
      readonly reported: StepResult | null;
    }
  | {
      readonly kind: "increment";
      readonly at: number;
      readonly by: number;
      readonly reported: StepResult | null;
    }
  | {
      readonly kind: "delete";
      readonly keys: readonly number[];
      readonly reported: StepResult | null;
    }
  | {
      readonly kind: "range";
      readonly keys: readonly number[];
      readonly limit: number;
      readonly items: ReadonlyMap<number, StepResult>;
      readonly count: number | null;
    }
  | { readonly kind: "expire"; readonly keys: readonly number[]; readonly lease: string };

export type ComparisonAt = Comparison & { readonly at: number };

export interface Task {
  readonly operation: AnyOperation;
  readonly compares: readonly ComparisonAt[];
  readonly success: readonly Step[];
  readonly failure: readonly Step[];
  /** Which branch ran, in which case the other is empty; null if there was no response. */
  readonly succeeded: boolean | null;
  /** Whether the response reports a change. */
  readonly writes: boolean;
  /** The revision of the change; null if there was none or it is unknown. */
  readonly revision: number | null;
  /** The revision that was read; null for a write, or if it is unknown. */
  readonly readAt: number | null;
  /** The store's revision at the time of the read, if reported. */
  readonly storeRevision: number | null;
}

/**
 * Converts a history to tasks, without failed operations and reads that got no response.
 * `ignoreRevisions` removes all revisions from the responses.
 */
export function tasksOf(
  operations: readonly AnyOperation[],
  keys: Keys,
  { ignoreRevisions = false }: { readonly ignoreRevisions?: boolean } = {},
): Task[] {
  return operations.flatMap((operation) => {
    const { op, outcome } = operation;
    if (outcome === "failed") return [];
    if (outcome === "unknown" && (op === "get" || op === "range")) return [];
    const task = taskOf(operation, keys);
    return [ignoreRevisions ? withoutRevisions(task) : task];
  });
}

/** The keys that a task reads or writes, unsorted and possibly with duplicates. */
export function keysOf({ compares, success, failure }: Task): number[] {
  const steps = [...success, ...failure].flatMap((step) =>
    "keys" in step ? [...step.keys] : [step.at],
  );
  return [...compares.map(({ at }) => at), ...steps];
}

function taskOf(operation: AnyOperation, keys: Keys): Task {
  switch (operation.op) {
    case "txn":
      return txnTask(operation, keys);
    case "expire": {
      const { lease } = operation.in;
      return {
        ...withoutResponse(operation),
        success: [{ kind: "expire", keys: keys.of(lease), lease }],
      };
    }
    case "range": {
      const { in: input, out } = operation;
      const items = new Map(out?.items.map((item) => [keys.numberOf(item.key), resultOf(item)]));
      const { prefix, limit = Number.POSITIVE_INFINITY } = input;
      const named = prefix === undefined ? keys.numbersOf(input.keys ?? []) : keys.under(prefix);
      const count = out?.count ?? null;
      const storeRevision = out?.storeRevision ?? null;
      const success: Step[] = [{ kind: "range", keys: named, limit, items, count }];
      const readAt = input.at ?? storeRevision;
      return { ...withoutResponse(operation), success, succeeded: true, readAt, storeRevision };
    }
    case "get":
    case "put":
    case "delete":
    case "increment":
      return keyTask(operation, keys);
  }
}

/** The default fields of a task without a response. */
function withoutResponse(operation: AnyOperation): Task {
  return {
    operation,
    compares: [],
    success: [],
    failure: [],
    succeeded: null,
    writes: false,
    revision: null,
    readAt: null,
    storeRevision: null,
  };
}

function keyTask(operation: Operation, keys: Keys): Task {
  const { key, op, in: input, out, outcome } = operation;
  const at = keys.numberOf(key);
  const reported = out === undefined ? null : resultOf(out);
  const wanted = stepOf(stepBy(operation), keys, outcome === "ok" ? reported : null);
  const compares: ComparisonAt[] =
    input.ifVersion === undefined
      ? []
      : [{ at, target: "version", relation: "=", to: input.ifVersion }];
  const task = { ...withoutResponse(operation), compares };
  if (out === undefined) return { ...task, success: [wanted] };
  const storeRevision = out.storeRevision ?? null;
  const readAt = storeRevision ?? out.revision ?? null;
  if (outcome === "refused") {
    const failure: Step[] = [{ kind: "get", at, reported }];
    return { ...task, failure, succeeded: false, readAt, storeRevision };
  }
  const success = [wanted];
  if (op === "get" || (op === "delete" && out.deleted === 0)) {
    return { ...task, success, succeeded: true, readAt, storeRevision };
  }
  const revision = out.revision ?? null;
  return { ...task, success, succeeded: true, writes: true, revision };
}

function stepBy({ op, key, in: { value = "", lease, by = 0 } }: Operation): TxnStep {
  if (op === "put") return { op, key, value, lease };
  return op === "increment" ? { op, key, by } : { op, key };
}

function txnTask(operation: TxnOperation, keys: Keys): Task {
  const { in: input, out } = operation;
  const list = (steps: readonly TxnStep[], results: readonly StepResult[] | null) =>
    steps.map((step, i) => stepOf(step, keys, results?.[i] ?? null));
  const compares = input.compare.map(({ key, ...compare }) => {
    return { ...compare, at: keys.numberOf(key) };
  });
  const task = { ...withoutResponse(operation), compares };
  if (out === undefined) {
    return { ...task, success: list(input.success, null), failure: list(input.failure, null) };
  }
  const { succeeded, results } = out;
  const done = list(succeeded ? input.success : input.failure, results);
  const writes = done.some((step) => isChange(step));
  const revision = out.revision ?? null;
  return {
    ...task,
    ...(succeeded ? { success: done } : { failure: done }),
    succeeded,
    writes,
    revision: writes ? revision : null,
    readAt: writes ? null : revision,
    storeRevision: writes ? null : revision,
  };
}

function isChange(step: Step): boolean {
  if (step.kind === "delete") return step.reported?.deleted !== 0;
  return step.kind === "put" || step.kind === "increment";
}

function stepOf(step: TxnStep, keys: Keys, reported: StepResult | null): Step {
  switch (step.op) {
    case "get":
      return {
        kind: "get",
        at: keys.numberOf(step.key),
        reported: hasReadResult(reported) ? reported : null,
      };
    case "put": {
      const { value, lease = null } = step;
      return { kind: "put", at: keys.numberOf(step.key), value, lease, reported };
    }
    case "increment":
      return { kind: "increment", at: keys.numberOf(step.key), by: step.by, reported };
    case "delete":
      return { kind: "delete", keys: [keys.numberOf(step.key)], reported };
    case "deletePrefix":
      return { kind: "delete", keys: keys.under(step.prefix), reported };
  }
}

/** A replayed idempotent response omits the results of reads. */
function hasReadResult(reported: StepResult | null): boolean {
  return reported?.version !== undefined || reported?.value !== undefined;
}

function resultOf({ version, revision, value, deleted }: StepResult): StepResult {
  return { version, revision, value, deleted };
}

function withoutRevisions(task: Task): Task {
  const hidden = (reported: StepResult | null) =>
    reported === null ? null : { ...reported, revision: undefined };
  const hide = (step: Step): Step => {
    if (step.kind === "expire") return step;
    if (step.kind !== "range") return { ...step, reported: hidden(step.reported) };
    const items = [...step.items].map(([at, reported]) => {
      return [at, { ...reported, revision: undefined }] as const;
    });
    return { ...step, items: new Map(items) };
  };
  const success = task.success.map(hide);
  const failure = task.failure.map(hide);
  return { ...task, success, failure, revision: null, readAt: null, storeRevision: null };
}
