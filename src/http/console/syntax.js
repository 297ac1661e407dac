/** Decides whether a draft must be JSON or YAML, and checks it. */
import { useMemo, useState } from "./html.js";
import { decodeUtf8 } from "./bytes.js";
import { codeEditor } from "./code-field.js";
import { draftKey, draftValue, FORMATS } from "./draft.js";
import { normalizeLineEndings } from "./exact-text.js";
import { jsonProblem } from "./json-problem.js";
import { looksLikeJson } from "./json-tree.js";

/** A longer text takes too long to check after each key press. */
const QUICK_CHARS_MAX = 100_000;
/** The first line of a YAML document, list or mapping. */
const YAML_START = /^(?:%YAML|---|-|[^\s:]+:)(?:\s|$)/;

/**
 * Returns the `format` to show, the syntax that the key requires, and the draft's syntax error.
 * The error of a long text is shown only after `reveal(text)`.
 */
export function useSyntax(draft, isReadable) {
  const { text, initial } = draft;
  const [revealed, reveal] = useState(null);
  const ofValue = useMemo(() => syntaxOfValue(initial.value), [initial.value, codeEditor]);
  const required = syntaxOfName(draftKey(draft)) ?? ofValue;
  const format = draft.format ?? required ?? "text";
  const check = useMemo(() => {
    let found = null;
    return () => (found ??= { error: syntaxError(draft, required ?? format) }).error;
  }, [text, required, format, codeEditor]);
  const isQuick = text !== "" && text.length <= QUICK_CHARS_MAX && codeEditor !== undefined;
  const error = isReadable && (isQuick || text === revealed) ? check() : null;
  return { format, required, error, check, reveal };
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
  return text.length > QUICK_CHARS_MAX || !codeEditor?.yamlProblem(text) ? "yaml" : null;
}

/** Why the draft is not valid in `syntax`, or null. Its hex digits must be valid. */
function syntaxError(draft, syntax) {
  if (syntax !== "json" && syntax !== "yaml") return null;
  const exact = draft.format === "hex" ? decodeUtf8(draftValue(draft)) : draft.text;
  if (exact === null) return `Invalid ${FORMATS[syntax]}: the value is not UTF-8 text.`;
  if (syntax === "yaml" && !codeEditor) return "The YAML check could not be loaded.";
  const text = normalizeLineEndings(withoutBom(exact));
  const problem = syntax === "json" ? problemInJson(text) : codeEditor.yamlProblem(text);
  return problem && `Invalid ${FORMATS[syntax]} in line ${problem.line}: ${problem.why}`;
}

function problemInJson(text) {
  const error = jsonError(text);
  return error && jsonProblem(text, error, codeEditor?.jsonErrorOffset(text));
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
