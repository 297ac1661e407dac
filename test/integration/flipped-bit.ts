/**
 * Preloaded into a node. On SIGUSR2, it corrupts the `flipped-…` keys in memory without going
 * through the log, as a bit flip or a bug would.
 */
import { byteStringToBytes } from "../../src/lib/bytes.ts";
import { keyFromBytes } from "../../src/core/kv/mvcc/key.ts";
import { KvStore } from "../../src/core/kv/store.ts";
import { corruptStore } from "../core/kv/corrupt-store.ts";

/** The key whose value is corrupted. Only hashing the stored data detects this. */
export const VALUE = "flipped-value";
/** The key whose version is corrupted. The next write of the key exposes this. */
export const VERSION = "flipped-version";

const stores = new Set<KvStore>();
const apply = Reflect.get(KvStore.prototype, "apply") as KvStore["apply"];
KvStore.prototype.apply = function (this: KvStore, bytes, time) {
  stores.add(this);
  return apply.call(this, bytes, time);
};

process.on("SIGUSR2", () => {
  for (const store of stores) {
    const has = (name: string) => store.get(keyFromBytes(byteStringToBytes(name))) !== null;
    if (has(VALUE)) corruptStore(store, VALUE, { stored: "b" });
    if (has(VERSION)) corruptStore(store, VERSION, { version: 77 });
  }
});
