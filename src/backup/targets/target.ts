/** The interface of a backup destination, and the naming scheme of scheduled backups. */
import type { Readable } from "node:stream";

/** Parsing this many names takes about a millisecond. */
export const NAMES_PER_SLICE = 128;

/** A backup in the listing of a target. */
export interface StoredBackup {
  readonly name: string;
  /** When the backup started, in milliseconds since the Unix epoch. */
  readonly at: number;
  readonly bytes: number;
}

/** All methods reject with the underlying file system or S3 error. */
export interface BackupTarget {
  /** The location for display in messages, without secrets. */
  readonly text: string;
  /** What must follow the name of a file, such as `?endpoint=…`. It has no secrets either. */
  readonly query?: string;
  /** A hash of the recipients that files are encrypted to, or "none". */
  readonly recipients: string;
  /** The size of the file that `write` stores for a source of this size. */
  storedBytes(bytes: number): number;
  /** Lists the files whose names match the backup naming scheme. */
  list(): Promise<readonly StoredBackup[]>;
  /** Lists the names in a subfolder that sort after `after`, in any order. */
  names(folder: string, after: string): Promise<readonly string[]>;
  /** Like `names`, with the size of each file. */
  sizes(folder: string, after: string): Promise<ReadonlyMap<string, number>>;
  /** Atomic: the backup appears under `name` only after the whole source has been written. */
  write(name: string, source: Readable, signal: AbortSignal): Promise<void>;
  /** When a file was stored, by the clock of the location, or null if it does not tell. */
  storedAt(name: string): Promise<number | null>;
  read(name: string): Promise<Readable>;
  remove(name: string): Promise<void>;
}

/** The name of a file, as commands accept it. */
export function pathOf({ text, query = "" }: BackupTarget, name: string): string {
  return `${text}/${name}${query}`;
}

/** The text of a target's error. A connection error may have a code but no message. */
export function reasonOf(error: unknown): string {
  const { message, code } = error as NodeJS.ErrnoException;
  return message || String(code);
}

/**
 * Matches the start of a backup's name, and captures the cluster id. Under `quorate etcd`, that id
 * includes etcd's cluster id.
 */
export const CLUSTER_PREFIX = /^quorate-((?:etcd-[0-9a-f]+-)?[0-9a-f]+)/;
const SUFFIX = /-(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z\.backup$/;
const NAME = new RegExp(CLUSTER_PREFIX.source + SUFFIX.source);

/** The name includes the cluster id, so that several clusters can share a target. */
export function backupName(cluster: string, at: number): string {
  const time = new Date(at).toISOString().replace(/[-:]|\.\d+/g, "");
  return `quorate-${cluster}-${time}.backup`;
}

/** Parses a file name. Returns null if it is not the name of a scheduled backup. */
export function parseBackupName(name: string, bytes: number): StoredBackup | null {
  const [, , year, month, day, hours, minutes, seconds] = NAME.exec(name) ?? [];
  if (year === undefined) return null;
  const at = Date.parse(`${year}-${month}-${day}T${hours}:${minutes}:${seconds}Z`);
  return Number.isNaN(at) ? null : { name, at, bytes };
}

export function clusterIdOfBackup({ name }: StoredBackup): string {
  return NAME.exec(name)?.[1] ?? "";
}
