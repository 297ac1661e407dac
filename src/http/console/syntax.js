/** Decides whether a draft must be JSON or YAML, and checks it. */
import { useEffect, useMemo, useState } from "./html.js";
import { decodeUtf8 } from "./bytes.js";
import { codeEditor } from "./code-field.js";
import { draftKey, draftValue, editorContent, FORMATS } from "./draft.js";
import { normalizeLineEndings } from "./exact-text.js";
import { toSentence } from "./format.js";
import { jsonProblem } from "./json-problem.js";
import { looksLikeJson } from "./json-tree.js";

/** A draft is checked after this pause in typing. */
const PAUSE_MS = 300;
/** Longer YAML takes too long to check at each pause. */
const YAML_CHARS_MAX = 100_000;
/** The first line of a YAML document, list or mapping. */
const YAML_START = /^(?:%YAML|---|-|[^\s:]+:)(?:\s|$)/;

/**
 * Returns the `format` to show, the syntax that is `expected` of the key, and the draft's syntax
 * error. The error is shown after a pause in typing, or after `reveal(text)`. It is only a
 * `warning` if the stored `item` fails the check too, as a template or JSON with comments does.
 */
export function useSyntax(draft, item, isReadable) {
  const { text, initial } = draft;
  const [revealed, reveal] = useState(null);
  const ofName = syntaxOfName(draftKey(draft));
  const ofValue = useMemo(() => syntaxOfValue(initial.value), [initial.value, codeEditor]);
  const expected = ofName ?? ofValue;
  const format = draft.format ?? expected ?? "text";
  // The syntax of the present value is only a guess, so the user can choose another.
  const syntax = ofName ?? (format === "hex" ? ofValue : format);
  const rules = { syntax, needsCollection: ofValue !== null };
  const inputs = [text, syntax, format, ofValue, codeEditor];
  const problem = useLazy(() => syntaxError(draft, rules), inputs);
  const stored = item?.value ?? null;
  const isTolerated = useLazy(() => {
    if (stored === null || syntax !== expected || (syntax === "yaml" && !codeEditor)) return false;
    const content = editorContent(stored);
    // A blank value is a placeholder, not a file in another dialect.
    if (content.text.trim() === "") return false;
    return syntaxError(content, { syntax, needsCollection: false }) !== null;
  }, [stored, syntax, expected, codeEditor]);
  useEffect(() => {
    if (text === "" || (syntax === "yaml" && text.length > YAML_CHARS_MAX)) return undefined;
    const timer = setTimeout(() => reveal(text), PAUSE_MS);
    return () => clearTimeout(timer);
  }, [text, syntax]);
  const isShown = isReadable && text === revealed && codeEditor !== undefined;
  const check = () => (problem() === null || isTolerated() ? null : problem());
  const error = isShown ? check() : null;
  const warning = isShown && error === null && problem() !== null ? warningOf(problem()) : null;
  return { format, expected, error, warning, check, reveal };
}

/** As `useMemo`, but returns a function that computes the value at its first call. */
function useLazy(compute, inputs) {
  return useMemo(() => {
    let found = null;
    return () => (found ??= { value: compute() }).value;
  }, inputs);
}

function warningOf(problem) {
  const limit = "The check stops at this error, so there may be others.";
  return `${toSentence(problem)} ${limit} The stored value is invalid too, so you can save.`;
}

/** Returns `json`, `yaml` or null, by the extension of a key or a file. */
export function syntaxOfName(name) {
  if (/\.json$/i.test(name)) return "json";
  return /\.ya?ml$/i.test(name) ? "yaml" : null;
}

/** Returns `json` or `yaml` if the byte string is a valid object or list, or else null. */
export function syntaxOfValue(value) {
  const text = withoutBom(decodeUtf8(value) ?? "");
  if (looksLikeJson(text)) return jsonError(text) === null ? "json" : null;
  // One line such as "Note: closed today" is valid YAML too.
  const firstLine = text.includes("\n") && /^ *([^#\s].*)/m.exec(text)?.[1];
  if (!firstLine || !YAML_START.test(firstLine)) return null;
  if (text.length > YAML_CHARS_MAX) return "yaml";
  return codeEditor?.yamlProblem(text, { needsCollection: true }) ? null : "yaml";
}

/** Why the draft is not valid in `syntax`, or null. Its hex digits must be valid. */
function syntaxError(draft, { syntax, needsCollection }) {
  if (syntax !== "json" && syntax !== "yaml") return null;
  const exact = draft.format === "hex" ? decodeUtf8(draftValue(draft)) : draft.text;
  if (exact === null) return `Invalid ${FORMATS[syntax]}: the value is not UTF-8 text.`;
  if (syntax === "yaml" && !codeEditor) return "The YAML check could not be loaded.";
  const text = normalizeLineEndings(withoutBom(exact));
  const problem =
    syntax === "json" ? problemInJson(text) : codeEditor.yamlProblem(text, { needsCollection });
  return problem && `Invalid ${FORMATS[syntax]} in line ${problem.line}: ${problem.why}`;
}

function problemInJson(text) {
  return jsonError(text) && jsonProblem(text);
}

function jsonError(text) {
  try {
    JSON.parse(text);
    return null;
  } catch (error) {
    return error;
  }
}

function withoutBom(text) {
  return text.replace(/^\ufeff/, "");
}
