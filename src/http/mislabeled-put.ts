/**
 * Recognizes the JSON of a put that was sent without its content type, as `fetch` does by default.
 * Storing that text as the value would drop the put's conditions and its expiry.
 */
import { isUtf8 } from "node:buffer";
import { bufferOf } from "../lib/buffer.nodejs.ts";
import { InputError } from "../lib/input-error.ts";
import { outerFieldNames, scanJson } from "../lib/json-scanner.ts";
import { decodeLeniently, toUtf8 } from "../lib/text.nodejs.ts";
import { HttpError } from "./errors.ts";

const MESSAGE =
  "this body is the JSON of a put, but lacks its content type: send it as application/json, or " +
  "as application/octet-stream to store the text itself";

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
  if (!isPut(body, putFields)) return;
  throw new HttpError("UNSUPPORTED_MEDIA_TYPE", MESSAGE);
}

/** Decodes only the start of the body, which rules out most values. */
function startsWithBrace(body: Uint8Array): boolean {
  const brace = bufferOf(body).indexOf("{");
  // In UTF-16, the character may have one more byte.
  return brace !== -1 && /^\s*\{/.test(decodeLeniently(body.subarray(0, brace + 2), "the body"));
}

function isPut(body: Uint8Array, putFields: ReadonlySet<string>): boolean {
  try {
    if (!startsWithBrace(body)) return false;
    const text = isUtf8(body)
      ? toUtf8(body, "the body")
      : Buffer.from(decodeLeniently(body, "the body"));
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
