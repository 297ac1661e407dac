/** Each operation of the editor changes only the bytes that the user changed. */
import { registerHooks } from "node:module";
import * as commands from "@codemirror/commands";
import { replaceAll, SearchQuery, setSearchQuery } from "@codemirror/search";
import { EditorState } from "@codemirror/state";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { normalizeLineEndings, withLayout } from "../../../src/http/console/exact-text.js";
import { indentJson, jsonTree } from "../../../src/http/values/json-tree.ts";

// The console imports packages by the names under which a node serves them.
const hooks = registerHooks({
  resolve: (name, context, next) =>
    next(name.replace(/^\.\/lib\/codemirror-(\w+)\.js$/, "@codemirror/$1"), context),
});
const editing = await import("../../../src/http/console/editor-state.js");
hooks.deregister();

/** As much of a view as commands need. */
class Editor {
  state: EditorState;

  constructor(text: string) {
    this.state = EditorState.create({ doc: text, extensions: editing.exactEditing(text) });
  }

  dispatch = (change): void => {
    this.state = (change.startState ? change : this.state.update(change)).state;
  };

  get text(): string {
    return editing.exactTextOf(this.state);
  }

  /** Selects a range, and returns the exact text before and after it. */
  select(places: readonly number[]): [string, string] {
    const characters = this.text.match(/\r\n|[^]/g) ?? [];
    const [anchor, head] = places.map((at) => at % (characters.length + 1)).sort((a, b) => a - b);
    this.dispatch({ selection: { anchor, head } });
    return [characters.slice(0, anchor).join(""), characters.slice(head).join("")];
  }
}

const WORDS = ["a", "b", "2", "²", "\\", "\\n", "\\t", "\\\\", "$&", " ", "\t", "\u00a0"];
const textOf = (pieces: readonly string[], minLength = 0) =>
  fc.array(fc.constantFrom(...pieces), { minLength, maxLength: 12 }).map((all) => all.join(""));
const bom = fc.constantFrom("", "\ufeff");
// The lone CR has a letter after it, as a CR and an LF that come to meet need a further byte.
const value = fc
  .tuple(bom, textOf([...WORDS, "\n", "\n", "\r\n", "\r\n", "\rz"]))
  .map((parts) => parts.join(""));
const word = fc.constantFrom(...WORDS);
const range = fc.tuple(fc.nat(), fc.nat());
const RUNS = { numRuns: 1_000 };

/** Each operation returns the text that it must lead to. */
const operation = fc.oneof(
  fc.tuple(range, word).map(([places, typed]) => (editor: Editor) => {
    const [before, after] = editor.select(places);
    editor.dispatch({ ...editor.state.replaceSelection(typed), userEvent: "input.type" });
    return before + typed + after;
  }),
  range.map((places) => (editor: Editor) => {
    const [before, after] = editor.select(places);
    if (before.endsWith("\r") && after.startsWith("\n")) return editor.text;
    editor.dispatch({ ...editor.state.replaceSelection(""), userEvent: "delete" });
    return before + after;
  }),
  fc.tuple(word, textOf(WORDS, 1)).map(([search, replace]) => (editor: Editor) => {
    const expected = editor.text.replaceAll(search, () => replace);
    editor.dispatch({ effects: setSearchQuery.of(new SearchQuery({ search, replace })) });
    replaceAll(editor);
    return expected;
  }),
  value.map((loaded) => (editor: Editor) => {
    editor.dispatch(editing.replacement(editor.state, loaded));
    return loaded;
  }),
);

test("typing, deleting, replacing and loading are exact, and so are undo and redo", async () => {
  const property = fc.property(value, fc.array(operation, { maxLength: 5 }), (text, operations) => {
    const editor = new Editor(text);
    for (const operate of operations) {
      const expected = operate(editor);
      expect(editor.text).toBe(expected);
    }
    const edited = editor.text;
    while (commands.undo(editor));
    expect(editor.text).toBe(text);
    while (commands.redo(editor));
    expect(editor.text).toBe(edited);
  });
  await fc.assert(property, RUNS);
});

test("Enter only inserts the usual line ending and the line's indentation", async () => {
  const property = fc.property(value, fc.nat(), (text, place) => {
    const editor = new Editor(text);
    const [before, after] = editor.select([place, place]);
    fc.pre(!before.endsWith("\r"));
    editing.breakLine(editor);
    const [indentation] = /^[ \t]*/.exec(before.split(/[\r\n]/).at(-1));
    expect(editor.text).toBe(before + (/\r?\n/.exec(text)?.[0] ?? "\n") + indentation + after);
  });
  await fc.assert(property, RUNS);
});

test("a line that is moved keeps its ending", () => {
  const editor = new Editor("a\r\nb\nc\r\n");
  editor.select([4, 4]);
  commands.moveLineUp(editor);
  expect(editor.text).toBe("a\r\nc\nb\r\n");
});

test("Indent keeps the start, the end and the line endings of indented JSON", async () => {
  const endings = fc.array(fc.constantFrom("\n", "\r\n", "\r"), { minLength: 1 });
  const json = fc.array(fc.jsonValue({ maxDepth: 2 })).map((all) => JSON.stringify(all, null, 2));
  const edges = fc.tuple(bom, textOf([" ", "\n", "\r\n"]));
  const property = fc.property(json, endings, edges, (plain, kinds, [start, end]) => {
    const inner = plain.replaceAll("\n", (_, at) => kinds[at % kinds.length]);
    const indent = (text) => withLayout(text, indentJson(jsonTree(text)));
    expect(indent(start + inner.replace(/([\r\n]) +/g, "$1") + end)).toBe(start + inner + end);
    const fromOneLine = indent(start + plain.replaceAll("\n", ""));
    expect(normalizeLineEndings(fromOneLine)).toBe(start + plain);
  });
  await fc.assert(property);
});
