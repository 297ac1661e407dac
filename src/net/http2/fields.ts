/** Header fields, and the validation of request headers (RFC 9113, sections 8.2 and 8.3). */

const PSEUDO = [":method", ":scheme", ":path", ":authority"] as const;

/** A field is checked once, when it is decoded. Requests that repeat it share the object. */
export interface Field {
  /** Name and value are byte strings. */
  readonly name: string;
  readonly value: string;
  readonly role: (typeof PSEUDO)[number] | "content-length" | "regular" | "malformed";
  /** The size as defined for HPACK and SETTINGS_MAX_HEADER_LIST_SIZE. */
  readonly bytes: number;
}

export interface RequestHead {
  readonly method: string;
  readonly path: string;
  /** The `:authority` field. It is not validated, because etcdctl 3.4 sends a list of endpoints. */
  readonly authority: string | null;
  readonly contentLength: number | null;
  /** In the order of the request, so pseudo-header fields come first. */
  readonly fields: readonly Field[];
}

const FIELD_OVERHEAD_BYTES = 32;
const NAME = /^[a-z\d!#$%&'*+.^_`|~-]+$/;
const BAD_VALUE = /[\0\r\n]/;
/** These describe an HTTP/1 connection, and are forbidden in HTTP/2. */
export const CONNECTION_FIELDS: ReadonlySet<string> = new Set([
  "connection",
  "keep-alive",
  "proxy-connection",
  "transfer-encoding",
  "upgrade",
]);

export function headerField(name: string, value: string): Field {
  const bytes = name.length + value.length + FIELD_OVERHEAD_BYTES;
  return { name, value, role: roleOf(name, value), bytes };
}

function roleOf(name: string, value: string): Field["role"] {
  if (BAD_VALUE.test(value)) return "malformed";
  if (!NAME.test(name)) return PSEUDO.find((each) => each === name) ?? "malformed";
  if (name === "content-length") return /^\d{1,15}$/.test(value) ? "content-length" : "malformed";
  if (name === "te") return value === "trailers" ? "regular" : "malformed";
  return CONNECTION_FIELDS.has(name) ? "malformed" : "regular";
}

/** Returns null for a malformed request, and for CONNECT, which this server does not support. */
export function parseRequestHead(fields: readonly Field[]): RequestHead | null {
  let method = "";
  let scheme = "";
  let path = "";
  let authority: string | null = null;
  let contentLength: number | null = null;
  let hasRegular = false;
  let pseudoCount = 0;
  for (const { role, value } of fields) {
    if (role === "regular") hasRegular = true;
    else if (role === "content-length" && contentLength === null) {
      contentLength = Number(value);
      hasRegular = true;
    } else if (hasRegular) return null;
    else {
      pseudoCount += 1;
      if (role === ":method") method = value;
      else if (role === ":scheme") scheme = value;
      else if (role === ":path") path = value;
      else if (role === ":authority") authority = value;
      else return null;
    }
  }
  const hasEachOnce = pseudoCount === (authority === null ? 3 : 4);
  if (!hasEachOnce || method === "" || scheme === "" || path === "") return null;
  return { method, path, authority, contentLength, fields };
}

/** The value of the first field with this name. */
export function headerValue({ fields }: RequestHead, name: string): string | undefined {
  for (const field of fields) if (field.name === name) return field.value;
  return undefined;
}
