/** Converts text of the HTTP API to a byte string, which has one character for each byte. */

/** Every engine accepts this many arguments in one call. */
const ARGUMENTS_MAX = 8_192;

/** The console uses this too, so it cannot use `Buffer`. */
export function bytesOf(text: string, encoding: string | undefined): string {
  if (encoding === "base64") return atob(text);
  if (!/[\u0080-\uffff]/.test(text)) return text;
  const bytes = new TextEncoder().encode(text);
  let byteString = "";
  for (let from = 0; from < bytes.length; from += ARGUMENTS_MAX) {
    // Spreading the bytes would be several times slower.
    const part = bytes.subarray(from, from + ARGUMENTS_MAX);
    byteString += Reflect.apply(String.fromCharCode, null, part) as string;
  }
  return byteString;
}
