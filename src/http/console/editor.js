/** The form that edits the draft of a key, and saves it unless the key has changed meanwhile. */
import { html, useLayoutEffect, useMemo, useRef, useState } from "./html.js";
import { bytesOfArray, keyLabel } from "./bytes.js";
import { Comparison } from "./comparison.js";
import {
  draftToChange,
  editorContent,
  FORMATS,
  convertFormat,
  draftKey,
  textAfterEdit,
  ttlError,
  draftValue,
  valueError,
} from "./draft.js";
import { normalizeLineEndings, indentJson, jsonTree } from "./exact-text.js";
import { bytes } from "./format.js";
import { commit } from "./key-api.js";
import { Problem, timeLeft, whenUnlocked } from "./components.js";
import { withTime } from "./revision-times.js";
import { discardDraft, navigate } from "./router.js";
import { keysHash } from "./routes.js";
import { change, notify, state } from "./store.js";
import { BODY_BYTES_MAX, guardedTxn, sizeError } from "./transactions.js";

/** The module code-editor.js: undefined while it is loading, null if it could not be loaded. */
let codeEditor;
let loading = null;

export function loadCodeEditor() {
  loading ??= import("./code-editor.js")
    .catch(() => null)
    .then((module) => {
      codeEditor = module;
      change();
    });
  return loading;
}

function update(patch) {
  if (state.draft !== null) change({ draft: { ...state.draft, ...patch } });
}

function onEdit(edited) {
  update({ text: textAfterEdit(state.draft, edited) });
}

/** `item` is the key's current state: null if it does not exist, undefined while loading. */
export function Editor({ item }) {
  const { draft } = state;
  const [{ error, isSaving }, setStatus] = useState({ error: null, isSaving: false });
  const invalid = useMemo(() => valueError(draft), [draft.text, draft.format]);
  const problem = invalid ?? ttlError(draft);
  const isStale = !isSaving && item !== undefined && (item?.revision ?? 0) !== draft.revision;
  const isReady = problem === null && !isStale && !isSaving;
  const run = async () => {
    setStatus({ error: null, isSaving: true });
    const failure = await save(state.draft).catch((cause) => cause);
    setStatus({ error: failure ?? null, isSaving: false });
  };
  const submit = (event) => {
    event.preventDefault();
    if (isReady) whenUnlocked(run);
  };
  const onKeyDown = (event) => {
    if (event.key === "s" && (event.ctrlKey || event.metaKey)) submit(event);
  };
  const onError = (text) => setStatus({ error: text, isSaving });
  return html`
    <form class="editor" onSubmit=${submit} onKeyDown=${onKeyDown}>
      ${isStale && html`<${Conflict} item=${item} />`}
      ${draft.key === null && html`<${Name} />`}
      <${Toolbar} isValid=${invalid === null} onError=${onError} />
      <${Code} key=${draft.format} text=${draft.text} format=${draft.format} />
      <${Problem} error=${problem ?? error} />
      <div class="toolbar">
        <${Expiry} item=${item} />
        <div class="actions">
          <button type="button" onClick=${() => discardDraft()}>Cancel</button>
          <button class="main" aria-disabled=${!isReady} title="Ctrl+S">Save</button>
        </div>
      </div>
    </form>
  `;
}

async function save(draft) {
  const key = draftKey(draft);
  if (key === "") throw new Error("Enter a key.");
  const transaction = guardedTxn([draftToChange(draft)]);
  const refusal = sizeError(transaction);
  if (refusal !== null) throw new Error(refusal);
  if (!(await commit(transaction))) {
    // For an existing key, the editor shows the conflict once the key has been read again.
    if (draft.key === null) throw new Error("Not saved: this key already exists.");
    return notify("Not saved: another client has changed this key.", true);
  }
  notify(`Saved ${keyLabel(key)}`);
  // The user may have kept typing, or navigated away, while the request was in flight.
  if (state.draft !== draft) return undefined;
  change({ draft: null });
  if (draft.key === null) navigate(keysHash({ key }));
  return undefined;
}

function Conflict({ item }) {
  const what = item === null ? "was deleted" : `was changed at revision ${withTime(item.revision)}`;
  const accept = () => {
    const keepsExpiry = state.draft.keepsExpiry && Boolean(item?.expiresAt);
    update({ revision: item?.revision ?? 0, keepsExpiry });
  };
  return html`
    <div class="banner warning" role="alert">
      <span><b>This key ${what} while you were editing.</b> Saving would overwrite that.</span>
      <button type="button" onClick=${accept}>Keep my draft</button>
    </div>
    <${Comparison} left=${item?.value ?? null} right=${draftValue(state.draft) ?? ""}
      titles=${["Current", "Your draft"]} />
  `;
}

