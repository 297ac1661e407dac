/** Checks an application's headers. The class `Headers` changes global state when it is loaded. */
import { validateObject, wrongType } from "../arguments.ts";

type HeaderList = Readonly<Record<string, unknown>> | Iterable<readonly [string, unknown]>;

/**
 * Lowercases the names to match the client's own, and omits undefined values. Throws TypeError for
 * an invalid header.
 */
export function checkedHeaders(headers: HeaderList = {}): Record<string, string> {
  const checked = new Map<string, string>();
  for (const [key, given] of entriesOf(headers)) {
    if (given === undefined) continue;
    const name = key.toLowerCase();
    const value = checkedValue(key, given);
    const earlier = checked.get(name);
    const separator = name === "cookie" ? "; " : ", ";
    checked.set(name, earlier === undefined ? value : earlier + separator + value);
  }
  return Object.fromEntries(checked);
}

function entriesOf(headers: HeaderList): Iterable<readonly [string, unknown]> {
  if (typeof headers === "object" && headers !== null && Symbol.iterator in headers) return headers;
  return Object.entries(validateObject("headers", headers));
}

function checkedValue(name: string, given: unknown): string {
  const text = String(given);
  if (given === null || typeof given === "function" || text.startsWith("[object ")) {
    throw wrongType(`the header "${name}"`, "a string", given);
  }
  const value = text.replace(/^[\t\n\r ]+|[\t\n\r ]+$/g, "");
  // An `import` of this module would load `fetch`, which sets the global dispatcher.
  const http = process.getBuiltinModule("node:http");
  try {
    http.validateHeaderName(name);
    http.validateHeaderValue(name, value);
  } catch (cause) {
    // In Jest, the errors of Node.js are not instances of the application's TypeError.
    throw new TypeError((cause as Error).message, { cause });
  }
  return value;
}
