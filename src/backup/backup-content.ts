/** What a backup holds, whether it is one of Quorate or a snapshot of etcd. */
import { asIndex, asTerm } from "../raft/types.ts";
import type { FrozenStore } from "../kv/snapshot/writer.ts";
import type { KvStore } from "../kv/store.ts";
import type { FrozenState } from "../node/ports.ts";
import type { SnapshotMeta } from "../raft/types.ts";

/** Where data of etcd stands in the log. Members of etcd with equal data differ in their index. */
export const ETCD_POSITION = { index: asIndex(1), term: asTerm(1) } as const;

export interface BackupContent {
  /** The file that was read, which a target may have chosen. */
  readonly file: string;
  /** The position in the log of the old cluster. */
  readonly meta: Omit<SnapshotMeta, "configuration">;
  readonly store: Pick<KvStore, "revision" | "compactRevision" | "liveKeys" | "digest"> & {
    freeze(): FrozenStore | FrozenState;
  };
  /** Closes the file, if the state is still read from it. */
  readonly close?: () => void;
}

export interface ReadOptions {
  /** Gets what was done with how many bytes so far, such as "written". */
  readonly onProgress?: (done: string, bytes: number) => void;
  /** Gets a line about each thing that is left out, before anything is written. */
  readonly onWarning?: (line: string) => void;
}
