/** The form that edits the draft of a key. */
import { html, useLayoutEffect, useMemo, useRef, useState } from "./html.js";
import { bytesOfArray } from "./bytes.js";
import { CodeField, codeEditor } from "./code-field.js";
import { Comparison } from "./comparison.js";
import { openDialog } from "./dialog.js";
import {
  afterConflict,
  editorContent,
  FORMATS,
  convertFormat,
  draftKey,
  draftOf,
  overwriting,
  ttlError,
  draftValue,
  valueError,
} from "./draft.js";
import { withLayout } from "./exact-text.js";
import { bytes } from "./format.js";
import { useAction, useCurrent } from "./hooks.js";
import { indentJson, jsonTree } from "./json-tree.js";
import { readKey } from "./key-api.js";
import { PaneHead } from "./pane-header.js";
import { timeLeft, whenUnlocked } from "./components.js";
import { Problem } from "./problem.js";
import { withTime } from "./revision-times.js";
import { discardDraft } from "./router.js";
import { appliedAttempt, finishSave, repeatsAttempt, save } from "./save.js";
import { change, state } from "./store.js";
import { syntaxOfName, syntaxOfValue, useSyntax } from "./syntax.js";
import { BODY_BYTES_MAX } from "./transactions.js";

function update(patch) {
  if (state.draft !== null) change({ draft: { ...state.draft, ...patch } });
}

function onEdit(text) {
  update({ text });
}

function isSaveKey({ key, code, ctrlKey, metaKey, altKey }) {
  // A layout such as Russian has no S. Windows reports AltGr, which types letters, as Ctrl+Alt.
  const isS = /^[ -~]$/.test(key) ? /s/i.test(key) : code === "KeyS" && !altKey;
  return isS && (ctrlKey || metaKey);
}

/** The key's current state: null if it does not exist, undefined while loading. */
function useItem(draft) {
  // A new key is read only to find out whether an unconfirmed save has created it.
  const key = draft.attempts.length > 0 ? draftKey(draft) : draft.key;
  const read = async (signal) => (key ? readKey(key, null, signal) : null);
  // What was read before a save would look like another client's change.
  return useCurrent(read, [key, draft.savedAt]).data;
}

export function Editor({ draft }) {
  const found = useItem(draft);
  const item = draft.key === null ? null : found;
  const editor = useRef(null);
  const { name, text, ttl, keepsExpiry, revision, overwrites } = draft;
  const action = useAction([name, text, ttl, keepsExpiry, revision, overwrites]);
  const isSaving = action.isBusy;
  const applied = isSaving ? null : appliedAttempt(draft, found);
  useLayoutEffect(() => {
    if (applied !== null) finishSave(applied, found.revision);
  }, [applied]);
  const unreadable = useMemo(() => valueError(draft), [text, draft.format]);
  const syntax = useSyntax(draft, item, unreadable === null);
  const problem = unreadable ?? ttlError(draft);
  const isChanged = item !== undefined && (overwrites || (item?.revision ?? 0) !== revision);
  const isStale = isChanged && !isSaving && applied === null;
  const isUndecided = isStale && !overwrites && !repeatsAttempt(draft);
  const isReady = problem === null && !isUndecided && !isSaving;
  const run = (staysOpen) => action.run(() => save(draft, staysOpen));
  const submit = (event, staysOpen = false) => {
    event.preventDefault();
    syntax.reveal(draft.text);
    if (isReady && syntax.check() === null) whenUnlocked(() => run(staysOpen));
  };
  const saveAnyway = () => isReady && askToSaveInvalid(syntax.error, () => run(false));
  const onKeyDown = (event) => {
    if (isSaveKey(event)) submit(event, true);
  };
  return html`
    <${PaneHead} note=${draft.key === null ? "New key" : "Editing"} />
    <form class="editor" onSubmit=${submit} onKeyDown=${onKeyDown}>
      ${isStale && html`<${Conflict} draft=${draft} item=${item} editor=${editor} />`}
      ${draft.key === null && html`<${Name} draft=${draft} />`}
      <${Toolbar} draft=${draft} syntax=${syntax} editor=${editor} />
      <${CodeField} key=${draft.format === "hex"} draft=${draft} format=${syntax.format}
        onInput=${onEdit} editor=${editor} />
      <${Problem} error=${syntax.error} />
      ${syntax.warning && html`<p class="problem warning" role="status">${syntax.warning}</p>`}
      <${Problem} error=${problem ?? action.error} />
      <div class="toolbar">
        <${Expiry} draft=${draft} item=${item} />
        <div class="actions">
          ${
            syntax.error !== null &&
            html`<button type="button" class="danger" aria-disabled=${!isReady}
              onClick=${saveAnyway}>Save anyway…</button>`
          }
          <button type="button" onClick=${() => discardDraft()}>
            ${draft.savedAt === null ? "Cancel" : "Close"}
          </button>
          <button class="main" aria-disabled=${!isReady || syntax.error !== null}
            title="Ctrl+S saves, and keeps the editor open">Save</button>
        </div>
      </div>
    </form>
  `;
}

function askToSaveInvalid(error, proceed) {
  openDialog({
    title: "Save an invalid value?",
    text: "Applications that read this key may fail.",
    body: html`<${Problem} error=${error} />`,
    action: "Save anyway",
    cancel: "Keep editing",
    isDanger: true,
    run: () => whenUnlocked(proceed),
  });
}

