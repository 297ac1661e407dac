/** Checks an application's headers. The class `Headers` changes global state when it is loaded. */

type HeaderList = Readonly<Record<string, unknown>> | Iterable<readonly [string, unknown]>;

/** Lowercases the names to match the client's own. Throws TypeError for an invalid header. */
export function checkedHeaders(headers: HeaderList = {}): Record<string, string> {
  // An `import` of this module would load `fetch`, which sets the global dispatcher.
  const http = process.getBuiltinModule("node:http");
  const checked = new Map<string, string>();
  for (const [key, given] of Symbol.iterator in headers ? headers : Object.entries(headers)) {
    const name = key.toLowerCase();
    const value = String(given).replace(/^[\t\n\r ]+|[\t\n\r ]+$/g, "");
    http.validateHeaderName(key);
    http.validateHeaderValue(key, value);
    const earlier = checked.get(name);
    const separator = name === "cookie" ? "; " : ", ";
    checked.set(name, earlier === undefined ? value : earlier + separator + value);
  }
  return Object.fromEntries(checked);
}
