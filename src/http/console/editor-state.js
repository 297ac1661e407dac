/** The parts of the editor that change its text. Each changes only what the user asked for. */
import { history, invertedEffects } from "./lib/codemirror-commands.js";
import { search, SearchQuery, setSearchQuery } from "./lib/codemirror-search.js";
import { EditorState, StateEffect, StateField } from "./lib/codemirror-state.js";
import { endingsAfter, lineEndingsOf, withLineEndings } from "./exact-text.js";

const setEndings = StateEffect.define();

/** CodeMirror's document has only LF, so this field holds the real line endings. */
const endings = StateField.define({
  create: () => lineEndingsOf(""),
  update(before, { effects, changes, startState: { doc } }) {
    // An undo of several edits has an effect for each, and the oldest comes last.
    const restored = effects.findLast((effect) => effect.is(setEndings));
    if (restored !== undefined) return restored.value;
    const edits = [];
    const lineIndex = (offset) => doc.lineAt(offset).number - 1;
    changes.iterChanges((...[from, to, , , inserted]) => {
      const removed = doc.sliceString(from, to);
      edits.push({ line: lineIndex(from), removed, inserted: inserted.toString() });
    });
    return endingsAfter(before, edits);
  },
});

const undoEndings = invertedEffects.of(({ startState, state }) => {
  const before = startState.field(endings);
  return before === state.field(endings) ? [] : [setEndings.of(before)];
});

/**
 * Unless "regexp" is on, a backslash is an ordinary character, and `2` does not find `²`.
 * CodeMirror's search does neither by default, and its panel drops these options.
 */
class ExactQuery extends SearchQuery {
  constructor(query) {
    const folded = (text) => text.normalize().toLowerCase();
    const test = (match) => query.regexp || folded(match) === folded(query.search);
    super({ ...query, literal: !query.regexp, test });
  }

  /** The panel would rewrite its fields for a query that differs from its own. */
  eq(other) {
    return super.eq({ ...other, test: this.test });
  }
}

const exactSearch = EditorState.transactionExtender.of(({ effects }) => {
  const query = effects.findLast((effect) => effect.is(setSearchQuery))?.value;
  return query === undefined ? null : { effects: setSearchQuery.of(new ExactQuery(query)) };
});

/** The extensions of an editor that starts with `text`. */
export function exactEditing(text) {
  return [
    endings.init(() => lineEndingsOf(text)),
    history(),
    undoEndings,
    search({ top: true, literal: true }),
    exactSearch,
  ];
}

export function exactTextOf(state) {
  return withLineEndings(state.doc.toString(), state.field(endings));
}

/** The transaction that replaces the whole text, with its line endings. */
export function replacement(state, text) {
  const changes = { from: 0, to: state.doc.length, insert: text };
  return { changes, effects: setEndings.of(lineEndingsOf(text)) };
}

/** Starts a line with the same indentation. CodeMirror's command also rewrites white space. */
export function breakLine({ state, dispatch }) {
  const { from } = state.selection.main;
  const [indentation] = /^[ \t]*/.exec(state.sliceDoc(state.doc.lineAt(from).from, from));
  const options = { scrollIntoView: true, userEvent: "input" };
  dispatch(state.update(state.replaceSelection(`\n${indentation}`), options));
  return true;
}
