/** Helpers to read backups, and to count the frozen store views that they hold. */
import { MalformedError } from "../../src/lib/bytes.ts";
import { KvStore } from "../../src/core/kv/store.ts";
import type { SnapshotMeta } from "../../src/core/raft/types.ts";
import type { Backup } from "../../src/service/backups.ts";
import { SnapshotScanner } from "../../src/core/storage/snapshot-format.ts";

/** The current and peak number of frozen views. */
export interface Views {
  open: number;
  most: number;
}

/** Starts counting the store's frozen views. */
export function watchViews(store: KvStore): Views {
  const views = { open: 0, most: 0 };
  const freeze = store.freeze.bind(store);
  store.freeze = () => {
    const view = freeze();
    views.open += 1;
    views.most = Math.max(views.most, views.open);
    const release = () => {
      views.open -= 1;
      view.release();
    };
    return { chunks: () => view.chunks(), release };
  };
  return views;
}

export async function collectBackup(backup: Backup): Promise<Uint8Array> {
  return Buffer.concat(await Array.fromAsync(backup.pieces()));
}

/** Decodes a backup. Throws MalformedError if it is incomplete. */
export function contentOf(bytes: Uint8Array): { meta: SnapshotMeta; store: KvStore } {
  const store = new KvStore();
  const restorer = store.restorer();
  const scanner = new SnapshotScanner({ onChunk: (chunk) => restorer.feed(chunk) });
  scanner.push(bytes);
  const meta = scanner.finish();
  restorer.commit();
  return { meta, store };
}

/** Whether these bytes are a complete backup. */
export function isWhole(bytes: Uint8Array): boolean {
  try {
    contentOf(bytes);
    return true;
  } catch (error) {
    if (error instanceof MalformedError) return false;
    throw error;
  }
}
