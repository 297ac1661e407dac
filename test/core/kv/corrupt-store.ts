/** Simulates memory corruption in a store. */
import type { Keyspace } from "../../../src/core/kv/mvcc/keyspace.ts";
import type { KvStore } from "../../../src/core/kv/store.ts";
import type { Version } from "../../../src/core/kv/mvcc/version.ts";
import { key } from "./fixtures.ts";

/** Overwrites fields of an existing key's version in place. */
export function corruptStore(store: KvStore, name: string, change: Partial<Version>): void {
  const { keyspace } = (store as unknown as { state: { keyspace: Keyspace } }).state;
  const live = keyspace.get(key(name));
  if (live === null) throw new Error(`there is no key ${name}`);
  Object.assign(live, change);
}
