/** The sequential specification of a group of keys, which applies one task at a time. */
import {
  ABSENT,
  afterIncrement,
  afterPut,
  reconcile,
  type Change,
  holds,
  identity,
  type KeyState,
} from "./model.ts";
import type { ComparisonAt, Step, Task } from "./task.ts";

export interface StoreState {
  /** Indexed by key number. */
  readonly keys: readonly KeyState[];
  /** The highest revision reported so far. */
  readonly revision: number;
}

export function emptyStore(keys: number): StoreState {
  return { keys: Array<KeyState>(keys).fill(ABSENT), revision: 0 };
}

/**
 * Returns the state after the task, or null if the task's response is impossible in this state.
 * Revisions are compared only if both are known.
 */
export function execute(state: StoreState, task: Task): StoreState | null {
  const { revision, storeRevision } = task;
  if (revision !== null && revision <= state.revision) return null;
  if (storeRevision !== null && storeRevision < state.revision) return null;
  const decided = evaluateCompares(task.compares, state.keys);
  const succeeded = task.succeeded ?? decided;
  // If the compares need an unknown revision, the response decides which branch ran.
  if (succeeded === null || (decided !== null && decided !== succeeded)) return null;
  const keys = [...state.keys];
  for (const step of succeeded ? task.success : task.failure) {
    if (!executeStep(keys, step, revision)) return null;
  }
  // A task of unknown outcome that changes nothing need not be linearized.
  const isIdle = keys.every((key, at) => key === state.keys[at]);
  if (isIdle && task.operation.outcome === "unknown") return null;
  return { keys, revision: Math.max(state.revision, revision ?? 0, storeRevision ?? 0) };
}

/** A string that is equal for equivalent states. */
export function storeIdentity({ keys, revision }: StoreState): string {
  return keys.length === 1
    ? `${revision} ${identity(keys[0] ?? ABSENT)}`
    : `${revision} ${keys.map(identity).join("\n")}`;
}

/** Whether all compares hold. Returns null if that depends on an unknown revision. */
function evaluateCompares(
  compares: readonly ComparisonAt[],
  keys: readonly KeyState[],
): boolean | null {
  let result: boolean | null = true;
  for (const compare of compares) {
    const one = holds(keys[compare.at] ?? ABSENT, compare);
    if (one === false) return false;
    if (one === null) result = null;
  }
  return result;
}

/** Applies a step to `keys` in place. Returns false if its reported result is impossible. */
function executeStep(keys: KeyState[], step: Step, revision: number | null): boolean {
  if (step.kind === "delete") return remove(keys, step);
  if (step.kind === "range") return agreesWithRange(keys, step);
  if (step.kind === "expire") {
    for (const at of step.keys) if (keys[at]?.lease === step.lease) keys[at] = ABSENT;
    return true;
  }
  const before = keys[step.at] ?? ABSENT;
  const after = afterStep(before, step, { reported: step.reported, revision });
  if (after === null) return false;
  keys[step.at] = after;
  return true;
}

/** Returns a key's state after a step, or null if the reported result is impossible. */
export function afterStep(
  before: KeyState,
  step: Extract<Step, { readonly kind: "get" | "put" | "increment" }>,
  change: Change,
): KeyState | null {
  switch (step.kind) {
    case "get":
      return step.reported === null ? before : reconcile(before, step.reported);
    case "put":
      return afterPut(before, step, change);
    case "increment":
      return afterIncrement(before, step.by, change);
  }
}

function remove(keys: KeyState[], step: Extract<Step, { readonly kind: "delete" }>): boolean {
  let deleted = 0;
  for (const at of step.keys) {
    if ((keys[at] ?? ABSENT).version > 0) deleted += 1;
    keys[at] = ABSENT;
  }
  return step.reported?.deleted === undefined || step.reported.deleted === deleted;
}

function agreesWithRange(
  keys: KeyState[],
  step: Extract<Step, { readonly kind: "range" }>,
): boolean {
  let count = 0;
  for (const at of step.keys) {
    const state = keys[at] ?? ABSENT;
    if (state.version === 0) continue;
    count += 1;
    if (count > step.limit) continue;
    const reported = step.items.get(at);
    const after = reported === undefined ? null : reconcile(state, reported);
    if (after === null) return false;
    keys[at] = after;
  }
  const isWhole = Math.min(count, step.limit) === step.items.size;
  return isWhole && (step.count === null || step.count === count);
}
