/** Modal dialogs, one at a time. Escape cancels them. */
import { html, useLayoutEffect, useRef, useState } from "./html.js";
import { toSentence } from "./format.js";
import { change } from "./store.js";

let shown = null;
let lastId = 0;

/**
 * Shows `{ title, text, body, fields, action, cancel, isDanger, isWide, run, onCancel }`. `run`
 * gets the values of the fields by name, and its error is shown in the dialog. A field is
 * `{ name, label, value, type, hint, isRequired, mustBe }`, or has its own component in `Input`.
 * Each of `alternatives` is `{ title, run }`, for a further button, whose `run` gets `close`.
 */
export function openDialog(about) {
  lastId += 1;
  shown = { ...about, id: lastId };
  change();
}

export function isDialogOpen() {
  return shown !== null;
}

export function Dialog() {
  return shown && html`<${Form} key=${shown.id} about=${shown} />`;
}

function Form({ about }) {
  const { title, text, body, fields = [], action, cancel = "Cancel", isDanger, isWide } = about;
  const dialog = useRef(null);
  const [{ problem, isBusy }, setStatus] = useState({ problem: null, isBusy: false });
  const [values, setValues] = useState(() => {
    return Object.fromEntries(fields.map(({ name, value = "" }) => [name, value]));
  });
  useLayoutEffect(() => dialog.current.showModal(), []);
  const close = () => {
    if (shown !== about) return;
    dialog.current.close();
    shown = null;
    change();
  };
  const onCancel = () => {
    if (shown === about) about.onCancel?.();
    close();
  };
  const isReady = fields.every(({ name, mustBe }) => (mustBe ?? values[name]) === values[name]);
  const submit = async (event) => {
    event.preventDefault();
    if (isBusy || !isReady) return;
    setStatus({ problem: null, isBusy: true });
    try {
      await about.run(values);
      close();
    } catch (error) {
      setStatus({ problem: toSentence(error.message), isBusy: false });
    }
  };
  const kind = isDanger ? "main danger" : "main";
  return html`
    <dialog ref=${dialog} class=${isWide && "wide"} aria-label=${title} onClose=${onCancel}>
      <form onSubmit=${submit}>
        <h2>${title}</h2>
        ${text && html`<p class="lead">${text}</p>`}
        ${body}
        ${fields.map((field) => {
          const set = (value) => setValues((all) => ({ ...all, [field.name]: value }));
          return html`<${field.Input ?? Field} ...${field} value=${values[field.name]}
            set=${set} />`;
        })}
        ${problem && html`<p class="problem" role="alert">${problem}</p>`}
        ${about.alternatives?.map(({ title: label, run }) => {
          return html`<button type="button" class="alternative" disabled=${isBusy}
            onClick=${() => run(close)}>${label}</button>`;
        })}
        <footer>
          <button type="button" onClick=${onCancel}>${cancel}</button>
          ${
            action &&
            html`<button class=${kind} aria-disabled=${!isReady || isBusy}>${action}</button>`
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