function expiryText({ expiresAt, lease }) {
  return `in ${timeLeft(expiresAt)}${lease === null ? "" : `, with lease ${lease}`}`;
}

/** What saving does to the expiry of `item`, which is another client's version, or null. */
function expiryNote(draft, item) {
  if (item === null) return null;
  const next = draft.overwrites ? draft : afterConflict(draft, item);
  if (item.expiresAt !== null) {
    const fate = next.keepsExpiry ? "keeps" : "replaces";
    return `It expires ${expiryText(item)}. Your draft ${fate} that expiry.`;
  }
  if (!draft.initial.keepsExpiry) return null;
  const staysWithout = !next.keepsExpiry && next.ttl.trim() === "";
  return `Its TTL or lease is gone${staysWithout ? ", so your draft will not expire" : ""}.`;
}

function Conflict({ draft, item, editor }) {
  const gone = draft.keepsExpiry ? "has expired or was deleted" : "was deleted";
  const what = item === null ? gone : `was changed at revision ${withTime(item.revision)}`;
  const advice = repeatsAttempt(draft)
    ? "Your last save may have been applied before that. Save again to find out."
    : "Saving would overwrite that.";
  const continueWith = (next) => {
    change({ draft: next });
    editor.current?.focus();
  };
  const takeTheirs = () => (item === null ? discardDraft() : continueWith(draftOf(item)));
  const keepDraft = () => continueWith(afterConflict(state.draft, item));
  const toggle = ({ target }) => {
    update(target.checked ? overwriting(state.draft, item) : { overwrites: false });
  };
  return html`
    <div class="banner warning conflict" role="alert">
      <span>
        <b>This key ${what} while you were editing.</b> ${advice} ${expiryNote(draft, item)}
      </span>
      <label class="check">
        <input type="checkbox" checked=${draft.overwrites} onChange=${toggle} />
        Overwrite the key, even if it changes again
      </label>
      <div class="actions">
        <button type="button" onClick=${takeTheirs}>Use theirs</button>
        <button type="button" onClick=${keepDraft}>Keep my draft</button>
      </div>
    </div>
    <${Comparison} left=${item?.value ?? null} right=${draftValue(draft) ?? ""}
      titles=${["Current", "Your draft"]} />
  `;
}

function Name({ draft: { name, hasEscapes } }) {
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

function Toolbar({ draft, syntax, editor }) {
  const file = useRef(null);
  const [refusal, setRefusal] = useState(null);
  const onError = (message) => setRefusal({ message, text: draft.text });
  const setFormat = (format) => {
    const content = convertFormat(draft, format);
    if (content === null) onError("These bytes are not UTF-8 text, so they must stay in hex.");
    else update(content);
  };
  const indent = () => {
    const tree = jsonTree(draft.text);
    if (tree === undefined) syntax.reveal(draft.text);
    else onEdit(withLayout(draft.text, indentJson(tree)));
  };
  const replace = (name, value) => {
    const { format, text } = editorContent(value);
    // A file can switch the check on, but never off.
    const checked = ["json", "yaml"].includes(syntax.format) ? syntax.format : syntax.expected;
    const ofFile = syntaxOfName(name) ?? syntaxOfValue(value);
    update({ text, format: format ?? (syntax.expected ? checked : (ofFile ?? checked)) });
    syntax.reveal(text);
  };
  const find = () => editor.current.openSearch();
  const load = async ({ target }) => {
    const [chosen] = target.files;
    if (chosen === undefined) return;
    if (chosen.size > BODY_BYTES_MAX) onError(`A file of ${bytes(chosen.size)} is too large.`);
    else replace(chosen.name, bytesOfArray(new Uint8Array(await chosen.arrayBuffer())));
    target.value = "";
  };
  return html`
    <div class="toolbar">
      <div class="segments" role="group" aria-label="Format">
        ${Object.entries(FORMATS).map(([format, title]) => {
          const pressed = String(format === syntax.format);
          return html`<button type="button" aria-pressed=${pressed}
            onClick=${() => setFormat(format)}>${title}</button>`;
        })}
      </div>
      <div class="actions">
        ${draft.text.includes("\r\n") && html`<span class="badge">CRLF line endings</span>`}
        ${
          syntax.format === "json" &&
          (syntax.error ?? syntax.warning) === null &&
          html`<button type="button" onClick=${indent}>Indent</button>`
        }
        ${codeEditor && html`<button type="button" title="Ctrl+F" onClick=${find}>Find</button>`}
        <button type="button" onClick=${() => file.current.click()}>Load file…</button>
        <input type="file" hidden ref=${file} onChange=${load} />
      </div>
    </div>
    <${Problem} error=${refusal?.text === draft.text && refusal} />
  `;
}

function Expiry({ draft: { ttl, keepsExpiry, hasLostExpiry, neverExpires }, item }) {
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
          Keep the current expiry${expiresAt !== null && ` (${expiryText(item)})`}
        </label>`
      }
      ${
        hasLostExpiry &&
        ttl.trim() === "" &&
        html`<label class="check">
          <input type="checkbox" checked=${neverExpires}
            onChange=${({ target }) => update({ neverExpires: target.checked })} />
          Save without an expiry
        </label>`
      }
    </div>
  `;
}
