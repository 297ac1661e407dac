/** File operations that are durable when they return. Tests wrap them to simulate crashes. */
import { existsSync, mkdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { syncPath } from "../../../lib/files.nodejs.ts";
import { copyContents } from "../../../core/storage/files.nodejs.ts";

export interface DurableFiles {
  /** Does nothing if the directory exists. Its parent must exist. */
  mkdir(path: string): void;
  /** Writes a file, but not atomically. For an atomic write, use `replaceAtomically`. */
  write(path: string, content: string | Uint8Array): void;
  copy(from: string, to: string): void;
  rename(from: string, to: string): void;
  /** Removes a file or a directory tree, if it exists. */
  remove(path: string): void;
}

export const durableFiles: DurableFiles = {
  mkdir(path) {
    if (!existsSync(path)) mkdirSync(path, { mode: 0o700 });
    sync(dirname(path));
  },
  write(path, content) {
    writeFileSync(path, content, { mode: 0o600 });
    sync(path, dirname(path));
  },
  copy(from, to) {
    copyContents(from, to);
    sync(to, dirname(to));
  },
  rename(from, to) {
    renameSync(from, to);
    sync(dirname(to), dirname(from));
  },
  remove(path) {
    if (!existsSync(path)) return;
    rmSync(path, { recursive: true });
    sync(dirname(path));
  },
};

function sync(...paths: readonly string[]): void {
  for (const path of new Set(paths)) syncPath(path);
}

/** Creates or replaces a file atomically. */
export function replaceAtomically(
  files: DurableFiles,
  path: string,
  content: string | Uint8Array,
): void {
  files.write(`${path}.tmp`, content);
  files.rename(`${path}.tmp`, path);
}

/** Returns the first of `path`, `path.1`, `path.2` and so on that does not exist. */
export function unusedPath(path: string): string {
  for (let number = 0; ; number++) {
    const candidate = number === 0 ? path : `${path}.${number}`;
    if (!existsSync(candidate)) return candidate;
  }
}
