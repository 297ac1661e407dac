/** Previews an undo, asks for confirmation, and reports the keys that were left out. */
import { html, useEffect, useState } from "./html.js";
import { keyLabel } from "./bytes.js";
import { Pager, Problem } from "./components.js";
import { openDialog } from "./dialog.js";
import { count, plural, toSentence } from "./format.js";
import { useSlice } from "./hooks.js";
import { withTime } from "./revision-times.js";
import { navigate } from "./router.js";
import { keysHash } from "./routes.js";
import { animate, change, notify, state } from "./store.js";
import { applyPlan, planUndo, problemOf } from "./undo-plan.js";
import { LeftOutStep, UndoStep } from "./undo-step.js";

const PAGE = 6;
const ACTIONS = {
  create: (keys) => `Create ${keys} again.`,
  update: (keys) => `Write the earlier value of ${keys}.`,
  delete: (keys) => `Delete ${keys} that did not exist then.`,
  lock: (keys) => `Leave out ${keys} of locks and elections.`,
  maybe_lock: (keys) => `Leave out ${keys} that may belong to a lock or an election.`,
  lease_ended: (keys) => `Leave out ${keys} whose lease or TTL has ended.`,
};

/** Shows a message with a button that undoes the changes of `target` in the given revisions. */
export function offerUndo(text, wanted) {
  notify(text, false, { title: "Undo", run: () => planAndAsk(wanted) });
}

/** `wanted` is an argument of `planUndo`. The dialog offers the other `choices` in its place. */
export function planAndAsk(wanted, choices = []) {
  const alternatives = choices
    .filter((each) => each !== wanted)
    .map((each) => ({
      title: `Preview ${nameOf(each)}`,
      run(close) {
        close();
        return planAndAsk(each, choices);
      },
    }));
  return askToUndo(planUndo(wanted), alternatives);
}

function nameOf({ target, changedAt }) {
  if (changedAt !== undefined) return "only the keys of this change";
  return keyLabel(target.key ?? target.prefix) || "all keys";
}

/** Opens the preview of a plan, or of the promise of one. It works while editing is off. */
export async function askToUndo(planned, alternatives = []) {
  try {
    const plan = await planned;
    preview(plan, await problemOf(plan), alternatives);
  } catch (error) {
    notify(toSentence(error.message), true);
  }
}

function preview(plan, problem, alternatives) {
  const { revision, steps } = plan;
  const byAction = Object.groupBy(steps, ({ action, reason }) => reason ?? action);
  const job = { total: steps.length, done: 0, leftOut: [], isStarted: false };
  const stop = new AbortController();
  const hasWrites = steps.some(({ action }) => action !== "skip");
  openDialog({
    title: `Return ${nameOf(plan)} to revision ${withTime(revision)}?`,
    text: hasWrites
      ? "A key that another client changes meanwhile is reported, and not overwritten."
      : "There is nothing to write.",
    body: html`
      <ul class="steps">
        ${Object.entries(ACTIONS).map(([action, text]) => {
          return byAction[action] && html`<li>${text(plural(byAction[action].length, "key"))}</li>`;
        })}
      </ul>
      <${Keys} Item=${UndoStep} items=${steps.map((step) => ({ plan, step }))} />
      <${Problem} error=${problem && `${toSentence(problem)} Make room first.`} />
      <${Progress} job=${job} />
    `,
    action: hasWrites && !problem && (state.isUnlocked ? "Undo" : "Enable editing and undo"),
    alternatives,
    isDanger: true,
    isWide: true,
    onCancel: () => stop.abort(new Error("you cancelled it")),
    run: () => write(plan, job, stop.signal),
  });
}

async function write(plan, job, signal) {
  let failure = null;
  change({ isUnlocked: true });
  // Other clients may have used the space since the preview.
  const problem = await problemOf(plan);
  if (problem !== null) throw new Error(`${problem}: nothing was changed`);
  job.isStarted = true;
  try {
    for await (const outcome of applyPlan(plan, signal)) {
      if (outcome.result === "done") job.done += 1;
      else job.leftOut.push(outcome);
    }
  } catch (error) {
    failure = error;
  }
  const { target, revision, present } = plan;
  const text = `Returned ${plural(job.done, "key")} to revision ${withTime(revision)}`;
  const review = () => navigate(keysHash({ ...target, revision: present, view: "compare" }));
  if (job.done > 0) notify(text, false, { title: "Review or revert", run: review });
  change({ isTimeBarOpen: false });
  // A comparison selects all keys of the target, so an undo of one change continues from its row.
  const compares = failure !== null && plan.changedAt === undefined;
  navigate(keysHash(compares ? { ...target, revision, view: "compare" } : target));
  if (failure === null && job.leftOut.length === 0) return;
  const left = `${plural(job.leftOut.length, "key")} left out`;
  openDialog({
    title: failure === null ? `Undo finished, with ${left}` : "The undo has stopped",
    text: `${text}.${failure === null ? "" : " Undo again to continue."}`,
    body: html`<${Problem} error=${failure} /><${Keys} Item=${LeftOutStep} items=${job.leftOut} />`,
    cancel: "Close",
  });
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
  useEffect(() => animate(() => job.isStarted && setDone(job.done + job.leftOut.length)), []);
  if (done === null) return null;
  return html`<p class="hint">
    ${count(done)} of ${plural(job.total, "key")}<progress max=${job.total} value=${done} />
  </p>`;
}
