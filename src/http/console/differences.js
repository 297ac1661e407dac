/** Compares a prefix at an earlier revision with its current state, as the preview of an undo. */
import { html, useLayoutEffect, useRef, useState } from "./html.js";
import { keyLabel } from "./bytes.js";
import { count, plural } from "./format.js";
import { useRead, useSlice } from "./hooks.js";
import { PaneHead } from "./pane-header.js";
import { EditButton, Pager } from "./components.js";
import { Problem } from "./problem.js";
import { withTime } from "./revision-times.js";
import { keysHash } from "./routes.js";
import {
  chooseSelection,
  currentSelection,
  isSelected,
  keepSelection,
  selectionOf,
} from "./selection.js";
import { redrawSoon, state } from "./store.js";
import { askToUndo } from "./undo-dialog.js";
import { planUndo } from "./undo-plan.js";
import { UndoStep } from "./undo-step.js";

const PAGE = 20;

export function Differences() {
  const { prefix, revision } = state.route;
  const [round, setRound] = useState(0);
  const found = useRef(0);
  const onStep = () => {
    found.current += 1;
    redrawSoon();
  };
  const read = (signal) => {
    found.current = 0;
    return planUndo({ target: { prefix }, revision, onStep }, signal);
  };
  const { data, error } = useRead(read, [prefix, revision, round], state.refreshes);
  const note = data && `Changes from revision ${withTime(revision)} to ${withTime(data.present)}`;
  return html`
    <${PaneHead} note=${note}>
      <a class="button" href=${keysHash({ prefix, revision })}>Show keys</a>
      <button onClick=${() => setRound(round + 1)}>Compare again</button>
    <//>
    <${Problem} error=${error} />
    ${
      !data &&
      !error &&
      html`<p class="hint">Comparing… ${plural(found.current, "difference")} found</p>`
    }
    ${data && html`<${List} plan=${data} />`}
  `;
}

function List({ plan }) {
  const { route } = state;
  const { steps } = plan;
  const { shown, pager } = useSlice(steps, PAGE);
  const selection = currentSelection(steps);
  useLayoutEffect(() => keepSelection(selection), [selection, route.select]);
  const selected = steps.filter((step) => isSelected(selection, step));
  const isAll = steps.every((step) => step.action === "skip" || isSelected(selection, step));
  const choose = (chosen) => chooseSelection(route, selectionOf(chosen));
  const toggle = (step) => {
    choose(selected.includes(step) ? selected.filter((one) => one !== step) : [...selected, step]);
  };
  const toggleAll = () => choose(isAll ? [] : steps);
  const undo = () => {
    const listed = steps.filter((step) => step.action === "skip" || isSelected(selection, step));
    void askToUndo(() => ({ ...plan, steps: listed }));
  };
  if (steps.length === 0) return html`<p class="empty">There is no difference.</p>`;
  return html`
    <div class="toolbar">
      <label class="check">
        <input type="checkbox" checked=${isAll} onChange=${toggleAll} />
        ${count(selected.length)} of ${plural(steps.length, "key")} selected
      </label>
      <${EditButton} class="main" disabled=${selected.length === 0} onClick=${undo}>Undo…<//>
    </div>
    <ul class="differences">
      ${shown.map((step) => {
        const isSkipped = step.action === "skip";
        const isOn = isSelected(selection, step);
        return html`<li key=${step.key}>
          <input type="checkbox" aria-label="Undo ${keyLabel(step.key)}" disabled=${isSkipped}
            checked=${isOn} onChange=${() => toggle(step)} />
          <${UndoStep} plan=${plan} step=${step} isExcluded=${!isSkipped && !isOn} />
        </li>`;
      })}
    </ul>
    <${Pager} label="differences" ...${pager} />
  `;
}
