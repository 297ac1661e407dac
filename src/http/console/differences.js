/** Compares a prefix at an earlier revision with its current state, as the preview of an undo. */
import { html, useRef } from "./html.js";
import { keyLabel } from "./bytes.js";
import { count, plural } from "./format.js";
import { useRead, useSlice, useKeyedState } from "./hooks.js";
import { PaneHead } from "./pane-header.js";
import { EditButton, Pager, Problem } from "./components.js";
import { withTime } from "./revision-times.js";
import { keysHash } from "./routes.js";
import { redrawSoon, refresh, state } from "./store.js";
import { askToUndo } from "./undo-dialog.js";
import { planUndo } from "./undo-plan.js";
import { UndoStep } from "./undo-step.js";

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
          <${UndoStep} plan=${plan} step=${step} isExcluded=${excluded.has(step.key)} />
        </li>`;
      })}
    </ul>
    <${Pager} label="differences" ...${pager} />
  `;
}
