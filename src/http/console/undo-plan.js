/** Plans and writes an undo with the logic of `quorate undo`, which is served as undo.js. */
import { request } from "./api.js";
import { keysAt, stepsBetween, stepsOfChange } from "./undo.js";
import { quotaProblem } from "./undo-quotas.js";
import { applySteps } from "./undo-writes.js";
import { writingOf } from "./undo-writing.js";
import { readHistory } from "./revision-times.js";
import { refresh, state } from "./store.js";

/**
 * A plan keeps this many bytes of earlier values, so that a compaction cannot interrupt its writes.
 * A larger plan reads them again.
 */
const KEPT_BYTES_MAX = 256 * 1024 * 1024;

/** Yields the keys of `{ key }` or `{ prefix }` at a revision, from the node's own state. */
function keysOf({ target, present }, revision, signal) {
  // Behind a proxy, `present` may come from another node, which this one must catch up with.
  const query = `&consistency=stale&min_revision=${present}`;
  const send = (method, path, body) => {
    return request(path + query, { method, body, signal });
  };
  return keysAt(send, { ...target, revision });
}

async function* stepsOf(plan, signal) {
  const { revision, change, present, isOnlyChange } = plan;
  const [before, current] = [keysOf(plan, revision, signal), keysOf(plan, present, signal)];
  if (!isOnlyChange) return yield* stepsBetween(before, current);
  const states = { revision: change, before, after: keysOf(plan, change, signal), current };
  for await (const step of stepsOfChange(states)) if (!isOutside(plan, step)) yield step;
}

/** Whether a step's key is not among the deletes that the user has chosen. */
function isOutside({ deletedKeys }, { key }) {
  return deletedKeys !== undefined && !deletedKeys.has(key);
}

/** The keys that differ from what the plan's change left. */
async function keysChangedLater({ target, change, present }, signal) {
  const steps = stepsOf({ target, revision: change, present }, signal);
  return new Set(await Array.fromAsync(steps, ({ key }) => key));
}

/**
 * Plans to return `target` to `revision`. Returns the plan: its arguments, the current revision as
 * `present`, and the `steps`.
 *
 * `change` is the revision after `revision`, if the user has chosen that change. With
 * `isOnlyChange`, the steps take back nothing else. Without it, a step that also reverts a later
 * change has `revertsLater`.
 *
 * With `deletedKeys`, the change is a series of deletes, and `change` is its last revision.
 */
export async function planUndo({ onStep = () => {}, ...wanted }, signal) {
  const { revision: present } = await readHistory({ min_revision: state.minRevision }, signal);
  const plan = { ...wanted, present };
  const mayRevertLater = plan.change !== undefined && !plan.isOnlyChange;
  const later = mayRevertLater ? await keysChangedLater(plan, signal) : new Set();
  const steps = [];
  let size = 0;
  for await (const step of stepsOf(plan, signal)) {
    size += step.value.length;
    const value = size <= KEPT_BYTES_MAX ? step.value : null;
    const isLater = later.has(step.key) || isOutside(plan, step);
    steps.push({ ...step, value, revertsLater: step.action !== "skip" && isLater });
    onStep();
  }
  return { ...plan, steps, hasValues: size <= KEPT_BYTES_MAX };
}

/** Resolves to the reason why the plan does not fit the quotas, or to null. */
export function problemOf({ target, steps }) {
  return quotaProblem((method, path) => request(path, { method }), [target], steps);
}

async function* stepsWithValues(plan, signal) {
  const keys = new Set(plan.steps.map(({ key }) => key));
  for await (const step of stepsOf(plan, signal)) if (keys.has(step.key)) yield step;
}

/**
 * Writes the plan's steps, and yields `{ step, result, revision }` for each. `revision` is that of
 * the write. Throws ApiError.
 */
export async function* applyPlan(plan, signal) {
  const readSteps = () => (plan.hasValues ? plan.steps : stepsWithValues(plan, signal));
  let revision;
  try {
    for await (const outcome of applySteps(writingOf(plan, signal), readSteps)) {
      revision = outcome.revision ?? revision;
      yield outcome;
    }
  } finally {
    refresh(revision);
  }
}
