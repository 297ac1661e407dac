/** Reads what `consul kv export` writes: an array of keys, with their values in base64. */
import { InputError } from "../../lib/input-error.ts";
import { decodeStream } from "../../lib/text.nodejs.ts";
import type { DumpEntries, DumpEntry } from "./dump-entry.ts";
import { entryPlaces, parseWholeJson, readWholeText } from "./json-document.ts";
import { isObject } from "./etcdctl-json.ts";
import { decodeField, isPlainText } from "./json-lines.ts";

/** Consul's HTTP API adds these counters to an entry. They have no meaning in another store. */
const COUNTERS = /^(Lock|Create|Modify)Index$/;

/** Reads the whole file into memory. Exports are small, as Consul keeps all keys in memory too. */
export async function* readConsulExport(
  bytes: AsyncIterable<Uint8Array>,
  source: string,
): DumpEntries {
  const text = await readWholeText(decodeStream(bytes, source), source);
  const entries = text.trimStart().startsWith("{") ? null : parseWholeJson(text, source);
  if (!Array.isArray(entries)) {
    const advice = "for the output of quorate export, use quorate import json";
    throw new InputError(`the input is not a Consul KV export: ${advice}`);
  }
  const placeOf = entryPlaces(text);
  // If one value is already decoded, others may be too, although they are valid base64.
  const decoded = entries.findIndex(hasPlainValue);
  if (decoded !== -1) {
    throw new InputError(
      `the value of ${placeOf(decoded)} is not base64, so nothing is imported: import the ` +
        "unchanged export, or pass decoded entries through jq '.[] | {key, value}' to import json",
    );
  }
  yield decodeEntries(entries, placeOf);
}

function hasPlainValue(entry: unknown): boolean {
  return isObject(entry) && isPlainText(entry["value"] ?? entry["Value"]);
}

function* decodeEntries(
  entries: readonly unknown[],
  placeOf: (index: number) => string,
): Generator<DumpEntry> {
  for (const [at, entry] of entries.entries()) {
    // The HTTP API capitalizes the names, and has null for an empty value.
    const { Key, Value, ...fields } = (entry ?? {}) as Readonly<Record<string, unknown>>;
    const { key: name = Key, value: encoded = Value, ...others } = fields;
    const key = decodeField(name);
    const value = decodeField(encoded === null ? "" : encoded, "base64");
    if (key === null || key.length === 0 || value === null) {
      yield { skipped: `${placeOf(at)} has no key, or no value in base64` };
      continue;
    }
    const dropped = Object.entries(others)
      .filter(([field, content]) => Boolean(content) && !COUNTERS.test(field))
      .map(([field]) => `"${field}"`);
    const names = dropped.join(", ");
    const warning = `entry ${at + 1}: ${String(name)} is imported without its ${names}`;
    yield { key, value, ...(dropped.length > 0 && { warning }) };
  }
}
