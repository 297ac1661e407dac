/** Caches compiled code between runs, which reduces startup time by about a quarter. */
import { lstatSync, mkdirSync } from "node:fs";
import { enableCompileCache } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";

/**
 * Enables the cache, unless `NODE_COMPILE_CACHE` or `NODE_DISABLE_COMPILE_CACHE` is set. The single
 * executable contains its own cache.
 */
export function useCompileCache(): void {
  const { NODE_COMPILE_CACHE: chosen, NODE_DISABLE_COMPILE_CACHE: disabled } = process.env;
  if (chosen || disabled || process.getBuiltinModule("node:sea").isSea()) return;
  const directory = privateDirectoryIn(tmpdir());
  if (directory !== null) enableCompileCache(directory);
}

/**
 * Returns a directory that no other user can modify or replace, or null if that is impossible.
 * Cached files run as code, and Node.js does not check the permissions of its default directory.
 */
export function privateDirectoryIn(parent: string): string | null {
  const uid = process.getuid?.();
  if (uid === undefined) return null;
  const path = join(parent, `quorate-cache-${uid}`);
  try {
    const outer = lstatSync(`${parent}/`);
    const isShared = (outer.mode & 0o022) !== 0;
    const isSticky = (outer.mode & 0o1000) !== 0;
    if ((isShared && !isSticky) || (outer.uid !== uid && outer.uid !== 0)) return null;
    mkdirSync(path, { mode: 0o700, recursive: true });
    const found = lstatSync(path);
    return found.isDirectory() && found.uid === uid && (found.mode & 0o077) === 0 ? path : null;
  } catch {
    // The file system is read-only or full, and the program starts without a cache.
    return null;
  }
}
