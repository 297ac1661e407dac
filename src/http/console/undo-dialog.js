/** Previews an undo, asks for confirmation, and reports the keys that were left out. */
import { html, useEffect, useState } from "./html.js";
import { keyLabel } from "./bytes.js";
import { Pager, Problem, whenUnlocked } from "./components.js";
import { openDialog } from "./dialog.js";
import { count, plural, toSentence } from "./format.js";
import { useSlice } from "./hooks.js";
import { withTime } from "./revision-times.js";
import { navigate } from "./router.js";
import { keysHash } from "./routes.js";
import { animate, notify } from "./store.js";
import { applyPlan, planUndo } from "./undo-plan.js";

const PAGE = 6;
const ACTIONS = {
  create: (keys) => `Create ${keys} again.`,
  update: (keys) => `Write the earlier value of ${keys}.`,
  delete: (keys) => `Delete ${keys} that did not exist then.`,
  skip: (keys) => `Leave out ${keys} whose lease or TTL has ended:`,
};
const REASONS = {
  changed: "changed meanwhile",
  lease_ended: "lease or TTL ended",
  too_large: "value too large",
};

/** Shows a message with a button that undoes the changes of `target` in the given revisions. */
export function offerUndo(text, wanted) {
  const run = () => whenUnlocked(() => planAndAsk(wanted));
  notify(text, false, { title: "Undo", run });
}

/** `wanted` is `{ target, revision, present }`, as for `planUndo`. */
export async function planAndAsk(wanted) {
  try {
    askToUndo(await planUndo(wanted));
  } catch (error) {
    notify(toSentence(error.message), true);
  }
}

export function askToUndo(plan) {
  const { target, revision, steps } = plan;
  const byAction = Object.groupBy(steps, ({ action }) => action);
  const skipped = (byAction.skip ?? []).map((step) => ({ step, result: "lease_ended" }));
  const job = { total: steps.length, done: 0, leftOut: [], isStarted: false };
  const stop = new AbortController();
  const hasWrites = skipped.length < steps.length;
  const name = keyLabel(target.key ?? target.prefix) || "all keys";
  openDialog({
    title: `Return ${name} to revision ${withTime(revision)}?`,
    text: hasWrites
      ? "A key that another client changes meanwhile is reported, and not overwritten."
      : "There is nothing to write.",
    body: html`
      <ul class="steps">
        ${Object.entries(ACTIONS).map(([action, text]) => {
          return byAction[action] && html`<li>${text(plural(byAction[action].length, "key"))}</li>`;
        })}
      </ul>
      <${LeftOut} outcomes=${skipped} />
      <${Progress} job=${job} />
    `,
    action: hasWrites && "Undo",
    isDanger: true,
    onCancel: () => stop.abort(new Error("you cancelled it")),
    run: () => write(plan, job, stop.signal),
  });
}

async function write(plan, job, signal) {
  let failure = null;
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
  navigate(keysHash(failure === null ? target : { ...target, revision, view: "compare" }));
  if (failure === null && job.leftOut.length === 0) return;
  const left = `${plural(job.leftOut.length, "key")} left out`;
  openDialog({
    title: failure === null ? `Undo finished, with ${left}` : "The undo has stopped",
    text: `${text}.${failure === null ? "" : " Undo again to continue."}`,
    body: html`<${Problem} error=${failure} /><${LeftOut} outcomes=${job.leftOut} />`,
    cancel: "Close",
  });
}

function LeftOut({ outcomes }) {
  const { shown, pager } = useSlice(outcomes, PAGE);
  return html`
    <ul class="left-out">
      ${shown.map(({ step, result }) => {
        return html`<li>
          <span class="key">${keyLabel(step.key)}</span>
          <span class="badge skipped">${REASONS[result]}</span>
        </li>`;
      })}
    </ul>
    <${Pager} label="keys that are left out" ...${pager} />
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
