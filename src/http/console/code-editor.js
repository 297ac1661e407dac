/** CodeMirror and the parsers. They are loaded only when editing is enabled. */
import { defaultKeymap, historyKeymap } from "./lib/codemirror-commands.js";
import { json } from "./lib/codemirror-lang-json.js";
import { yaml } from "./lib/codemirror-lang-yaml.js";
import { bracketMatching, HighlightStyle, syntaxHighlighting } from "./lib/codemirror-language.js";
import { openSearchPanel, searchKeymap } from "./lib/codemirror-search.js";
import { Compartment } from "./lib/codemirror-state.js";
import {
  EditorView,
  highlightActiveLineGutter,
  highlightSpecialChars,
  keymap,
  lineNumbers,
} from "./lib/codemirror-view.js";
import { tags } from "./lib/lezer-highlight.js";
import { breakLine, exactEditing, exactTextOf, replacement } from "./editor-state.js";

export { yamlProblem } from "./yaml-problem.js";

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
  ".cm-panels": { borderColor: "var(--line)", background: "var(--sunk)", color: "var(--text)" },
  ".cm-textfield, .cm-button, .cm-button:active": {
    border: "1px solid var(--line)",
    borderRadius: "6px",
    background: "var(--card)",
    color: "inherit",
    fontSize: "12px",
  },
  // This button needs multiple selections.
  ".cm-button[name=select]": { display: "none" },
  ".cm-searchMatch": { background: "var(--amber-soft)" },
  ".cm-searchMatch-selected": { outline: "2px solid var(--amber-bar)" },
});

/** Creates an editor in `host`. Its text is exact, with all line endings. */
export function createEditor(host, { text, onInput }) {
  // In a shadow root, CodeMirror uses constructed style sheets. In the document it would use a
  // style element, which the Content-Security-Policy forbids.
  const root = host.attachShadow({ mode: "open" });
  const language = new Compartment();
  const view = new EditorView({
    doc: text,
    root,
    parent: root,
    extensions: [
      lineNumbers(),
      highlightActiveLineGutter(),
      highlightSpecialChars(),
      exactEditing(text),
      bracketMatching(),
      syntaxHighlighting(colors),
      keymap.of([{ key: "Enter", run: breakLine, shift: breakLine }]),
      keymap.of([...searchKeymap, ...defaultKeymap, ...historyKeymap]),
      language.of([]),
      theme,
      EditorView.lineWrapping,
      EditorView.contentAttributes.of({ "aria-label": "Value" }),
      EditorView.updateListener.of((update) => {
        if (update.docChanged) onInput(exactTextOf(update.state));
      }),
    ],
  });
  return {
    focus: () => view.focus(),
    openSearch: () => openSearchPanel(view),
    destroy: () => view.destroy(),
    setFormat(format) {
      view.dispatch({ effects: language.reconfigure(LANGUAGES[format]?.() ?? []) });
    },
    setText(wanted) {
      if (exactTextOf(view.state) !== wanted) view.dispatch(replacement(view.state, wanted));
    },
  };
}
