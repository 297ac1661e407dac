/**
 * Recovers the data directories of stopped nodes with the server's own code, and checks the
 * reported outcome of every write against the recovered history.
 */
import { unreachable } from "../../../src/lib/assert.ts";
import { expandChanges } from "../../../src/core/kv/mvcc/deleted-range.ts";
import { keyFromBytes } from "../../../src/core/kv/mvcc/key.ts";
import { KvStore } from "../../../src/core/kv/store.ts";
import {
  storedValueBytes,
  type StoredValue,
  type Version,
} from "../../../src/core/kv/mvcc/version.ts";
import { openNodeDisk } from "../../../src/core/storage/disk.nodejs.ts";
import { openStorage } from "../../../src/core/storage/open.ts";
import { readSnapshotChunks } from "../../../src/core/storage/snapshot-files.ts";
import type { Operation } from "../checker/history.ts";

/** The state of one node as of an index of its log. */
export interface Recovered {
  readonly index: number;
  readonly store: KvStore;
  /** The problems that recovery found and repaired. */
  readonly notes: readonly string[];
}

/**
 * Loads a data directory's snapshot, and applies its log up to `index`. The snapshot may be later:
 * a stopping leader hands over, and its successor commits entries.
 */
export async function recover(dataDir: string, index: number): Promise<Recovered> {
  const disk = await openNodeDisk({
    path: dataDir,
    fail: (error) => {
      throw error;
    },
  });
  try {
    const { saved, snapshotName, notes } = openStorage(disk, { segmentBytesMax: 1024 * 1024 });
    const store = new KvStore();
    if (snapshotName !== null) {
      const restorer = store.restorer();
      await new Promise<void>((resolve, reject) => {
        readSnapshotChunks(disk, snapshotName, {
          onChunk: (chunk) => restorer.feed(chunk),
          onEnd: (problem) => (problem === null ? resolve() : reject(problem)),
        });
      });
      restorer.commit();
    }
    const begin = saved.snapshot?.index ?? 0;
    let last: number = begin;
    for (const entry of saved.entries) {
      if (entry.index <= begin || entry.index > index) continue;
      if (entry.kind === "command") store.apply(entry.data, entry.time);
      last = entry.index;
    }
    if (last < index) throw new Error(`${dataDir} ends at ${last}, before ${index}`);
    return { index: last, store, notes };
  } finally {
    await disk.close();
  }
}

/** Describes each index at which the nodes have different states. */
export function divergences(states: readonly Recovered[]): readonly string[] {
  return [...Map.groupBy(states, ({ index }) => index)].flatMap(([index, group]) => {
    const digests = new Set(group.map(({ store }) => store.digest));
    return digests.size > 1 ? [`states differ at ${index}: ${[...digests].join("; ")}`] : [];
  });
}

/** One change of a key. */
export interface Change {
  readonly revision: number;
  /** Null for a delete. */
  readonly value: string | null;
  /** 0 for a delete. */
  readonly version: number;
}

/** The uncompacted history of each key. */
export interface StoredHistory {
  /** The compaction revision. */
  readonly since: number;
  /** By key, in the order of revisions. */
  readonly changes: ReadonlyMap<string, readonly Change[]>;
}

/** Reads the uncompacted history of the keys, which must be ASCII. */
export function readStoredHistory(store: KvStore, keys: readonly string[]): StoredHistory {
  const since = store.compactRevision;
  const changes = new Map<string, Change[]>();
  for (const key of keys) {
    const first = store.getAt(keyFromBytes(new TextEncoder().encode(key)), since);
    changes.set(key, first === null ? [] : [changeOf({ ...first, stored: first.value })]);
  }
  for (const version of expandChanges(store.changesFrom(since + 1))) {
    changes.get(version.key)?.push(changeOf(version));
  }
  return { since, changes };
}

function changeOf({
  modRevision: revision,
  stored,
  version,
}: Pick<Version, "modRevision" | "stored" | "version">): Change {
  return { revision, value: stored === null ? null : textOf(stored), version };
}

function textOf(stored: StoredValue): string {
  return new TextDecoder().decode(storedValueBytes(stored));
}

/**
 * Describes every put whose response contradicts the stored history. Values are unique, so an
 * acknowledged put must appear exactly at its revision, and a failed put must not appear.
 */
export function falseOutcomes(
  operations: readonly Operation[],
  storedHistory: StoredHistory,
): readonly string[] {
  const places = new Map<string, number[]>();
  for (const { value, revision } of [...storedHistory.changes.values()].flat()) {
    if (value !== null) places.set(value, [...(places.get(value) ?? []), revision]);
  }
  return operations.flatMap((operation) => {
    if (operation.op !== "put" || operation.in.value === undefined) return [];
    const { outcome } = operation;
    const at = places.get(operation.in.value) ?? [];
    const what = `${operation.key} = ${operation.in.value} by client ${operation.client}`;
    if (at.length > 1) return [`${what} was applied ${at.length} times: at ${at.join(", ")}`];
    switch (outcome) {
      case "ok": {
        const revision = operation.out?.revision ?? 0;
        const exists = at[0] === revision || revision < storedHistory.since;
        return exists ? [] : [`${what} was acknowledged at ${revision}, but is at ${at[0]}`];
      }
      case "refused":
      case "failed":
        return at.length === 0 ? [] : [`${what} was ${outcome}, but applied at ${at[0]}`];
      case "unknown":
        return [];
      default:
        return unreachable(outcome);
    }
  });
}

/**
 * Removes the puts of unknown outcome that are absent from the log. They were never applied, and
 * each would double the work of the search. Puts that may have been compacted are kept.
 */
export function withoutUnappliedWrites(
  operations: readonly Operation[],
  storedHistory: StoredHistory,
): readonly Operation[] {
  const known = new Set([...storedHistory.changes.values()].flat().map(({ value }) => value));
  const isKnown = ({ out }: Operation) => (out?.storeRevision ?? 0) >= storedHistory.since;
  const ends = operations.filter(isKnown).map((operation) => operation.return ?? Infinity);
  const knownFrom = ends.reduce((first, end) => Math.min(first, end), Infinity);
  return operations.filter(({ outcome, op, in: { value }, call }) => {
    const isOpen = outcome === "unknown" && op === "put" && value !== undefined;
    return !isOpen || known.has(value) || call < knownFrom;
  });
}
