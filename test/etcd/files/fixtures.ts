/** Loads files written by real etcd (see make-fixtures.ts), and converts to and from a store. */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { brotliDecompressSync } from "node:zlib";
import type { ByteSource } from "../../../src/etcd/files/bolt-reader.ts";
import { readSnapshot } from "../../../src/etcd/files/files.ts";
import type { Steps } from "../../../src/etcd/files/key-scan.ts";
import { etcdSnapshot } from "../../../src/etcd/files/snapshot-writer.ts";
import { expandChanges } from "../../../src/core/kv/mvcc/deleted-range.ts";
import { KvStore } from "../../../src/core/kv/store.ts";
import { isLive, valueOf } from "../../../src/core/kv/mvcc/version.ts";
import { byteString } from "../../../src/lib/bytes.ts";
import { lineOf } from "./members.ts";

export const VERSIONS = ["3.4", "3.7"] as const;
type Folder = "stopped" | "ranAgain" | "crashed" | "restored";

/** One of the databases has 16 MiB, so each file is read only once. */
const loaded = new Map<string, ReturnType<typeof load>>();

export function fixtureOf(version: string) {
  if (!loaded.has(version)) loaded.set(version, load(version));
  const fixture = loaded.get(version) as ReturnType<typeof load>;
  return { ...fixture, snapshot: Buffer.from(fixture.snapshot), wal: Buffer.from(fixture.wal) };
}

function load(version: string) {
  const file = join(import.meta.dirname, `fixtures/etcd-${version}.json.br`);
  const { snapshot, folders, ...rest } = JSON.parse(
    brotliDecompressSync(readFileSync(file)).toString(),
  );
  return {
    ...(rest as { history: ReturnType<typeof historyIn>; clusterId: string; memberId: string }),
    snapshot: Buffer.from(snapshot, "base64"),
    wal: Buffer.from(folders.stopped["member/wal/0000000000000000-0000000000000000.wal"], "base64"),
    unpack: (folder: Folder, dataDir: string) => unpackFolder(folders[folder], dataDir),
  };
}

/** The reverse of `packFolder` in members.ts. */
export function unpackFolder(files: Record<string, string>, dataDir: string): void {
  for (const [path, content] of Object.entries(files)) {
    mkdirSync(dirname(join(dataDir, path)), { recursive: true });
    writeFileSync(join(dataDir, path), content, "base64");
  }
}

export function sourceOf(data: Uint8Array): ByteSource {
  const whole = Buffer.from(data.buffer, data.byteOffset, data.length);
  return { size: data.length, read: (offset, length) => whole.subarray(offset, offset + length) };
}

export function finish<Result>(steps: Steps<Result>): Result {
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
  }
}

export function chunksFrom(snapshot: Uint8Array): Uint8Array[] {
  const database = finish(readSnapshot(sourceOf(snapshot)));
  return [...database.chunks(finish(database.digest()))].filter(({ length }) => length > 0);
}

export function storeOf(chunks: readonly Uint8Array[]): KvStore {
  const store = new KvStore();
  const reader = store.restorer();
  for (const chunk of chunks) reader.feed(chunk);
  reader.commit();
  return store;
}

export function storeFrom(snapshot: Uint8Array): KvStore {
  return storeOf(chunksFrom(snapshot));
}

export function snapshotFrom(store: KvStore): Buffer {
  const frozen = store.freeze();
  const snapshot = Buffer.concat([...etcdSnapshot(frozen)]);
  frozen.release();
  return snapshot;
}

/**
 * The store's history since the compaction revision, in the format of `historyOf` in members.ts.
 */
export function historyIn(store: KvStore) {
  const { revision, compactRevision: from } = store;
  const keysAt = (at: number) => {
    const lines: string[] = [];
    const read = store.readAll(at, ({ items }) => {
      for (const each of items) lines.push(lineOf({ ...each, value: byteString(each.value) }));
    });
    while (!read.next().done);
    return lines;
  };
  const events = Array.from(expandChanges(store.changesFrom(from)), (change) => {
    const value = isLive(change) ? byteString(valueOf(change)) : null;
    return lineOf({ ...change, key: change.key, value });
  });
  return { revision, from, past: keysAt(Math.max(1, from)), now: keysAt(revision), events };
}
