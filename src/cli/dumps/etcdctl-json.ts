/** Converts the output of `etcdctl get -w json` into entries like those of `quorate export`. */

export type Fields = Readonly<Record<string, unknown>>;

const RESPONSE_FIELDS = new Set(["header", "kvs", "more", "count"]);
const METADATA_FIELDS = ["create_revision", "mod_revision", "version"];

export function isObject(value: unknown): value is Fields {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** Whether an entry is one of etcd's `kvs`. Quorate's HTTP API names the encoding of each value. */
export function isEtcdEntry(entry: Fields): boolean {
  const hasEncoding = "encoding" in entry || "key_encoding" in entry;
  return !hasEncoding && METADATA_FIELDS.every((field) => field in entry);
}

/** Returns the `kvs` of a whole output, or null for any other value. */
export function etcdEntriesOf(json: unknown): readonly Fields[] | null {
  if (!isObject(json) || !("header" in json)) return null;
  if (!Object.keys(json).every((field) => RESPONSE_FIELDS.has(field))) return null;
  const { kvs = [] } = json;
  if (!Array.isArray(kvs) || !kvs.every(isObject)) return null;
  // etcd omits an empty value. With --keys-only, it omits all values, which are then unknown.
  const hasValues = kvs.some((entry) => "value" in entry);
  return hasValues ? kvs.map((entry) => ({ value: "", ...entry })) : kvs;
}
