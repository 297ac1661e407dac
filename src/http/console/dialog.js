/** Modal dialogs, one at a time. Escape cancels them. */
import { html, useLayoutEffect, useRef, useState } from "./html.js";
import { toSentence } from "./format.js";
import { useAction, useKeyedState } from "./hooks.js";
import { Problem } from "./problem.js";
import { change, notify, state } from "./store.js";

let lastId = 0;

/**
 * Shows `{ title, text, body, fields, action, cancel, isDanger, isWide, warn, run, onCancel }`.
 *
 * - A field is `{ name, label, value, type, hint, isRequired, mustBe }`, or has its own component
 *   in `Input`.
 * - `warn` gets the values of the fields by name, and returns warnings that the user must confirm.
 * - `run` gets the values and `{ signal, isRetry }`, and its error is shown in the dialog. `signal`
 *   aborts when the user cancels. `isRetry` means that an earlier attempt may have been applied.
 * - Each of `alternatives` is `{ title, run }`, for a further button.
 *
 * Returns `{ signal, update, cancel }`. The functions do nothing once the dialog has closed.
 */
export function openDialog(about) {
  lastId += 1;
  const dialog = { ...about, id: lastId, controller: new AbortController() };
  change({ dialog });
  return {
    signal: dialog.controller.signal,
    update: (patch) => isOpen(dialog) && change({ dialog: { ...state.dialog, ...patch } }),
    cancel: () => cancelDialog(dialog),
  };
}

function isOpen({ id }) {
  return state.dialog?.id === id;
}

function cancelDialog(dialog) {
  if (!isOpen(dialog)) return;
  change({ dialog: null });
  dialog.controller.abort(new Error("you cancelled it"));
  dialog.onCancel?.();
}

/** Runs the dialog's action. If the user has closed the dialog, a notice shows its error. */
async function confirm(dialog, values, attempts) {
  const { signal } = dialog.controller;
  try {
    await dialog.run(values, { signal, isRetry: attempts.isUnconfirmed });
    if (isOpen(dialog)) change({ dialog: null });
  } catch (error) {
    attempts.isUnconfirmed ||= error.outcome === "unknown";
    if (!isOpen(dialog) && error !== signal.reason) notify(toSentence(error.message), true);
    throw error;
  }
}

/** The second click of a double click must not confirm what the first has just shown. */
function ignoreSecondClick(event) {
  if (event.detail <= 1) return;
  event.preventDefault();
  event.stopPropagation();
}

/** The same holds for an Enter key that repeats. */
function ignoreHeldEnter(event) {
  if (event.key === "Enter" && event.repeat) event.preventDefault();
}

export function Dialog() {
  return state.dialog && html`<${Form} key=${state.dialog.id} about=${state.dialog} />`;
}

function Form({ about }) {
  const { title, text, body, fields = [], action, cancel = "Cancel", isDanger, isWide } = about;
  const dialog = useRef(null);
  const attempts = useRef({ isUnconfirmed: false }).current;
  const [values, setValues] = useState(() => {
    return Object.fromEntries(fields.map(({ name, value = "" }) => [name, value]));
  });
  const [warnings, setWarnings] = useKeyedState(values, []);
  const { run, isBusy, error } = useAction([values]);
  useLayoutEffect(() => {
    const element = dialog.current;
    element.showModal();
    // Closing moves the focus back to the button that opened the dialog.
    return () => element.close();
  }, []);
  const onCancel = () => cancelDialog(about);
  const isReady = fields.every(({ name, mustBe }) => (mustBe ?? values[name]) === values[name]);
  const submit = (event) => {
    event.preventDefault();
    if (!action || !isReady) return;
    const unseen = warnings.length === 0 ? (about.warn?.(values) ?? []) : [];
    if (unseen.length > 0) setWarnings(unseen);
    else void run(() => confirm(about, values, attempts));
  };
  const label = warnings.length > 0 ? `${action} anyway` : action;
  return html`
    <dialog ref=${dialog} class=${isWide && "wide"} aria-label=${title} onClose=${onCancel}>
      <form onSubmit=${submit} onKeyDown=${ignoreHeldEnter}>
        <h2>${title}</h2>
        ${text && html`<p class="lead">${text}</p>`}
        ${body}
        ${fields.map((field) => {
          const set = (value) => setValues((all) => ({ ...all, [field.name]: value }));
          return html`<${field.Input ?? Field} ...${field} value=${values[field.name]}
            set=${set} />`;
        })}
        ${warnings.map((each) => html`<p class="problem warning" role="alert">${each}</p>`)}
        <${Problem} error=${error} />
        ${about.alternatives?.map((each) => {
          return html`<button type="button" class="alternative" disabled=${isBusy}
            onClick=${each.run}>${each.title}</button>`;
        })}
        <footer onClickCapture=${ignoreSecondClick}>
          <button type="button" onClick=${onCancel}>${cancel}</button>
          ${
            action &&
            html`<button class=${isDanger ? "main danger" : "main"}
              aria-disabled=${!isReady || isBusy}>${label}</button>`
          }
        </footer>
      </form>
    </dialog>
  `;
}

function Field({ label, type = "text", name, hint, isRequired, autocomplete = "off", value, set }) {
  const id = `field-${name}`;
  if (type === "checkbox") {
    const toggle = ({ target }) => set(target.checked);
    return html`
      <label class="check">
        <input type="checkbox" checked=${value} onChange=${toggle} />${label}
      </label>
    `;
  }
  const given = { id, type, value, autocomplete, required: isRequired, spellcheck: false };
  return html`
    <label for=${id}>${label}</label>
    <input ...${given} onInput=${({ target }) => set(target.value)} />
    ${hint && html`<p class="hint">${hint}</p>`}
  `;
}
