/** Where `--backup-to` keeps backups, and what they are called there. */
import type { Readable } from "node:stream";

/** A backup, as its name and the listing of the target tell. */
export interface StoredBackup {
  readonly name: string;
  /** When it was begun, in milliseconds since 1970. */
  readonly at: number;
  readonly bytes: number;
}

/** All promises reject with the error of the system or of the client for S3. */
export interface BackupTarget {
  /** For people: it has no secrets. */
  readonly text: string;
  /** All files whose names are those of backups. */
  list(): Promise<readonly StoredBackup[]>;
  /** The backup has its name only when all of the source was written. */
  write(name: string, source: Readable, signal: AbortSignal): Promise<void>;
  read(name: string): Promise<Readable>;
  remove(name: string): Promise<void>;
}

const NAME = /^quorate-([0-9a-f]+)-(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z\.backup$/;

/** The cluster is in the name, so that clusters that share a target leave each other's alone. */
export function backupName(cluster: string, at: number): string {
  const time = new Date(at).toISOString().replace(/[-:]|\.\d+/g, "");
  return `quorate-${cluster}-${time}.backup`;
}

/** Null: the file is no backup of the schedule. */
export function storedBackup(name: string, bytes: number): StoredBackup | null {
  const [, , year, month, day, hours, minutes, seconds] = NAME.exec(name) ?? [];
  if (year === undefined) return null;
  const at = Date.parse(`${year}-${month}-${day}T${hours}:${minutes}:${seconds}Z`);
  return Number.isNaN(at) ? null : { name, at, bytes };
}

export function clusterOf({ name }: StoredBackup): string {
  return NAME.exec(name)?.[1] ?? "";
}
