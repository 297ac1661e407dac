/** The files that are open for writing. */
import { closeSync, constants, fstatSync, open } from "node:fs";
import { join } from "node:path";
import { type Inode, checkSameInode } from "./files.nodejs.ts";

/** `append`: writes go to the end of the file. `offset`: each write names its offset. */
export type WriteMode = "append" | "offset";

/** On macOS, O_DSYNC does not flush the disk's cache, while libuv's fdatasync does. */
const DSYNC = process.platform === "linux" ? constants.O_DSYNC : 0;
const FLAGS: Readonly<Record<WriteMode, number>> = {
  append: constants.O_WRONLY | constants.O_CREAT | constants.O_APPEND,
  offset: constants.O_WRONLY | constants.O_CREAT | DSYNC,
};

export interface OpenFile {
  readonly mode: WriteMode;
  /** Whether a write returns only when its bytes are durable. */
  readonly syncsWrites: boolean;
  readonly path: string;
  readonly fd: number;
  readonly inode: Inode;
  /** Whether this process has made the directory entry durable. */
  isEntryDurable: boolean;
}

/** The open files of one directory. */
export class OpenFiles {
  readonly #path: string;
  readonly #directory: Inode;
  readonly #files = new Map<string, OpenFile>();

  constructor(path: string, directory: Inode) {
    this.#path = path;
    this.#directory = directory;
  }

  /** Opens the file unless it is open, and creates it if it does not exist. */
  open(
    name: string,
    mode: WriteMode,
    then: (error: Error | null, file: OpenFile | null) => void,
  ): void {
    const known = this.#files.get(name);
    if (known?.mode === mode) return then(null, known);
    this.close(name);
    const path = join(this.#path, name);
    open(path, FLAGS[mode], 0o600, (error, fd) => {
      if (error !== null) return then(error, null);
      const syncsWrites = (FLAGS[mode] & DSYNC) !== 0;
      const file = { mode, syncsWrites, path, fd, inode: fstatSync(fd), isEntryDurable: false };
      this.#files.set(name, file);
      then(null, file);
    });
  }

  /**
   * Returns an error if the file was moved or replaced, so that a restart would not find it. Once
   * the directory entry is durable, the lock detects a replaced directory.
   */
  lost({ path, inode, isEntryDurable }: OpenFile): Error | null {
    const elsewhere = isEntryDurable ? null : checkSameInode(this.#path, this.#directory);
    return elsewhere ?? checkSameInode(path, inode);
  }

  close(name: string): void {
    const file = this.#files.get(name);
    if (file !== undefined) closeSync(file.fd);
    this.#files.delete(name);
  }

  closeAll(): void {
    for (const name of this.#files.keys()) this.close(name);
  }
}
