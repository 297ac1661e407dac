/** Compares a prefix at an earlier revision with its current state, as the preview of an undo. */
import { html, useRef, useState } from "./html.js";
import { keyLabel } from "./bytes.js";
import { Comparison } from "./comparison.js";
import { count, plural } from "./format.js";
import { useRead, useSlice, useKeyedState } from "./hooks.js";
import { readKey } from "./key-api.js";
import { PaneHead } from "./pane-header.js";
import { EditButton, Pager, Problem, Status } from "./components.js";
import { withTime } from "./revision-times.js";
import { keysHash } from "./routes.js";
import { redrawSoon, refresh, state } from "./store.js";
import { askToUndo, Badge } from "./undo-dialog.js";
import { planUndo } from "./undo-plan.js";

const PAGE = 20;

export function Differences() {
  const { prefix, revision } = state.route;
  const found = useRef(0);
  const onStep = () => {
    found.current += 1;
    redrawSoon();
  };
  const read = (signal) => {
    found.current = 0;
    return planUndo({ target: { prefix }, revision, onStep }, signal);
  };
  const { data, error } = useRead(read, [prefix, revision, state.refreshes], null);
  const note = data && `Changes from revision ${withTime(revision)} to ${withTime(data.present)}`;
  return html`
    <${PaneHead} note=${note}>
      <a class="button" href=${keysHash({ prefix, revision })}>Show keys</a>
      <button onClick=${() => refresh()}>Compare again</button>
    <//>
    <${Problem} error=${error} />
    ${
      !data &&
      !error &&
      html`<p class="hint">Comparing… ${plural(found.current, "difference")} found</p>`
    }
    ${data?.steps.length === 0 && html`<p class="empty">There is no difference.</p>`}
    ${data?.steps.length > 0 && html`<${List} plan=${data} />`}
  `;
}

function List({ plan }) {
  const { steps, revision, present } = plan;
  const { shown, pager } = useSlice(steps, PAGE);
  const [excluded, setExcluded] = useKeyedState([revision, present], new Set());
  const writable = steps.filter(({ action }) => action !== "skip");
  const selectedCount = writable.length - excluded.size;
  const toggle = (key) => {
    const next = new Set(excluded);
    if (!next.delete(key)) next.add(key);
    setExcluded(next);
  };
  const toggleAll = () => {
    setExcluded(new Set(excluded.size > 0 ? [] : writable.map(({ key }) => key)));
  };
  const undo = () => askToUndo({ ...plan, steps: steps.filter(({ key }) => !excluded.has(key)) });
  return html`
    <div class="toolbar">
      <label class="check">
        <input type="checkbox" checked=${excluded.size === 0} onChange=${toggleAll} />
        ${count(selectedCount)} of ${plural(steps.length, "key")} selected
      </label>
      <${EditButton} class="main" disabled=${selectedCount === 0} onClick=${undo}>Undo…<//>
    </div>
    <ul class="differences">
      ${shown.map((step) => {
        const isSkipped = step.action === "skip";
        return html`<li key=${step.key}>
          <input type="checkbox" aria-label="Undo ${keyLabel(step.key)}" disabled=${isSkipped}
            checked=${!isSkipped && !excluded.has(step.key)} onChange=${() => toggle(step.key)} />
          <${Difference} step=${step} revisions=${[revision, present]}
            startsOpen=${steps.length <= 3} isExcluded=${excluded.has(step.key)} />
        </li>`;
      })}
    </ul>
    <${Pager} label="differences" ...${pager} />
  `;
}

function Difference({ step, revisions, startsOpen, isExcluded }) {
  const [isOpen, setOpen] = useState(startsOpen);
  return html`
    <details open=${isOpen} onToggle=${({ target }) => setOpen(target.open)}>
      <summary>
        <span class="key">${keyLabel(step.key)}</span>
        ${!isExcluded && html`<${Badge} step=${step} />`}
      </summary>
      ${isOpen && html`<${Values} name=${step.key} revisions=${revisions} />`}
    </details>
  `;
}

function Values({ name, revisions }) {
  const read = (signal) => Promise.all(revisions.map((each) => readKey(name, each, signal)));
  const { data, error } = useRead(read, [name, revisions], null);
  if (data === undefined) return html`<${Status} data=${data} error=${error} />`;
  // The comparison shows the undo, so what it removes is on the left, in red.
  const [right, left] = data.map((item) => item?.value ?? null);
  if (left === right) return html`<p class="empty">Only its lease or TTL differs.</p>`;
  return html`<${Comparison} left=${left} right=${right}
    titles=${["Current", `Revision ${withTime(revisions[0])}`]} />`;
}
