/** Parses JSON, and explains the syntax errors in text that a person wrote. */
import { InputError } from "./input-error.ts";
import { lineAt } from "./text.nodejs.ts";

/** Throws InputError with the line of a syntax error. */
export function parseJson(text: string, source: string): unknown {
  try {
    return JSON.parse(text);
  } catch (cause) {
    const { line, why } = jsonProblem(text, cause);
    throw new InputError(`${source} is not JSON (line ${line}): ${why}`, { cause });
  }
}

/** Returns null if the text is not JSON, so that a schema rejects it like any other wrong value. */
export function jsonOrNull(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
}

/** Locates an error of `JSON.parse`, and names the mistake if it is a common one. */
export function jsonProblem(text: string, error: unknown): { line: number; why: string } {
  const { message } = error as SyntaxError;
  const offset = errorOffset(text, message);
  // V8 quotes the text around the error, which may span lines or contain a secret.
  const general = message.replace(/( in JSON)? at position .*|, (\.\.\.)?".*/s, "");
  const why = commonMistake(text.slice(0, offset).trimEnd(), text.slice(offset)) ?? general;
  return { line: lineAt(text, offset), why };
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

/**
 * Returns the offset of a JSON syntax error. V8 gives no position for an unexpected token, so this
 * searches for the shortest prefix of the text that has that error.
 */
function errorOffset(text: string, message: string): number {
  const [, position] = / at position (\d+)/.exec(message) ?? [];
  if (position !== undefined) return Number(position);
  let [low, high] = [0, text.trimEnd().length];
  while (low < high) {
    const middle = Math.floor((low + high) / 2);
    if (hasUnexpectedToken(text.slice(0, middle + 1))) high = middle;
    else low = middle + 1;
  }
  return low;
}

function hasUnexpectedToken(json: string): boolean {
  try {
    JSON.parse(json);
    return false;
  } catch (error) {
    return (error as SyntaxError).message.startsWith("Unexpected token");
  }
}