function Name() {
  const { name, hasEscapes } = state.draft;
  const input = useRef(null);
  useLayoutEffect(() => input.current.focus(), []);
  const toggle = ({ target }) => update({ hasEscapes: target.checked });
  return html`
    <div>
      <label for="key-name">Key</label>
      <input id="key-name" ref=${input} class="mono" autocomplete="off" spellcheck=${false}
        value=${name} onInput=${({ target }) => update({ name: target.value })} />
      ${
        /\\x/.test(name) &&
        html`<label class="check">
          <input type="checkbox" checked=${hasEscapes} onChange=${toggle} />
          ${"Read \\xNN as one byte"}
        </label>`
      }
    </div>
  `;
}

function Toolbar({ isValid, onError }) {
  const { draft } = state;
  const file = useRef(null);
  const setFormat = (format) => {
    const content = convertFormat(draft, format);
    onError(content === null ? "These bytes are not UTF-8 text, so they must stay in hex." : null);
    if (content !== null) update(content);
  };
  const indent = () => {
    const tree = jsonTree(draft.text);
    if (tree !== undefined) onEdit(indentJson(tree) + /\n?$/.exec(draft.text)[0]);
  };
  const load = async ({ target }) => {
    const [chosen] = target.files;
    if (chosen === undefined) return;
    if (chosen.size > BODY_BYTES_MAX) onError(`A file of ${bytes(chosen.size)} is too large.`);
    else
      update(editorContent(chosen.name, bytesOfArray(new Uint8Array(await chosen.arrayBuffer()))));
    target.value = "";
  };
  return html`
    <div class="toolbar">
      <div class="segments" role="group" aria-label="Format">
        ${Object.entries(FORMATS).map(([format, title]) => {
          const pressed = String(format === draft.format);
          return html`<button type="button" aria-pressed=${pressed}
            onClick=${() => setFormat(format)}>${title}</button>`;
        })}
      </div>
      <div class="actions">
        ${draft.text.includes("\r\n") && html`<span class="badge">CRLF line endings</span>`}
        ${
          draft.format === "json" &&
          isValid &&
          html`<button type="button" onClick=${indent}>Indent</button>`
        }
        <button type="button" onClick=${() => file.current.click()}>Load file…</button>
        <input type="file" hidden ref=${file} onChange=${load} />
      </div>
    </div>
  `;
}

function Code({ text, format }) {
  const host = useRef(null);
  const editor = useRef(null);
  void loadCodeEditor();
  useLayoutEffect(() => {
    if (!codeEditor) return undefined;
    const options = { text: normalizeLineEndings(text), format, onInput: onEdit };
    editor.current = codeEditor.createEditor(host.current, options);
    if (document.activeElement.id !== "key-name") editor.current.focus();
    return editor.current.destroy;
  }, [codeEditor]);
  useLayoutEffect(() => editor.current?.setText(normalizeLineEndings(text)), [text]);
  if (codeEditor !== null) return html`<div class="code" ref=${host}></div>`;
  // Fall back to a textarea if CodeMirror could not be loaded.
  return html`<textarea class="code" aria-label="Value" spellcheck=${false}
    value=${normalizeLineEndings(text)}
    onInput=${({ target }) => onEdit(target.value)}></textarea>`;
}

function Expiry({ item }) {
  const { ttl, keepsExpiry } = state.draft;
  const expiresAt = item?.expiresAt ?? null;
  const toggle = ({ target }) => update({ keepsExpiry: target.checked });
  return html`
    <div class="expiry">
      <label for="ttl">TTL in seconds</label>
      <input id="ttl" inputmode="decimal" autocomplete="off" disabled=${keepsExpiry} value=${ttl}
        placeholder=${keepsExpiry ? "" : "No expiry"}
          onInput=${({ target }) => update({ ttl: target.value })} />
      ${
        (expiresAt !== null || keepsExpiry) &&
        html`<label class="check">
          <input type="checkbox" checked=${keepsExpiry} onChange=${toggle} />
          Keep the current expiry${expiresAt !== null && ` (in ${timeLeft(expiresAt)})`}
        </label>`
      }
    </div>
  `;
}
