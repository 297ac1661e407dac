/** The parts of the editor that change its text. Each changes only what the user asked for. */
import { history, invertedEffects } from "./lib/codemirror-commands.js";
import { getIndentation, IndentContext, indentString } from "./lib/codemirror-language.js";
import { getSearchQuery, search, SearchQuery, setSearchQuery } from "./lib/codemirror-search.js";
import { EditorState, StateEffect, StateField } from "./lib/codemirror-state.js";
import { endingsAfter, lineEndingsOf, removedEndings, withLineEndings } from "./exact-text.js";

const setEndings = StateEffect.define();

/**
 * CodeMirror's document has only LF, so this field holds the real line endings. The clipboard
 * also gets only LF, so `cut` keeps the endings of the last cut for a paste of the same text.
 */
const endings = StateField.define({
  create: () => lineEndingsOf(""),
  update(before, transaction) {
    const { effects, changes, startState } = transaction;
    // An undo of several edits has an effect for each, and the oldest comes last.
    const restored = effects.findLast((effect) => effect.is(setEndings));
    if (restored !== undefined) return restored.value;
    const edits = editsOf(changes, startState.doc);
    const [edit] = edits;
    if (edit === undefined) return before;
    if (transaction.isUserEvent("input.paste") && edit.inserted === before.cut?.text) {
      edit.own = before.cut.endings;
    }
    const after = endingsAfter(before, edits);
    if (!transaction.isUserEvent("delete.cut")) return after;
    return { ...after, cut: { text: edit.removed, endings: removedEndings(before, edit) } };
  },
});

function editsOf(changes, doc) {
  const edits = [];
  changes.iterChanges((...[from, to, , , inserted]) => {
    const line = doc.lineAt(from).number - 1;
    edits.push({ line, removed: doc.sliceString(from, to), inserted: inserted.toString() });
  });
  return edits;
}

const undoEndings = invertedEffects.of(({ startState, state }) => {
  const before = startState.field(endings);
  return before === state.field(endings) ? [] : [setEndings.of(before)];
});

const BREAK_EVENT = "input.break";

/** Whether nothing was changed or selected since the last Enter. */
const isAfterBreak = StateField.define({
  create: () => false,
  update(before, transaction) {
    const { docChanged, selection } = transaction;
    return docChanged || selection ? transaction.isUserEvent(BREAK_EVENT) : before;
  },
});

/** The search field cannot hold the line feeds of a selection, so it shows this symbol. */
const LINE_FEED = "␊";

/**
 * Unless "regexp" is on, a backslash is an ordinary character, and `2` does not find `²`.
 * CodeMirror's search does neither by default, and its panel drops these options.
 */
class ExactQuery extends SearchQuery {
  constructor(query, wanted) {
    const folded = (text) => text.normalize().toLowerCase();
    const test = (match) => query.regexp || folded(match) === folded(wanted);
    const shown = query.search.replaceAll("\n", LINE_FEED);
    super({ ...query, search: shown, literal: !query.regexp, test });
    // Without "regexp", CodeMirror searches for this text.
    this.unquoted = wanted;
  }

  /** The panel would rewrite its fields for a query that differs from its own. */
  eq(other) {
    return super.eq({ ...other, test: this.test });
  }
}

const exactSearch = EditorState.transactionExtender.of(({ effects, startState }) => {
  const query = effects.findLast((effect) => effect.is(setSearchQuery))?.value;
  if (query === undefined || query instanceof ExactQuery) return null;
  // A query from the selection is literal. One from the panel is not, and can have the symbol.
  const hasSymbols = !query.literal && getSearchQuery(startState).unquoted.includes("\n");
  const wanted = hasSymbols ? query.search.replaceAll(LINE_FEED, "\n") : query.search;
  return { effects: setSearchQuery.of(new ExactQuery(query, wanted)) };
});

/** The extensions of an editor that starts with `text`. */
export function exactEditing(text) {
  return [
    endings.init(() => lineEndingsOf(text)),
    history(),
    undoEndings,
    isAfterBreak,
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

/**
 * Starts an indented line. CodeMirror's command also rewrites the white space around the cursor.
 * This one removes only the indentation that it has just inserted, if the line stays blank.
 */
export function breakLine({ state, dispatch }) {
  const { from, to } = state.selection.main;
  const line = state.doc.lineAt(from);
  const before = state.sliceDoc(line.from, from);
  const after = state.sliceDoc(to, state.doc.lineAt(to).to);
  const [own, following] = [before, after].map((text) => /^[ \t]*/.exec(text)[0]);
  const movesText = following !== after;
  const movesWholeLine = movesText && own === before;
  const isInPair = from === to && ["{}", "[]"].includes(before.slice(-1) + after.charAt(0));
  const ofLanguage = movesWholeLine ? null : languageIndentation(state, { own, isInPair });
  // The white space that moves with the text counts as a part of its indentation.
  const kept = movesText && !movesWholeLine ? following.length : 0;
  const opening = `\n${(ofLanguage ?? own).slice(kept)}`;
  const closing = isInPair && ofLanguage !== null ? `\n${own}` : "";
  const start = state.field(isAfterBreak) && !movesText ? line.from : from;
  const changes = { from: start, to, insert: opening + closing };
  const selection = { anchor: start + opening.length + kept };
  dispatch(state.update({ changes, selection, scrollIntoView: true, userEvent: BREAK_EVENT }));
  return true;
}

/** The indentation after a break at the cursor, or null if the language has no rule for it. */
function languageIndentation(state, { own, isInPair }) {
  const { from } = state.selection.main;
  const context = new IndentContext(state, { simulateBreak: from, simulateDoubleBreak: isInPair });
  const columns = getIndentation(context, from);
  if (columns === null) return null;
  const usesTabs = /^\t+$/.test(own);
  return usesTabs ? "\t".repeat(Math.ceil(columns / state.tabSize)) : indentString(state, columns);
}
