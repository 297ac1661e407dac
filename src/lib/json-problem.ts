/** Explains a syntax error in JSON that a person wrote. The console shares this file. */
import { lineAt } from "./text.ts";

/**
 * Locates an error of `JSON.parse`, and names the mistake if it is a common one. Other engines than
 * V8 need `knownOffset`.
 */
export function jsonProblem(
  text: string,
  error: unknown,
  knownOffset?: number,
): { line: number; why: string } {
  const { message } = error as SyntaxError;
  const offset = knownOffset ?? errorOffset(text, message);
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
