/** Parses JSON, and explains the syntax errors in text that a person wrote. */
import { InputError } from "./input-error.ts";
import { jsonProblem } from "./json-problem.ts";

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
