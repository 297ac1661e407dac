/**
 * Looks for data in the subdirectories of a new data directory, where etcd and others keep theirs.
 * A node that started empty beside it would look ready, and its clients would see no keys.
 */
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";

/** Directories that file systems, volume drivers and storage appliances create by themselves. */
const SYSTEM = /^(?:[.@#$].*|lost\+found|~snapshot|System Volume Information)$/;
/** Files that operators keep beside a node: certificates, settings, logs and backups. */
const ACCESSORY =
  /\.(?:pem|crt|cer|key|pub|csr|crl|srl|cnf|conf|env|json|jsonl|log|backup|tmp|md)(?:\.\d+|\.gz)*$/;
/** Limits the search, as symbolic links can form a loop. */
const DEPTH_MAX = 6;

/** The path of some foreign data, relative to the data directory; null: there is none. */
export function foreignDataIn(dataDir: string): string | null {
  const search = (path: string, depth: number): string | null => {
    for (const name of readdirSync(join(dataDir, path)).toSorted()) {
      const found = SYSTEM.test(name) ? null : inspect(name, join(path, name), depth);
      if (found !== null) return found;
    }
    return null;
  };
  const inspect = (name: string, path: string, depth: number): string | null => {
    try {
      const stats = statSync(join(dataDir, path), { throwIfNoEntry: false });
      if (stats?.isDirectory()) return depth < DEPTH_MAX ? search(path, depth + 1) : null;
      // The files at the top are those of `Disk.list`, which the caller checks.
      if (depth === 0 || !stats?.isFile()) return null;
      return name === "identity.json" || !ACCESSORY.test(name) ? path : null;
    } catch (error) {
      // Only its owner can read etcd's directory.
      if ((error as NodeJS.ErrnoException).code === undefined) throw error;
      return path;
    }
  };
  return search("", 0);
}
