/** The interface to the data directory, which has files but no subdirectories. */

/** Called once, when the bytes and the directory entry are durable. It is not called on failure. */
export type OnDurable = () => void;

/** A part of a file. */
export interface Range {
  readonly offset: number;
  readonly length: number;
}

/** Bytes, and their offset in a file. */
export interface FilePart {
  readonly offset: number;
  readonly bytes: Uint8Array;
}

/** The free and the total disk space of a data directory, in bytes. */
export interface DiskSpace {
  readonly free: number;
  /**
   * Free space on the file system, ignoring the directory's quota. A new snapshot may use it
   * temporarily, because it frees more space than it takes.
   */
  readonly freeOnDisk: number;
  readonly total: number;
  /** Set if the file system reports no size. Only `--disk-quota-bytes` then limits the disk. */
  readonly isUnknown?: boolean;
}

/** A file that is removed when the disk is full, to free its space: see headroom.ts. */
export const RESERVE_FILE = "reserve";

export interface ReadableDisk {
  /** The names of all files, sorted. */
  list(): readonly string[];
  /** Reads a whole file or a range. The result is shorter if the range extends past the end. */
  read(name: string, range?: Range): Uint8Array;
  /** Returns the size of a file. Blocks the event loop. */
  size(name: string): number;
}

/**
 * One data directory. Writes are durable when `done` is called. A failed write or fsync leaves the
 * disk in an unknown state, so the implementation exits the process. A full disk is not fatal: the
 * write removes RESERVE_FILE, or waits for free space. Calls for one file complete in order, and
 * `done` is never called synchronously. `list` and `read` block the event loop.
 */
export interface Disk extends ReadableDisk {
  /** Reads a range. The result is shorter if the range extends past the end of the file. */
  readAt(name: string, range: Range, done: (bytes: Uint8Array) => void): void;
  /**
   * Appends the chunks, then fsyncs. Creates the file if it does not exist. The chunks must not
   * change until `done`. Without chunks, it only fsyncs. A process's first append to a file also
   * fsyncs the directory, because an earlier process may not have done so.
   */
  append(name: string, chunks: readonly Uint8Array[], done: OnDurable): void;
  /**
   * Like `append`, but reports false if the disk is full, possibly after a partial write. This is
   * for files that the node can do without.
   */
  tryAppend(name: string, chunks: readonly Uint8Array[], done: (isWritten: boolean) => void): void;
  /**
   * Like `append`, but writes at least one byte at an offset within the file or at its end. It
   * makes only these bytes durable, and therefore needs only one system call. `done` gets the
   * milliseconds that the disk took, without stalls of the process.
   */
  writeAt(name: string, part: FilePart, done: (ms: number) => void): void;
  /** Like `writeAt`, but reports a full disk as `tryAppend` does. */
  tryWriteAt(name: string, part: FilePart, done: (isWritten: boolean) => void): void;
  /**
   * Durably overwrites the file from `offset`, and truncates it after these bytes. Also fsyncs the
   * directory.
   */
  replaceEnd(name: string, end: FilePart, done: OnDurable): void;
  /** Renames the file durably, and replaces any file of that name. */
  rename(from: string, to: string, done: OnDurable): void;
  /** Removes the file, if it exists. A crash may undo this. */
  remove(name: string): void;
  /** Frees the descriptor of a file that gets no more writes. */
  closeFile?(name: string): void;
  /** The disk space now. */
  space(): DiskSpace;
}

/**
 * Replaces the content of a small file, durably. The new content is written beside the old one and
 * renamed, so after a crash the file holds one of the two, never a part.
 */
export function replaceFile(
  disk: Disk,
  { name, bytes }: { readonly name: string; readonly bytes: Uint8Array },
  done: OnDurable,
): void {
  const temporary = `${name}.tmp`;
  disk.remove(temporary);
  disk.append(temporary, [bytes], () => disk.rename(temporary, name, done));
}
