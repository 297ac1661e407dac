/** One key of an undo: what happens to it, and the diff of its value. */
import { html } from "./html.js";
import { keyLabel } from "./bytes.js";
import { Comparison } from "./comparison.js";
import { Status } from "./components.js";
import { useCurrent, useKeyedState, useRead } from "./hooks.js";
import { readKey } from "./key-api.js";
import { withTime } from "./revision-times.js";
import { state } from "./store.js";

/** In a plan with more keys, the diffs start closed. */
const OPEN_STEPS_MAX = 3;
const KINDS = { create: "restored", update: "reverted", delete: "deleted" };
const REASONS = {
  lock: "lock or election",
  maybe_lock: "may be a lock or election",
  changed: "changed meanwhile",
  lease_ended: "lease or TTL ended",
  lease_denied: "no access to its lease",
  too_large: "value too large",
};

/** A key that the undo has left out. It has no diff, as it may have changed since the plan. */
export function LeftOutStep({ step, result }) {
  return html`<p class="undo-step">
    <span class="key">${keyLabel(step.key)}</span><${Badge} step=${step} result=${result} />
  </p>`;
}

/** Whether the undo of one change leaves a key as it is, because it has changed later. */
export function isKept({ reason }) {
  return reason === "changed";
}

export function UndoStep({ plan, step, isExcluded }) {
  const startsOpen = plan.steps.length <= OPEN_STEPS_MAX && !state.hidesValues;
  const [isOpen, setOpen] = useKeyedState(startsOpen, startsOpen);
  if (isKept(step)) return html`<${LeftOutStep} step=${step} />`;
  return html`
    <details class="undo-step" open=${isOpen} onToggle=${({ target }) => setOpen(target.open)}>
      <summary>
        <span class="key">${keyLabel(step.key)}</span>
        ${!isExcluded && html`<${Badge} step=${step} />`}
        ${step.revertsLater && html`<span class="badge later">changed later</span>`}
      </summary>
      ${isOpen && html`<${Values} name=${step.key} revisions=${[plan.revision, plan.present]} />`}
    </details>
  `;
}

/** What the undo does to a step's key, or why it is left out. */
function Badge({ step, result = step.reason }) {
  const kind = result === undefined ? KINDS[step.action] : "skipped";
  const reason = isKept(step) ? "changed later, so it is kept" : REASONS[result];
  return html`<span class="badge ${kind}">${reason ?? `will be ${kind}`}</span>`;
}

function Values({ name, revisions }) {
  const read = (signal) => Promise.all(revisions.map((each) => readKey(name, each, signal)));
  const { data, error } = useRead(read, [name, revisions], null);
  const now = useCurrent((signal) => readKey(name, null, signal), name);
  if (data === undefined) return html`<${Status} data=${data} error=${error} />`;
  // The comparison shows the undo, so what it removes is on the left, in red.
  const [right, left] = data.map((item) => item?.value ?? null);
  if (left === right) return html`<p class="empty">Only its lease or TTL differs.</p>`;
  const [earlier, compared] = data;
  const isKnown = now.data !== undefined && now.error === null;
  const isCurrent = isKnown && now.data?.revision === compared?.revision;
  const [older, newer] = revisions.map((each) => `Revision ${withTime(each)}`);
  const losesLease = earlier !== null && compared?.lease && compared.lease !== earlier.lease;
  return html`
    ${
      isKnown &&
      !isCurrent &&
      html`<p class="problem warning">This key has changed since, so the undo leaves it out.</p>`
    }
    ${losesLease && html`<p class="hint">The undo also replaces or removes the key's expiry.</p>`}
    <${Comparison} left=${left} right=${right} titles=${[isCurrent ? "Current" : newer, older]} />
  `;
}
