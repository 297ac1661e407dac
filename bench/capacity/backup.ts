/** Fills a data directory from a generated backup, which is much faster than to write the keys. */
import { once } from "node:events";
import { pipeline } from "node:stream/promises";
import { Digest } from "../../src/kv/digest.ts";
import { IdempotencyTable } from "../../src/kv/idempotency.ts";
import type { Key } from "../../src/kv/key.ts";
import { Keyspace } from "../../src/kv/keyspace.ts";
import { Leases } from "../../src/kv/leases.ts";
import { NO_QUOTA } from "../../src/kv/quota.ts";
import { encodeSnapshot } from "../../src/kv/snapshot.ts";
import { bytesOf } from "../../src/lib/bytes.ts";
import { configurationOf } from "../../src/raft/membership.ts";
import { snapshotBytes } from "../../src/storage/snapshot-format.ts";
import { keyOf, VALUE } from "./load.ts";
import type { Node } from "./node.ts";

export async function restoreGenerated(node: Node, objects: number): Promise<void> {
  const child = node.spawn("restore", "-");
  const [[code]] = await Promise.all([
    once(child, "exit"),
    pipeline(backupOf(objects), child.stdin),
  ]);
  if (code !== 0) throw new Error(`restore exited with ${code}`);
}

/** All keys share one value here, so this process needs little memory. */
function backupOf(objects: number): Iterable<Uint8Array> {
  const stored = bytesOf(VALUE);
  const keyspace = new Keyspace(2);
  for (let object = 0; object < objects; object++) {
    const key = keyOf(object) as Key;
    keyspace.load({ key, stored, version: 1, createRevision: 2, modRevision: 2, prev: null });
  }
  keyspace.put(keyOf(0) as Key, stored, { revision: 3, lease: undefined });
  keyspace.compact(3);
  const chunks = encodeSnapshot(keyspace.freeze(), {
    commands: 0,
    hash: new Digest(),
    time: 0,
    nextLease: 1,
    leases: new Leases().freeze(),
    responses: new IdempotencyTable().freeze(),
    users: [],
    quota: NO_QUOTA,
    format: 1,
    clusterIds: null,
  });
  const configuration = configurationOf({ voters: ["single"] });
  return snapshotBytes({ index: 1, term: 1, time: 0, configuration }, chunks);
}
