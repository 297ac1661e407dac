/**
 * Recognizes the JSON of a put that was sent without its content type, as `fetch` does by default.
 * Storing that text as the value would drop the put's conditions and its expiry.
 */
import { bufferOf } from "../lib/buffer.nodejs.ts";
import { InputError } from "../lib/input-error.ts";
import { outerFieldNames, scanJson } from "../lib/json-scanner.ts";
import { uncheckedUtf8 } from "../lib/text.nodejs.ts";
import { HttpError } from "./errors.ts";

const MESSAGE =
  "this body is the JSON of a put, but lacks its content type: send it as application/json, or " +
  "as application/octet-stream to store the text itself";

/** The bytes of white space and of byte order marks, in UTF-8 and UTF-16. */
const PADDING = /^[\0\t\n\r \xbb\xbf\xef\xfe\xff]*$/;

/**
 * Throws HttpError if a raw body is a JSON object with `value` and no field but `putFields`, unless
 * its type declares it as bytes.
 */
export function refuseMislabeledPut(
  body: Uint8Array,
  contentType: string | undefined,
  putFields: ReadonlySet<string>,
): void {
  if (contentType?.toLowerCase().startsWith("application/octet-stream") === true) return;
  if (!startsWithBrace(bufferOf(body)) || !isPut(body, putFields)) return;
  throw new HttpError("UNSUPPORTED_MEDIA_TYPE", MESSAGE);
}

/** Spares all other bodies the conversion from UTF-16. */
function startsWithBrace(body: Buffer): boolean {
  const brace = body.indexOf("{");
  return brace !== -1 && PADDING.test(body.toString("latin1", 0, brace));
}

function isPut(body: Uint8Array, putFields: ReadonlySet<string>): boolean {
  try {
    const text = uncheckedUtf8(body, "the body");
    let hasValue = false;
    // Most JSON documents are ruled out by their first name, without being parsed.
    for (const json of outerFieldNames(text)) {
      const name = JSON.parse(bufferOf(json).toString()) as string;
      if (!putFields.has(name)) return false;
      hasValue ||= name === "value";
    }
    // Parsing only checks the syntax, and would block for too long on a huge structure.
    if (hasValue && scanJson(text).excess === null) JSON.parse(text.toString());
    return hasValue;
  } catch (error) {
    if (error instanceof SyntaxError || error instanceof InputError) return false;
    throw error;
  }
}
