/** Looks for the files of other programs in a new data directory. */
import { lstatSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { isNodeFile } from "./file-names.ts";

/** Directories that file systems, volume drivers and storage appliances create by themselves. */
const SYSTEM = /^(?:[.@#$].*|lost\+found|~snapshot|System Volume Information)$/;
/** Files that operators keep beside a node: certificates, settings, logs and backups. */
const ACCESSORY =
  /\.(?:pem|crt|cer|key|pub|csr|crl|srl|cnf|conf|env|json|jsonl|log|backup|tmp|md)(?:\.\d+|\.gz)*$/;
/** Limits the search, as symbolic links can form a loop. */
const DEPTH_MAX = 6;

/**
 * Returns the relative path of the first file that belongs to another program, or null if there is
 * none. `ignored` lists paths that are not searched.
 */
export function findForeignData(dataDir: string, ignored: readonly string[]): string | null {
  const search = (path: string, depth: number): string | null => {
    for (const name of readdirSync(join(dataDir, path)).toSorted()) {
      const found = inspect(name, join(path, name), depth);
      if (found !== null) return found;
    }
    return null;
  };
  const inspect = (name: string, path: string, depth: number): string | null => {
    if (ignored.includes(path)) return null;
    try {
      if (depth === 0 && lstatSync(join(dataDir, path), { throwIfNoEntry: false })?.isFile()) {
        return isNodeFile(name) || name.endsWith(".tmp") ? null : path;
      }
      if (SYSTEM.test(name)) return null;
      const stats = statSync(join(dataDir, path), { throwIfNoEntry: false });
      if (stats?.isDirectory()) return depth < DEPTH_MAX ? search(path, depth + 1) : null;
      if (depth === 0 || !stats?.isFile()) return null;
      return name === "identity.json" || !ACCESSORY.test(name) ? path : null;
    } catch (error) {
      // Count an unreadable path as foreign: etcd's directory is readable only by its owner.
      if ((error as NodeJS.ErrnoException).code === undefined) throw error;
      return path;
    }
  };
  return search("", 0);
}
