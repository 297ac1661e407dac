/** Helpers that build commands, stores and snapshots. Keys and values are byte strings here. */
import { must } from "../../../src/lib/assert.ts";
import { byteStringToBytes, byteString, MalformedError } from "../../../src/lib/bytes.ts";
import { crc32c } from "../../../src/lib/crc32c.ts";
import { toResultItem, type RangeResult } from "../../../src/core/kv/mvcc/selection.ts";
import { type Command, encodeCommand } from "../../../src/core/kv/commands/command.ts";
import type { Condition } from "../../../src/core/kv/commands/compare.ts";
import { type Key, keyFromBytes } from "../../../src/core/kv/mvcc/key.ts";
import { type PageQuery, prefixRange, type Query } from "../../../src/core/kv/mvcc/query.ts";
import type { IncrementalRead } from "../../../src/core/kv/mvcc/range.ts";
import { type KvResult, KvStore } from "../../../src/core/kv/store.ts";
import type { KeyValue } from "../../../src/core/kv/mvcc/version.ts";

export function key(text: string): Key {
  return keyFromBytes(byteStringToBytes(text));
}

export function put(name: string, value: string, ...conditions: Condition[]): Command {
  return {
    type: "put",
    key: key(name),
    value: byteStringToBytes(value),
    conditions,
    returnPrevious: true,
  };
}

export function del(name: string, ...conditions: Condition[]): Command {
  return { type: "delete", key: key(name), conditions, returnPrevious: true };
}

/** The ages of a store's revisions at a cluster time, according to their recorded times. */
export function agesAt(store: KvStore, clusterTime: number) {
  const olderThan = (ageMs: number) =>
    store.times.revisionBefore(clusterTime - ageMs, store.revision) ?? 0;
  return { clusterTime, olderThan };
}

export function compact(revision: number): Command {
  return { type: "compact", revision };
}

/** Applies commands a millisecond apart, and returns the last result. */
export function apply(store: KvStore, first: Command, ...more: readonly Command[]): KvResult {
  let result = applyOne(store, first);
  for (const command of more) result = applyOne(store, command);
  return result;
}

function applyOne(store: KvStore, command: Command): KvResult {
  return store.apply(encodeCommand(command), store.clusterTime + 1);
}

/** Converts a key's value to text, for comparisons. */
export function withTextValue(found: KeyValue | null): unknown {
  return found === null ? null : { ...found, value: byteString(found.value) };
}

/** All keys at a revision. */
export function allAt(store: KvStore, revision: number): readonly unknown[] {
  return runQuery(store, revision).items.map(withTextValue);
}

/** Runs a query, over all keys by default. */
export function runQuery(
  store: KvStore,
  revision: number,
  { key: start, ...given }: Partial<Query> = {},
): RangeResult {
  const range = start === undefined ? prefixRange(key("")) : { key: start };
  const query = { limit: 0, keysOnly: false, countOnly: false, ...range, ...given };
  const found = must(run(store.readQuery(query, revision, 1e9)), "the result is too large");
  const items = found.versions.map((version) => toResultItem(version, query));
  return { items, count: found.count, more: found.more };
}

/** A query for pages of all keys, or of those that were changed after `since`. */
export function pageQuery({
  since = 0,
  isReverse = false,
  ...given
}: Partial<PageQuery> & { since?: number; isReverse?: boolean } = {}): PageQuery {
  const unbounded = { maxModRevision: 0, minCreateRevision: 0, maxCreateRevision: 0 };
  return {
    ...prefixRange(key("")),
    limit: 0,
    keysOnly: false,
    countOnly: false,
    order: { by: "key", isReverse },
    ...(since > 0 && { bounds: { minModRevision: since + 1, ...unbounded } }),
    ...given,
  };
}

/** Runs an incremental read to completion, and calls `between` between slices. */
export function run<Result>(slices: IncrementalRead<Result>, between = () => {}): Result {
  for (;;) {
    const step = slices.next();
    if (step.done === true) return step.value;
    between();
  }
}

/** The chunks of a snapshot, as they would be stored. */
export function chunksOf(store: Pick<KvStore, "freeze">): Uint8Array[] {
  const frozen = store.freeze();
  const chunks = drain(frozen.chunks());
  frozen.release();
  return chunks;
}

export function drain(chunks: Iterator<Uint8Array>): Uint8Array[] {
  const drained: Uint8Array[] = [];
  for (let next = chunks.next(); next.done !== true; next = chunks.next()) {
    if (next.value.length > 0) drained.push(next.value);
  }
  return drained;
}

/** Summarizes each chunk by kind, length and checksum, for readable comparisons. */
export function sums(chunks: readonly Uint8Array[]): string[] {
  return chunks.map((chunk) => `${chunk[0]}: ${chunk.length} bytes, ${crc32c(chunk)}`);
}

export function restore(store: KvStore, chunks: readonly Uint8Array[]): KvStore {
  const restorer = store.restorer();
  for (const chunk of chunks) restorer.feed(chunk);
  restorer.commit();
  return store;
}

export function restored(chunks: readonly Uint8Array[]): KvStore {
  return restore(new KvStore(), chunks);
}

/** Whether `run` throws MalformedError. Any other error is rethrown. */
export function isMalformed(run: () => void): boolean {
  try {
    run();
    return false;
  } catch (error) {
    if (error instanceof MalformedError) return true;
    throw error;
  }
}
