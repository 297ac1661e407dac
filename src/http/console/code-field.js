/** The text field of the editor: CodeMirror, or a textarea if that could not be loaded. */
import { html, useLayoutEffect, useRef } from "./html.js";
import { textAfterEdit } from "./draft.js";
import { normalizeLineEndings } from "./exact-text.js";
import { change } from "./store.js";

/** The module code-editor.js: undefined while it is loading, null if it could not be loaded. */
export let codeEditor;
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

/** The ref `editor` receives the result of `createEditor`. */
export function CodeField({ draft, format, onInput, editor }) {
  const { text } = draft;
  const hasName = draft.key === null;
  const host = useRef(null);
  void loadCodeEditor();
  useLayoutEffect(() => {
    if (!codeEditor) return undefined;
    editor.current = codeEditor.createEditor(host.current, { text, onInput });
    return editor.current.destroy;
  }, [codeEditor]);
  useLayoutEffect(() => {
    editor.current?.setFormat(format);
    if (document.activeElement.id !== "key-name") editor.current?.focus();
  }, [codeEditor, format, hasName]);
  useLayoutEffect(() => editor.current?.setText(text), [text]);
  if (codeEditor !== null) return html`<div class="code" ref=${host}></div>`;
  return html`<textarea class="code" aria-label="Value" spellcheck=${false}
    value=${normalizeLineEndings(text)}
    onInput=${({ target }) => onInput(textAfterEdit(draft, target.value))}></textarea>`;
}
