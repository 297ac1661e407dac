/** Fills data directories with a generated snapshot, which is much faster than writing the keys. */
import { Digest } from "../../src/core/kv/digest.ts";
import { IdempotencyTable } from "../../src/core/kv/idempotency.ts";
import type { Key } from "../../src/core/kv/mvcc/key.ts";
import { Keyspace } from "../../src/core/kv/mvcc/keyspace.ts";
import { Leases } from "../../src/core/kv/leases.ts";
import { NO_QUOTA } from "../../src/core/kv/state.ts";
import { encodeSnapshot } from "../../src/core/kv/snapshot/writer.ts";
import { byteStringToBytes } from "../../src/lib/bytes.ts";
import { readIdentity } from "../../src/core/driver/identity.ts";
import { SEGMENT_BYTES_MAX } from "../../src/server/config/sizing.ts";
import { waitUntilDurable, withLockedDisk } from "../../src/server/bootstrap/offline-disk.ts";
import { openStorage } from "../../src/core/storage/open.ts";
import { objectKey, VALUE } from "./load.ts";
import type { Node } from "./node.ts";

/** A position past the end of a new cluster's log. */
const POSITION = { index: 1_000, term: 100, time: 600_000 };

/** Starts the nodes as a new cluster, stops them, and replaces their state. */
export async function generateState(nodes: readonly Node[], objects: number): Promise<void> {
  await Promise.all(nodes.map((node) => node.start()));
  await Promise.all(nodes.map((node) => node.kill()));
  const keyspace = keyspaceOf(objects);
  const replace = async (disk) => {
    const { snapshots, wal } = openStorage(disk, { segmentBytesMax: SEGMENT_BYTES_MAX });
    await waitUntilDurable((done) => wal.write(null, done));
    const meta = { ...POSITION, configuration: readIdentity(disk).bootstrap };
    const source = { meta, chunks: chunksOf(keyspace), now: () => performance.now() };
    const file = await new Promise((resolve) => snapshots.save(source, resolve));
    if (file === null) throw new Error("the disk is full");
    const hardState = { term: meta.term, vote: null };
    await waitUntilDurable((done) =>
      wal.write({ number: 0, hardState, reset: meta, entries: [] }, done),
    );
  };
  await Promise.all(nodes.map((node) => withLockedDisk(node.dataDir, replace)));
}

/** All keys share one value here, so this process needs little memory. */
function keyspaceOf(objects: number): Keyspace {
  // A keyspace copies values out of buffers below 64 KiB.
  const stored = byteStringToBytes(VALUE.padEnd(64 * 1024)).subarray(0, VALUE.length);
  const keyspace = new Keyspace();
  for (let object = 0; object < objects; object++) {
    keyspace.put(objectKey(object) as Key, stored, { revision: 2, lease: undefined });
  }
  keyspace.put(objectKey(0) as Key, stored, { revision: 3, lease: undefined });
  keyspace.compact(3);
  return keyspace;
}

function chunksOf(keyspace: Keyspace): Iterator<Uint8Array> {
  return encodeSnapshot(keyspace.freeze(), {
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
    alarms: [],
    times: null,
    prefixQuotas: [],
  });
}
