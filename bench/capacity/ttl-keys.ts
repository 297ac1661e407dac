/**
 * Rewrites more keys with a TTL than a JavaScript Map could track, in a store that is nearly full.
 * Then it loads the store from a snapshot, and deletes all keys at once.
 *
 * ```
 * npx node --max-old-space-size=9000 bench/capacity/ttl-keys.ts [keys]
 * ```
 *
 * It applies the commands directly, which is several times faster than sending them to a node.
 */
import assert from "node:assert/strict";
import { type Command, encodeCommand } from "../../src/core/kv/commands/command.ts";
import type { Operation } from "../../src/core/kv/commands/operation.ts";
import { FORMAT } from "../../src/core/kv/format.ts";
import type { Key } from "../../src/core/kv/mvcc/key.ts";
import { NO_QUOTA } from "../../src/core/kv/state.ts";
import { KvStore } from "../../src/core/kv/store.ts";

const KEYS = Number(process.argv[2] ?? 9_000_000);
/** The quota for each key, which is slightly more than it needs. */
const KEY_BYTES = 550;
const BATCH = 128;
const PUT = {
  type: "put",
  value: new Uint8Array(1),
  lease: { kind: "ttl", ttlMs: 86_400_000 },
  returnPrevious: false,
} as const;
const store = new KvStore();

function keyOf(number: number): Key {
  return String(number).padStart(9, "0") as Key;
}

function apply(command: Command): void {
  const result = store.apply(encodeCommand(command), store.clusterTime + 1);
  if (!result.ok) assert.fail(`a command was refused: ${result.code}`);
  // A node does both in the background.
  while (!store.settle() || store.purge(BATCH) === BATCH);
}

function transact(success: readonly Operation[]): void {
  apply({ type: "txn", compares: [], success, failure: [] });
}

function writeAll(): void {
  for (let first = 0; first < KEYS; first += BATCH) {
    const length = Math.min(BATCH, KEYS - first);
    transact(Array.from({ length }, (_, at) => ({ ...PUT, key: keyOf(first + at) })));
  }
}

function snapshot(): Uint8Array[] {
  const frozen = store.freeze();
  const chunks = Array.from(Iterator.from(frozen.chunks()), (chunk) => chunk.slice());
  frozen.release();
  return chunks.filter(({ length }) => length > 0);
}

function reload(): void {
  const chunks = snapshot();
  store.clear();
  const restorer = store.restorer();
  for (const chunk of chunks) restorer.feed(chunk);
  restorer.commit();
  for (let number = 0; number < KEYS; number++) assert.equal(store.get(keyOf(number))?.version, 3);
}

function deleteAll(): void {
  transact([{ type: "delete", key: keyOf(0), end: keyOf(KEYS), returnPrevious: false }]);
}

function step(what: string, work: () => void, keys = KEYS): void {
  const start = performance.now();
  work();
  assert.deepEqual([store.liveKeys, store.leases.size], [keys, keys]);
  const seconds = Math.round((performance.now() - start) / 1_000);
  const peak = Math.round(process.resourceUsage().maxRSS / 1_024);
  console.log(`${what}: ${seconds} s, ${keys} keys and leases, at most ${peak} MiB resident`);
}

apply({ type: "format", format: FORMAT });
apply({ type: "quota", ...NO_QUOTA, bytes: KEYS * KEY_BYTES });
apply({ type: "time", unixMs: Date.now() });
for (const what of ["write", "rewrite", "rewrite again"]) step(what, writeAll);
step("save and load a snapshot", reload);
step("delete all keys", deleteAll, 0);
