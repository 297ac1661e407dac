/** Simulates memory corruption in a store. */
import type { Keyspace } from "../../../src/core/kv/mvcc/keyspace.ts";
import type { KvStore } from "../../../src/core/kv/store.ts";
import { wordOf } from "../../../src/core/kv/mvcc/row-pages.ts";
import { key } from "./fixtures.ts";

/** Overwrites fields of an existing key's row in place. */
export function corruptStore(store: KvStore, name: string, change: object): void {
  const keyspace: Keyspace = store["keyspace"];
  const live = keyspace.get(key(name));
  if (live === null) throw new Error(`there is no key ${name}`);
  const rows = keyspace["rows"];
  const row = keyspace.index.newestRowOf(live.key);
  const fields = { key: live.key, ...live, ...change };
  const stored = typeof fields.stored === "string" ? Buffer.from(fields.stored) : fields.stored;
  const other = rows.add({ ...fields, stored });
  rows.link(other, rows.previousOf(row));
  const [own, changed] = [row, other].map((each) => {
    return rows.pages.of(each).words.subarray(wordOf(each), wordOf(each) + 16);
  });
  const before = own.slice();
  own.set(changed);
  changed.set(before);
  rows.free(other);
  keyspace.index["lastKey"] = null;
}
