/** A folder on disk, whose entries are addressed by their names. See `names.ts`. */
import { Buffer } from "node:buffer";
import { closeSync, constants, lstatSync, openSync, readdirSync, readSync } from "node:fs";
import type { Stats } from "node:fs";
import { getSystemErrorMessage } from "node:util";
import { textToByteString } from "../../lib/buffer.nodejs.ts";
import { unlessRefused } from "../../lib/system.nodejs.ts";
import { CommandError, EXIT } from "../exit.ts";
import { displayValue } from "../output/display.ts";

/** A file that has just become a link is not followed, and one that is now a FIFO cannot block. */
const READ_FLAGS = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK;

/** Its methods throw the errors of Node.js. */
export class Folder {
  /** The path as a byte string, with a trailing slash, so that a link to the folder is followed. */
  readonly root: string;

  constructor(path: string) {
    this.root = textToByteString(path.endsWith("/") ? path : `${path}/`);
  }

  pathOf(name: string): Buffer {
    return Buffer.from(this.root + name, "latin1");
  }

  /** The path of an entry, for the user. */
  display(name: string): string {
    return displayValue(this.pathOf(name));
  }

  list(name: string): string[] {
    return readdirSync(this.pathOf(name), "latin1");
  }

  /** Describes an entry without following a link. Returns null if there is none. */
  stat(name: string): Stats | null {
    try {
      return lstatSync(this.pathOf(name), { throwIfNoEntry: false }) ?? null;
    } catch (error) {
      if (isRefusedName(error)) return null;
      throw error;
    }
  }

  /**
   * Throws CommandError if one of these folders, or one above it, has been replaced, as by a link.
   * Node.js has no `unlinkat`, so a link that appears after this check is still followed.
   */
  requireFolders(names: Iterable<string>): void {
    const checked = new Set([""]);
    for (const start of names) {
      for (let name = start; !checked.has(name); name = parentOf(name)) {
        checked.add(name);
        // With its final slash, a link would be followed.
        const entry = name.slice(0, -1);
        if (unlessRefused(() => this.stat(entry))?.isDirectory() === true) continue;
        throw new CommandError(`${this.display(entry)} is no longer a folder`, EXIT.failed);
      }
    }
  }

  /** Differs once the folder has been replaced, or its link leads to another one. */
  identity(): string {
    const stats = unlessRefused(() => this.stat(""));
    if (stats === null) return "";
    // Inode numbers are reused. Where a file has no birth time, Node.js reports its last change.
    const bornAt = stats.birthtimeMs === stats.ctimeMs ? 0 : stats.birthtimeMs;
    return `${stats.dev} ${stats.ino} ${bornAt}`;
  }

  /** An error for an entry that the command cannot handle. */
  refusal(name: string, problem: string): CommandError {
    const text = `${this.display(name)} ${problem}; fix it, or add --exclude`;
    return new CommandError(text, EXIT.failed);
  }

  /** Converts an error of the file system. Rethrows any other. */
  failure(action: string, name: string, error: unknown): CommandError {
    const { errno } = error as NodeJS.ErrnoException;
    if (errno === undefined) throw error;
    const text = `cannot ${action} ${this.display(name)}: ${getSystemErrorMessage(errno)}`;
    return new CommandError(text, EXIT.failed);
  }
}

/** The name of the folder that has an entry. */
export function parentOf(name: string): string {
  return name.slice(0, name.slice(0, -1).lastIndexOf("/") + 1);
}

/** Reads a file of `size` bytes. Returns null if it has another size by now. */
export function readWholeFile(path: Buffer, size: number): Buffer | null {
  const bytes = Buffer.allocUnsafe(size + 1);
  const file = openSync(path, READ_FLAGS);
  try {
    let length = 0;
    for (let count = -1; count !== 0 && length <= size; length += count) {
      count = readSync(file, bytes, { offset: length });
    }
    return length === size ? bytes.subarray(0, size) : null;
  } finally {
    closeSync(file);
  }
}

/** Whether an error says that the file system cannot hold the name. */
export function isRefusedName(error: unknown): boolean {
  return hasCode(error, "ENAMETOOLONG", "EILSEQ", "EINVAL");
}

export function hasCode(error: unknown, ...codes: readonly string[]): boolean {
  return codes.includes((error as NodeJS.ErrnoException).code ?? "");
}
