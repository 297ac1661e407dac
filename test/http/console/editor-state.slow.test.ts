/** Each operation of the editor changes only the bytes that the user changed. */
import { registerHooks } from "node:module";
import * as commands from "@codemirror/commands";
import { json } from "@codemirror/lang-json";
import { yaml } from "@codemirror/lang-yaml";
import { ensureSyntaxTree } from "@codemirror/language";
import {
  getSearchQuery,
  openSearchPanel,
  replaceAll,
  SearchQuery,
  setSearchQuery,
} from "@codemirror/search";
import { EditorState, type Extension } from "@codemirror/state";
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

  constructor(text: string, language: Extension = []) {
    const extensions = [editing.exactEditing(text), language];
    this.state = EditorState.create({ doc: text, extensions });
  }

  dispatch = (change): void => {
    this.state = (change.startState ? change : this.state.update(change)).state;
  };

  get text(): string {
    return editing.exactTextOf(this.state);
  }

  /** Types text, in which a line feed is the Enter key. */
  type(keys: string): void {
    for (const key of keys) {
      // The parser otherwise stops after a time, which a busy machine can exceed.
      ensureSyntaxTree(this.state, this.state.doc.length, 60_000);
      this.dispatch({});
      if (key === "\n") editing.breakLine(this);
      else this.dispatch(this.state.replaceSelection(key));
    }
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

test("in plain text, Enter only inserts the line's ending and indentation", async () => {
  const property = fc.property(value, fc.nat(), (text, place) => {
    const editor = new Editor(text);
    const [before, after] = editor.select([place, place]);
    fc.pre(!before.endsWith("\r") && !/^[ \t]/.test(after));
    editing.breakLine(editor);
    const [indentation] = /^[ \t]*/.exec(before.split(/[\r\n]/).at(-1));
    const [ending] = /\r\n?|\n/.exec(after) ?? /\r?\n/.exec(text) ?? ["\n"];
    expect(editor.text).toBe(before + ending + indentation + after);
  });
  await fc.assert(property, RUNS);
});

const LANGUAGES = { json: json(), yaml: yaml(), text: [] };

test("in any language, Enter only inserts white space at the cursor", async () => {
  const code = textOf(["{", "}", "[", "]", '"a"', ":", "- ", " ", "\t", "\n", "\r\n"]);
  const language = fc.constantFrom(...Object.values(LANGUAGES));
  const property = fc.property(code, language, fc.nat(), (text, extension, place) => {
    const editor = new Editor(text, extension);
    const [before, after] = editor.select([place, place]);
    editor.type("\n\n");
    const inserted = editor.text.slice(before.length, editor.text.length - after.length);
    expect(editor.text).toBe(before + inserted + after);
    expect(inserted).toMatch(/^\r?\n\s+$/);
  });
  await fc.assert(property, RUNS);
});

test.each([
  ["yaml", "a:\n  - name: x|\n", "\ny", "a:\n  - name: x\n    y\n"],
  ["yaml", "a:\n  - name: x| \n", "\ny", "a:\n  - name: x\n    y \n"],
  ["yaml", "a:\n  b: 1|\n", "\n\nc", "a:\n  b: 1\n\n  c\n"],
  ["yaml", "a:\n  b: 1\n|c: 2\n", "\n", "a:\n  b: 1\n\nc: 2\n"],
  ["json", "{|}", "\n1", "{\n  1\n}"],
  ["json", '{\n  "a": {|\n  }\n}', "\n1", '{\n  "a": {\n    1\n  }\n}'],
  ["json", "[\n  1,| 2\n]", "\n3", "[\n  1,\n  32\n]"],
  ["json", "[\n\t1,|\n\t2\n]", "\n3", "[\n\t1,\n\t3\n\t2\n]"],
  ["text", "{|}", "\n", "{\n}"],
  ["text", "  |", "\n\nb", "  \n\n  b"],
  ["text", "a\nb|\r\nc\r\n", "\nz", "a\nb\r\nz\r\nc\r\n"],
])("in %s, typing in %j the keys %j gives %j", (...[language, marked, keys, expected]) => {
  const editor = new Editor(marked.replace("|", ""), LANGUAGES[language]);
  editor.dispatch({ selection: { anchor: marked.indexOf("|") } });
  editor.type(keys);
  expect(editor.text).toBe(expected);
});

test("lines that are cut and pasted keep their endings", () => {
  const move = (from: number, to: number, target: number): string => {
    const editor = new Editor("a\r\nb\nc\r\nd\n");
    const insert = editor.state.sliceDoc(from, to);
    editor.dispatch({ changes: { from, to }, userEvent: "delete.cut" });
    editor.dispatch({ changes: { from: target, insert }, userEvent: "input.paste" });
    return editor.text;
  };
  expect(move(0, 8, 0)).toBe("a\r\nb\nc\r\nd\n");
  expect(move(2, 6, 4)).toBe("a\r\nd\nb\nc\r\n");
});

test("a search for a selection of several lines replaces only those lines", () => {
  const editor = new Editor("a\nb\nx\na\r\nb\nab a\\nb a␊b\n");
  editor.select([0, 3]);
  openSearchPanel(editor);
  // The panel reads the query back from its field, which drops line breaks.
  const { search, regexp } = getSearchQuery(editor.state);
  const query = new SearchQuery({ search: search.replaceAll("\n", ""), regexp, replace: "C:\\t" });
  editor.dispatch({ effects: setSearchQuery.of(query) });
  replaceAll(editor);
  expect(editor.text).toBe("C:\\t\nx\nC:\\t\nab a\\nb a␊b\n");
});

test("Indent puts the first bracket in line with the last", () => {
  const text = '\n   {"a":1}\n\n';
  expect(withLayout(text, indentJson(jsonTree(text)))).toBe('\n{\n  "a": 1\n}\n\n');
});

test("a line that is moved keeps its ending", () => {
  const editor = new Editor("a\r\nb\nc\r\n");
  editor.select([4, 4]);
  commands.moveLineUp(editor);
  expect(editor.text).toBe("a\r\nc\nb\r\n");
});

test("Indent keeps the start, the end and the line endings of indented JSON", async () => {
  const endings = fc.array(fc.constantFrom("\n", "\r\n", "\r"), { minLength: 1 });
  const values = fc.array(fc.jsonValue({ maxDepth: 2 })).map((all) => JSON.stringify(all, null, 2));
  const edges = fc.tuple(bom, textOf([" ", "\n", "\r\n"]));
  const property = fc.property(values, endings, edges, (plain, kinds, [start, end]) => {
    const inner = plain.replaceAll("\n", (_, at) => kinds[at % kinds.length]);
    const indent = (text) => withLayout(text, indentJson(jsonTree(text)));
    expect(indent(start + inner.replace(/([\r\n]) +/g, "$1") + end)).toBe(start + inner + end);
    const fromOneLine = indent(start + plain.replaceAll("\n", ""));
    expect(normalizeLineEndings(fromOneLine)).toBe(start + plain);
  });
  await fc.assert(property);
});
