/** CodeMirror. This module and its libraries are loaded only when editing is enabled. */
import { defaultKeymap, history, historyKeymap } from "./lib/codemirror-commands.js";
import { json } from "./lib/codemirror-lang-json.js";
import { yaml } from "./lib/codemirror-lang-yaml.js";
import { bracketMatching, HighlightStyle, syntaxHighlighting } from "./lib/codemirror-language.js";
import {
  EditorView,
  highlightActiveLineGutter,
  highlightSpecialChars,
  keymap,
  lineNumbers,
} from "./lib/codemirror-view.js";
import { tags } from "./lib/lezer-highlight.js";

const LANGUAGES = { json, yaml };

const colors = HighlightStyle.define([
  { tag: tags.propertyName, color: "var(--soft)" },
  { tag: tags.string, color: "var(--green)" },
  { tag: tags.number, color: "var(--accent)" },
  { tag: [tags.bool, tags.null, tags.keyword], color: "var(--amber)" },
  { tag: tags.comment, color: "var(--grey)", fontStyle: "italic" },
]);

const theme = EditorView.theme({
  "&": { height: "100%", fontSize: "13px" },
  "&.cm-focused": { outline: "none" },
  ".cm-scroller": { fontFamily: "var(--mono)", lineHeight: "1.6" },
  ".cm-content": { padding: "8px 0", caretColor: "var(--text)" },
  ".cm-line": { padding: "0 12px" },
  ".cm-gutters": { border: "0", background: "var(--sunk)", color: "var(--grey)" },
  ".cm-lineNumbers .cm-gutterElement": { minWidth: "36px", padding: "0 8px" },
  ".cm-activeLineGutter": { background: "none", color: "var(--text)" },
  ".cm-specialChar": { color: "var(--red)" },
});

/** Creates an editor in `host`. Its text has only LF line endings. */
export function createEditor(host, { text, format, onInput }) {
  // In a shadow root, CodeMirror uses constructed style sheets. In the document it would use a
  // style element, which the Content-Security-Policy forbids.
  const root = host.attachShadow({ mode: "open" });
  const view = new EditorView({
    doc: text,
    root,
    parent: root,
    extensions: [
      lineNumbers(),
      highlightActiveLineGutter(),
      highlightSpecialChars(),
      history(),
      bracketMatching(),
      syntaxHighlighting(colors),
      keymap.of([...defaultKeymap, ...historyKeymap]),
      LANGUAGES[format]?.() ?? [],
      theme,
      EditorView.lineWrapping,
      EditorView.contentAttributes.of({ "aria-label": "Value" }),
      EditorView.updateListener.of((update) => {
        if (update.docChanged) onInput(update.state.doc.toString());
      }),
    ],
  });
  return {
    focus: () => view.focus(),
    destroy: () => view.destroy(),
    setText(insert) {
      const { doc } = view.state;
      if (doc.toString() !== insert)
        view.dispatch({ changes: { from: 0, to: doc.length, insert } });
    },
  };
}
