/** Compares the keys of etcd at one revision with those of the cluster. */
import { Buffer } from "node:buffer";
import { createClient } from "@connectrpc/connect";
import { type KeyValue, KV } from "../../etcd/proto/etcd_pb.ts";
import { byteString } from "../../lib/bytes.ts";
import { gatewayPrefixRange } from "../gateway/etcd-gateway.ts";
import type { ImportSource } from "./source.ts";
import type { ImportTarget } from "./target.ts";

export interface Comparison {
  /** The number of keys in etcd. */
  compared: number;
  /** Keys that are missing on one side, or differ in value, version or create revision. */
  differing: number;
  /** The first few differing keys, as byte strings. */
  readonly examples: string[];
  /** Keys that differ only in having a higher modification revision in the target. */
  raised: number;
}

const EXAMPLES_MAX = 10;
const PAGE_BYTES = 8 * 1024 * 1024;
/** The number of keys in a page starts low, and grows while the pages are small. */
const PAGE_KEYS = { first: 16, max: 10_000, growth: 4 } as const;
const PAGE_TIMEOUT_MS = 60_000;

/** Rejects with CompactedError if etcd compacts the revision during the comparison. */
export function compare(
  { source, target }: { readonly source: ImportSource; readonly target: ImportTarget },
  prefix: string,
  revision: number,
): Promise<Comparison> {
  const sides = { theirs: keysOf(source, prefix, revision), own: target.keys(prefix) };
  return compareKeys(sides, ({ kv: theirs }, own) => {
    const isSame =
      own.version === Number(theirs.version) &&
      own.createRevision === Number(theirs.createRevision) &&
      Buffer.compare(own.value, theirs.value) === 0;
    if (!isSame) return "different";
    return own.modRevision === Number(theirs.modRevision) ? "same" : "raised";
  });
}

interface Keyed {
  /** A byte string. */
  readonly key: string;
}

/** Both sides must be sorted by key. The callback compares keys that exist on both sides. */
export async function compareKeys<Theirs extends Keyed, Own extends Keyed>(
  sides: { readonly theirs: AsyncIterable<Theirs>; readonly own: AsyncGenerator<Own, void> },
  compareEntry: (theirs: Theirs, own: Own) => "same" | "raised" | "different",
): Promise<Comparison> {
  const result: Comparison = { compared: 0, differing: 0, examples: [], raised: 0 };
  const differs = (key: string) => {
    if (result.differing++ < EXAMPLES_MAX) result.examples.push(key);
  };
  const { own } = sides;
  let next = (await own.next()).value;
  for await (const theirs of sides.theirs) {
    const { key } = theirs;
    result.compared++;
    for (; next !== undefined && next.key < key; next = (await own.next()).value) differs(next.key);
    if (next?.key !== key) {
      differs(key);
      continue;
    }
    const verdict = compareEntry(theirs, next);
    if (verdict === "different") differs(key);
    if (verdict === "raised") result.raised++;
    next = (await own.next()).value;
  }
  for (; next !== undefined; next = (await own.next()).value) differs(next.key);
  return result;
}

async function* keysOf(
  source: ImportSource,
  prefix: string,
  revision: number,
): AsyncGenerator<Keyed & { readonly kv: KeyValue }> {
  const range = gatewayPrefixRange(prefix);
  const rangeEnd = Buffer.from(range.range_end, "base64");
  let key = Buffer.from(range.key, "base64");
  for (let limit: number = PAGE_KEYS.first; ; ) {
    const request = { key, rangeEnd, limit: BigInt(limit), revision: BigInt(revision) };
    const { kvs, more } = await source.call((transport, options) => {
      return createClient(KV, transport).range(request, { ...options, timeoutMs: PAGE_TIMEOUT_MS });
    });
    for (const kv of kvs) yield { key: byteString(kv.key), kv };
    const last = kvs.at(-1);
    if (!more || last === undefined) return;
    key = Buffer.concat([last.key, Buffer.of(0)]);
    const bytes = kvs.reduce((sum, each) => sum + each.key.length + each.value.length, 0);
    limit = Math.min(
      PAGE_KEYS.max,
      Math.ceil(limit * Math.min(PAGE_KEYS.growth, PAGE_BYTES / bytes)),
    );
  }
}
