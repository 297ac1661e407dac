/** Previews an undo, asks for confirmation, and reports the keys that were left out. */
import { html, useEffect, useState } from "./html.js";
import { keyLabel } from "./bytes.js";
import { Pager } from "./components.js";
import { Problem } from "./problem.js";
import { openDialog } from "./dialog.js";
import { count, plural, toSentence } from "./format.js";
import { periodically, useRead, useSlice } from "./hooks.js";
import { withTime } from "./revision-times.js";
import { navigate } from "./router.js";
import { keysHash } from "./routes.js";
import { chooseSelection, chosenSelection, isSelected, selectionOf } from "./selection.js";
import { animate, change, notify, state } from "./store.js";
import { applyPlan, planUndo, problemOf } from "./undo-plan.js";
import { isKept, LeftOutStep, UndoStep } from "./undo-step.js";

const PAGE = 6;
const ACTIONS = {
  changed: (keys) => `Keep ${keys} that changed later.`,
  create: (keys) => `Create ${keys} again.`,
  update: (keys) => `Write the earlier value of ${keys}.`,
  delete: (keys) => `Delete ${keys} that did not exist then.`,
  lock: (keys) => `Leave out ${keys} of locks and elections.`,
  maybe_lock: (keys) => `Leave out ${keys} that may belong to a lock or an election.`,
  lease_ended: (keys) => `Leave out ${keys} whose lease or TTL has ended.`,
};

/** Shows a message with a button that takes back `revision` in `target`. */
export function offerUndo(text, revision, target) {
  notify(text, false, { title: "Undo", run: () => askToUndoChange(revision, [target]) });
}

/**
 * Previews taking back `revision` in the first of `targets`. The alternatives return
 * each target to its state before that revision.
 */
export function askToUndoChange(revision, targets) {
  return askToTakeBack({ revision: revision - 1, change: revision }, targets);
}

/** As `askToUndoChange`, for a series of deletes. Each is `{ key, revision }`, newest first. */
export function askToUndoDeletes(deletes, targets) {
  const span = { revision: deletes.at(-1).revision - 1, change: deletes[0].revision };
  return askToTakeBack({ ...span, deletedKeys: new Set(deletes.map(({ key }) => key)) }, targets);
}

function askToTakeBack(wanted, targets) {
  const returns = targets.map((target) => ({ ...wanted, target }));
  const onlyChange = { ...returns[0], isOnlyChange: true };
  return planAndAsk(onlyChange, [onlyChange, ...returns]);
}

/** `wanted` is an argument of `planUndo`. The dialog offers the other `choices` in its place. */
export function planAndAsk(wanted, choices = []) {
  const alternatives = choices
    .filter((each) => each !== wanted)
    .map((each) => ({ title: alternativeTitleOf(each), run: () => planAndAsk(each, choices) }));
  return askToUndo((signal) => planUndo(wanted, signal), alternatives);
}

function alternativeTitleOf({ target, isOnlyChange }) {
  if (isOnlyChange) return "Preview only this change";
  return `Preview ${nameOf(target)} before this change (also reverts later changes)`;
}

function titleOf(plan) {
  const { target, revision } = plan;
  if (!plan.isOnlyChange) return `Return ${nameOf(target)} to revision ${withTime(revision)}?`;
  const scope = target.prefix === "" ? "" : ` in ${nameOf(target)}`;
  const last = withTime(plan.change);
  if (plan.deletedKeys === undefined) return `Take back revision ${last}${scope}?`;
  return `Take back the deletes of revisions ${withTime(revision + 1)} to ${last}${scope}?`;
}

function nameOf({ key, prefix }) {
  return keyLabel(key ?? prefix) || "all keys";
}

/** Opens the preview of the plan that `read(signal)` returns. It works while editing is off. */
export async function askToUndo(read, alternatives = []) {
  const body = html`<p class="hint" role="status">Loading the preview…</p>`;
  const dialog = openDialog({ title: "Preparing the undo", body, isWide: true });
  addEventListener("popstate", dialog.cancel);
  try {
    const plan = await read(dialog.signal);
    const problem = await problemOf(plan);
    dialog.update({ ...previewOf(plan, { problem, dialog }), alternatives });
  } catch (error) {
    if (!dialog.signal.aborted) notify(toSentence(error.message), true);
    dialog.cancel();
  }
  removeEventListener("popstate", dialog.cancel);
}

