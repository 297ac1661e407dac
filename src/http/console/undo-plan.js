/** Plans and writes an undo with the logic of `quorate undo`, which is served as undo.js. */
import { request } from "./api.js";
import { transact } from "./key-api.js";
import { applySteps, bytesWrittenBy, keysAt, stepsBetween } from "./undo.js";
import { quotaProblem } from "./undo-quotas.js";
import { readHistory } from "./revision-times.js";
import { refresh, state } from "./store.js";

/**
 * A plan keeps this many bytes of earlier values, so that a compaction cannot interrupt its writes.
 * A larger plan reads them again.
 */
const KEPT_BYTES_MAX = 256 * 1024 * 1024;
/** A larger transaction gets a node's longest timeout, as the members' links may be narrow. */
const QUICK_BYTES_MAX = 256 * 1024;

/** Yields the keys of `{ key }` or `{ prefix }` at a revision, from the node's own state. */
function keysOf({ target, present }, revision, signal) {
  // Behind a proxy, `present` may come from another node, which this one must catch up with.
  const query = `&consistency=stale&min_revision=${present}`;
  const send = (method, path, body) => {
    return request(path + query, { method, body, signal });
  };
  return keysAt(send, { ...target, revision });
}

function stepsOf(plan, signal) {
  return stepsBetween(keysOf(plan, plan.revision, signal), keysOf(plan, plan.present, signal));
}

async function changedKeys({ target, changedAt }, signal) {
  const steps = stepsOf({ target, revision: changedAt - 1, present: changedAt }, signal);
  return new Set(await Array.fromAsync(steps, ({ key }) => key));
}

/**
 * Compares `target` at `revision` with its state at `present`, or else now. Returns the plan: these
 * three, and the `steps` that undo the changes in between. With `changedAt`, the plan has only the
 * keys that this revision has changed.
 */
export async function planUndo({ onStep = () => {}, ...wanted }, signal) {
  wanted.present ??= (await readHistory({ min_revision: state.minRevision }, signal)).revision;
  const only = wanted.changedAt === undefined ? null : await changedKeys(wanted, signal);
  const steps = [];
  let size = 0;
  for await (const step of stepsOf(wanted, signal)) {
    if (only?.has(step.key) === false) continue;
    size += step.value.length;
    steps.push(size <= KEPT_BYTES_MAX ? step : { ...step, value: null });
    onStep();
  }
  return { ...wanted, steps, hasValues: size <= KEPT_BYTES_MAX };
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
  let revision;
  const send = async (_method, path, body) => {
    // Checked between requests, so that every write that was sent is counted.
    signal.throwIfAborted();
    const query = bytesWrittenBy(body) > QUICK_BYTES_MAX ? "?timeout=60s" : "";
    const response = await transact(path + query, body);
    revision = response.revision;
    return response;
  };
  try {
    const readSteps = () => (plan.hasValues ? plan.steps : stepsWithValues(plan, signal));
    for await (const outcome of applySteps(send, readSteps)) yield { ...outcome, revision };
  } finally {
    refresh(revision);
  }
}
