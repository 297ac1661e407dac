/** Measures the prefixes in a backup or an etcd snapshot. */
import { readStore } from "../../backup/reading/read-store.ts";
import type { Usage } from "../../client/index.ts";
import { keyFromBytes } from "../../core/kv/mvcc/key.ts";
import { runToCompletion } from "../../core/kv/mvcc/range.ts";
import { NO_QUOTA } from "../../core/kv/state.ts";
import { byteStringToBytes } from "../../lib/bytes.ts";
import type { UsedSpace } from "./du-space.ts";
import { valueToJson } from "../output/entry-output.ts";
import { warn } from "../session.ts";

/** Rejects with OperatorError if the file cannot be read, or is damaged. */
export async function usageOfFile(
  file: string,
  identityFile: string | undefined,
  query: { readonly prefix: string; readonly depth: number; readonly limit: number },
): Promise<{ readonly usage: Usage; readonly space: UsedSpace }> {
  const { store } = await readStore(file, undefined, { identityFile, onWarning: warn });
  const prefix = keyFromBytes(Buffer.from(query.prefix));
  const report = runToCompletion(store.readUsage({ ...query, prefix }));
  const children = report.children.map((child) => {
    const { value, encoding } = valueToJson(byteStringToBytes(child.prefix));
    return { ...child, prefix: value, keyEncoding: encoding };
  });
  const { usedBytes: used, usedParts, quota } = store;
  return {
    usage: { ...report, revision: store.revision, children },
    space: { used, used_by: usedParts, quota: quota === NO_QUOTA ? null : quota.bytes },
  };
}
