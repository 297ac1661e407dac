/** Explains a syntax error in JSON that a person wrote. The console shares this file. */
import { type ParseErrorCode, printParseErrorCode, visit } from "jsonc-parser";
import { InputError } from "./input-error.ts";
import { lineAt } from "./text.ts";

/** Throws InputError with the line of a syntax error. */
export function parseJson(text: string, source: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    const { line, why } = jsonProblem(text);
    throw new InputError(`${source} is not JSON (line ${line}): ${why}`);
  }
}

/**
 * Locates the first error in invalid JSON, and names the mistake if it is a common one. It never
 * quotes the text, which may contain a secret.
 */
export function jsonProblem(text: string): { line: number; why: string } {
  const { offset, why } = firstError(text);
  const end = text.trimEnd().length;
  if (offset >= end) return { line: lineAt(text, end), why: "unexpected end of the text" };
  const mistake = commonMistake(text.slice(0, offset).trimEnd(), text.slice(offset));
  return { line: lineAt(text, offset), why: mistake ?? why };
}

function firstError(text: string): { offset: number; why: string } {
  // The parser is recursive, so its stack may overflow before it reaches the error.
  let found = { offset: 0, why: "it is nested too deeply" };
  const onError = (code: ParseErrorCode, offset: number): never => {
    found = { offset, why: toWords(printParseErrorCode(code)) };
    throw new SyntaxError(found.why);
  };
  try {
    visit(text, { onError }, { disallowComments: true });
  } catch {
    // Only an exception stops the parser at the first error.
  }
  return found;
}

/** Turns `CommaExpected` into `comma expected`. */
function toWords(name: string): string {
  return name.replace(/\B[A-Z]/g, " $&").toLowerCase();
}

function commonMistake(before: string, rest: string): string | undefined {
  if (before.endsWith(",") && /^[}\]]/.test(rest)) return `remove the comma before ${rest[0]}`;
  if (rest.trimEnd() === ",") return "remove the comma at the end";
  if (/^(\/[/*]|#)/.test(rest)) return "remove the comment";
  if (rest.startsWith("```")) return "remove the Markdown fence";
  if (rest.startsWith("\u00a0")) return "replace the no-break space with a plain one";
  const [word] = /^(NaN|Infinity|None|True|False|undefined)\b/.exec(rest) ?? [];
  return word && `${word} is not a JSON value`;
}