function previewOf(plan, { problem, dialog }) {
  const { steps } = plan;
  const byAction = Object.groupBy(steps, ({ action, reason }) => reason ?? action);
  const job = { total: steps.length, written: new Map(), leftOut: [], isStarted: false };
  const hasWrites = steps.some(({ action }) => action !== "skip");
  const lostTtls = (byAction.update ?? []).filter(({ addedTtls }) => addedTtls < 0).length;
  const warning = warningOf(plan);
  const onRoom = () => dialog.update(previewOf(plan, { problem: null, dialog }));
  return {
    title: titleOf(plan),
    text: hasWrites
      ? "A key that another client changes meanwhile is reported, and not overwritten."
      : "There is nothing to write.",
    body: html`
      <ul class="steps">
        ${Object.entries(ACTIONS).map(([action, text]) => {
          return byAction[action] && html`<li>${text(plural(byAction[action].length, "key"))}</li>`;
        })}
        ${lostTtls > 0 && html`<li>Remove the TTL of ${plural(lostTtls, "key")}.</li>`}
      </ul>
      ${warning && html`<p class="problem warning">${warning}</p>`}
      <${Keys} Item=${UndoStep} items=${laterChangesFirst(steps).map((step) => ({ plan, step }))} />
      ${problem && html`<${NoRoom} plan=${plan} problem=${problem} onRoom=${onRoom} />`}
      <${Progress} job=${job} />
    `,
    action: hasWrites && !problem && (state.isUnlocked ? "Undo" : "Enable editing and undo"),
    isDanger: true,
    run: (_, { signal }) => write(plan, job, signal),
  };
}

/** The route that compares the target with its state before an undo. */
function reviewRoute(target, revision) {
  return { ...target, revision, view: "compare", select: "none" };
}

function laterChangesFirst(steps) {
  const isLater = (step) => step.revertsLater || isKept(step);
  return [...steps.filter(isLater), ...steps.filter((step) => !isLater(step))];
}

/** Returns the warning for a plan that reverts later changes, or null. */
function warningOf({ target, revision, steps }) {
  const later = steps.filter(({ revertsLater }) => revertsLater).length;
  if (later > 0) return `This also reverts the later changes of ${plural(later, "key")}.`;
  // The review of a single key has no selection that could leave out a later change.
  const own = target.key === undefined ? null : chosenSelection(reviewRoute(target, revision));
  if (own === null || steps.every((step) => isKept(step) || isSelected(own, step))) return null;
  return "This also reverts a change that came after your undo.";
}

/** Shows why the plan does not fit the quotas, until it does. */
function NoRoom({ plan, problem, onRoom }) {
  const { data = problem } = useRead(() => problemOf(plan), [], periodically());
  useEffect(() => {
    if (data === null) onRoom();
  }, [data]);
  return html`<${Problem} error=${data && `${toSentence(data)} Make room first.`} />`;
}

async function write(plan, job, signal) {
  let failure = null;
  change({ isUnlocked: true });
  // Other clients may have used the space since the preview.
  const problem = await problemOf(plan);
  signal.throwIfAborted();
  if (problem !== null) throw new Error(`${problem}: nothing was changed`);
  job.isStarted = true;
  try {
    for await (const outcome of applyPlan(plan, signal)) {
      const { step, result, revision } = outcome;
      if (result === "done") job.written.set(step.key, step.action === "delete" ? 0 : revision);
      else job.leftOut.push(outcome);
    }
  } catch (error) {
    failure = error;
  }
  report(plan, job, failure);
}

function report({ target, revision, present, steps }, { written, leftOut }, failure) {
  const text = `Returned ${plural(written.size, "key")} to revision ${withTime(revision)}`;
  const review = reviewRoute(target, present);
  if (written.size > 0) {
    chooseSelection(review, written);
    notify(text, false, { title: "Review or revert", run: () => navigate(keysHash(review)) });
  }
  change({ isTimeBarOpen: false });
  if (failure === null) navigate(keysHash(target));
  else {
    // The comparison also lists keys that were not in the plan, so it selects only the plan's.
    const rest = { ...target, revision, view: "compare", select: "none" };
    chooseSelection(rest, selectionOf(steps));
    navigate(keysHash(rest));
  }
  if (failure === null && leftOut.length === 0) return;
  openDialog({
    ...summaryOf(text, { written, leftOut }, failure),
    body: html`<${Problem} error=${failure} /><${Keys} Item=${LeftOutStep} items=${leftOut} />`,
    cancel: "Close",
  });
}

/** The title and text for an undo that is not complete. `returned` says what it has written. */
function summaryOf(returned, { written, leftOut }, failure) {
  if (failure === null) {
    const title = `Undo finished, with ${plural(leftOut.length, "key")} left out`;
    return { title, text: `${returned}.` };
  }
  if (failure.outcome !== "unknown") {
    return { title: "The undo has stopped", text: `${returned}. Undo again to continue.` };
  }
  const subject = written.size === 0 ? "The change" : `${returned}. A further change`;
  const advice = "Undo again to continue with the keys that are still selected.";
  return {
    title: "The undo was not confirmed",
    text: `${subject} may have been applied. ${advice}`,
  };
}

function Keys({ Item, items }) {
  const { shown, pager } = useSlice(items, PAGE);
  return html`
    <ul class="undo-keys">
      ${shown.map((item) => html`<li key=${item.step.key}><${Item} ...${item} /></li>`)}
    </ul>
    <${Pager} label="keys of the undo" ...${pager} />
  `;
}

function Progress({ job }) {
  const [done, setDone] = useState(null);
  useEffect(
    () => animate(() => job.isStarted && setDone(job.written.size + job.leftOut.length)),
    [],
  );
  if (done === null) return null;
  return html`<p class="hint">
    ${count(done)} of ${plural(job.total, "key")}<progress max=${job.total} value=${done} />
  </p>`;
}
