/** The state of a cluster whose counters are about to cross a boundary, such as 2^32. */
import { encodeSnapshot } from "../../src/core/kv/snapshot/writer.ts";
import { KvStore } from "../../src/core/kv/store.ts";

export const BOUNDARIES = [2 ** 31, 2 ** 32] as const;

/**
 * The log index, the revision and the number of commands cross the boundary within `writes` writes.
 * The term does in the second election, lease IDs after a few grants, and the cluster time after
 * three seconds. The version of each of `keys` does in its second write.
 */
export function agedState(boundary: number, writes: number, keys: readonly string[] = []) {
  const revision = boundary - writes;
  const position = { index: revision, term: boundary - 2, time: boundary - 3_000 };
  const written = { version: boundary - 2, createRevision: 2, modRevision: revision - 1 };
  const view = {
    revision,
    compactRevision: revision,
    bumpRevision: revision,
    baseVersions: () => keys.map((key) => ({ key, stored: Buffer.from("old"), ...written })),
    changes: () => [],
  };
  const counters = { time: position.time, commands: revision, nextLease: boundary - 5 };
  const fields = { ...new KvStore().freeze().fields, ...counters };
  return { revision, position, chunks: () => encodeSnapshot(view, fields) };
}

export type AgedState = ReturnType<typeof agedState>;
