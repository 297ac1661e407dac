/** The contents of a Quorate backup or an etcd snapshot, in a common form. */
import { asIndex, asTerm } from "../../core/raft/types.ts";
import type { FrozenStore } from "../../core/kv/snapshot/writer.ts";
import type { KvStore } from "../../core/kv/store.ts";
import type { FrozenState } from "../../core/driver/interfaces.ts";
import type { Configuration, SnapshotMeta } from "../../core/raft/types.ts";
import type { KeyOptions } from "./decryption.ts";
import type { Timeline } from "../layout/timelines.ts";

/**
 * A fixed log position for data from etcd, whose members can differ in index despite equal data.
 */
export const ETCD_POSITION = { index: asIndex(1), term: asTerm(1) } as const;

export interface BackupContent {
  /** The file that was read. For a folder or an S3 prefix, this is the newest backup. */
  readonly file: string;
  /** Where the state is from, unless it is from a file outside a location. */
  readonly timeline?: Timeline;
  /** After a replay: when the revision was written, in Unix milliseconds, or null if unknown. */
  readonly time?: number | null;
  /** If the archive ends before the requested time, says where. Later writes may have been lost. */
  readonly earlyEnd?: string | null;
  /** The position in the log of the old cluster, and its members unless etcd's format is read. */
  readonly meta: Omit<SnapshotMeta, "configuration"> & {
    readonly configuration?: Configuration | undefined;
  };
  readonly store: Pick<KvStore, "revision" | "compactRevision" | "liveKeys" | "digest"> & {
    freeze(): FrozenStore | FrozenState;
  };
  /** Closes the file, if the state is still read from it. */
  readonly close?: () => void;
}

/** The past state to restore. A time selects the last state before it. */
export type RestorePoint = { readonly revision: number } | { readonly at: Date } | "latest";

export interface ReadBackupOptions extends KeyOptions {
  /** The time or revision up to which the log archive is replayed. */
  readonly to?: RestorePoint | undefined;
  /** Ends the replay of `latest` with the log entry at this index, which must be archived. */
  readonly lastEntry?: number | undefined;
  /** Whether the caller replays the whole archive of a location if `to` is omitted. */
  readonly defaultsToLatest?: boolean;
  /** The id of the cluster to choose, if a location has backups of several. */
  readonly cluster?: string | undefined;
  /** The ids of clusters that are chosen only by the name of a backup. */
  readonly ignored?: readonly string[];
  /** Called with the current stage, such as "written", and the bytes processed so far. */
  readonly onProgress?: (done: string, bytes: number) => void;
  /** Called for each item that will be omitted, before anything is written. */
  readonly onWarning?: (line: string) => void;
}
