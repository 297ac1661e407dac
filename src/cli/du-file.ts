/** Measures the prefixes in a backup or an etcd snapshot. */
import { readBackup } from "../backup/backup-file.ts";
import type { BackupContent } from "../backup/backup-content.ts";
import type { Usage } from "../client/index.ts";
import { keyFromBytes } from "../kv/mvcc/key.ts";
import { runToCompletion } from "../kv/mvcc/range.ts";
import { KvStore } from "../kv/store.ts";
import { byteStringToBytes } from "../lib/bytes.ts";
import { valueToJson } from "./output.ts";

/** Rejects with StartError if the file cannot be read, or is damaged. */
export async function usageOfFile(
  file: string,
  query: { readonly prefix: string; readonly depth: number; readonly limit: number },
): Promise<Usage> {
  const store = storeOf(await readBackup(file));
  const prefix = keyFromBytes(Buffer.from(query.prefix));
  const report = runToCompletion(store.readUsage({ ...query, prefix }));
  const children = report.children.map((child) => {
    const { value, encoding } = valueToJson(byteStringToBytes(child.prefix));
    return { ...child, prefix: value, keyEncoding: encoding };
  });
  return { ...report, revision: store.revision, children };
}

function storeOf({ store, close }: BackupContent): KvStore {
  if (store instanceof KvStore) return store;
  const loaded = new KvStore();
  const restorer = loaded.restorer();
  const chunks = store.freeze().chunks();
  for (let next = chunks.next(); next.done !== true; next = chunks.next()) {
    if (next.value.length > 0) restorer.feed(next.value);
  }
  restorer.commit();
  close?.();
  return loaded;
}
