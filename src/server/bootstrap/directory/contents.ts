/** Describes a data directory for the startup decision, without changing it. */
import { existsSync, readFileSync } from "node:fs";
import { z } from "zod";
import { BoltReader } from "../../../etcd/files/bolt-reader.ts";
import { openFile } from "../../../etcd/files/files.ts";
import { MalformedError } from "../../../lib/bytes.ts";
import { ReadOnlyNodeDisk } from "../../../core/storage/disk.nodejs.ts";
import { StorageError } from "../../../core/storage/storage-error.ts";
import { findForeignData } from "./foreign-data.ts";
import {
  hasEtcdFolder,
  hasEtcdGuard,
  hasFileInGuard,
  isDirectory,
  isGuardComplete,
  isRetirementInProgress,
  type MemberPaths,
  listDirectory,
} from "./member-directory.ts";
import { readMigrationState } from "./migration.ts";
import { classifyNodeFiles, hasRunIn } from "./file-names.ts";
import { readLegacyConversion, ORIGIN_FILE } from "./legacy-conversion.ts";
import { isSuccessorPending } from "./removed-data.ts";
import type { DirectoryContents } from "./startup-decision.ts";
import { isSwapUnfinished, SWAP_FILE } from "../swap/status.ts";
import { jsonOrNull } from "../../../lib/json.nodejs.ts";

const layoutSchema = z.object({ version: z.int().min(2) });

/** Rejects if a file cannot be read, or with the signal's reason if aborted. */
export async function describeDirectory(
  paths: MemberPaths,
  options: { readonly convertsEtcdData: boolean; readonly signal: AbortSignal },
): Promise<DirectoryContents> {
  const names = listDirectory(paths.dataDir);
  const migration = readMigrationState(paths);
  const top = migration ?? classifyNodeFiles(names);
  const member = isDirectory(paths.quorate)
    ? classifyNodeFiles(listDirectory(paths.quorate))
    : null;
  // `quorate serve` treats any other `member/` as foreign data, which may be unreadable.
  const readsEtcd = options.convertsEtcdData || member !== null || names.includes(ORIGIN_FILE);
  const etcd = readsEtcd ? etcdDataIn(paths) : "none";
  const hasEtcdData = etcd === "data";
  const isNew = names.length > 0 && top !== "complete" && member !== "complete";
  const isPending = readsEtcd && isSuccessorPending(paths);
  return {
    top,
    member,
    layout: readLayoutVersion(paths),
    etcd,
    hasFileInGuard: etcd === "retired" && hasFileInGuard(paths),
    isGuardIncomplete: etcd === "retired" && !isGuardComplete(paths),
    oldConversion:
      migration === null ? await readLegacyConversion(paths, { ...options, hasEtcdData }) : null,
    isSwapping: member !== null && isSwapUnfinished(new ReadOnlyNodeDisk(paths.quorate)),
    isSuccessorPending: isPending,
    isDataDeleted: readsEtcd && !isPending && isDataDeleted(paths),
    foreignFile: isNew ? findForeignData(paths.dataDir, readsEtcd ? ["member"] : []) : null,
  };
}

/** The layout version, or null if etcd has not been retired. Throws StorageError on damage. */
export function readLayoutVersion({ layoutFile }: MemberPaths): number | null {
  if (!existsSync(layoutFile)) return null;
  const { data } = layoutSchema.safeParse(jsonOrNull(readFileSync(layoutFile, "utf8")));
  if (data !== undefined) return data.version;
  throw new StorageError(`${layoutFile} is damaged: remove it, and start again`);
}

/** Whether `member/quorate` has no data, although the rest of `member/` shows that it had some. */
export function isDataDeleted(paths: MemberPaths): boolean {
  const names = listDirectory(paths.quorate);
  const isUsed =
    classifyNodeFiles(names) !== "none" || hasRunIn(names) || names.includes(SWAP_FILE);
  if (isUsed || hasEtcdFolder(paths)) return false;
  // A new member creates the folder before the guard.
  return wasConverted(paths) || (hasEtcdGuard(paths) && !isDirectory(paths.quorate));
}

/** Whether this `member/` has held data, even if `member/quorate` is new. */
export function hasHadData(paths: MemberPaths): boolean {
  return existsSync(paths.lossMarker) || wasConverted(paths);
}

export function wasConverted({ retired }: MemberPaths): boolean {
  return existsSync(retired.database) && !isBlank(retired.database);
}

function etcdDataIn(paths: MemberPaths): DirectoryContents["etcd"] {
  if (isRetirementInProgress(paths)) return "retiring";
  if (hasEtcdGuard(paths)) return "retired";
  const hasLog = listDirectory(paths.etcd.wal).some((name) => name.endsWith(".wal"));
  if (!listDirectory(paths.snap).includes("db")) return hasLog ? "log-only" : "none";
  return hasLog || !isBlank(paths.etcd.database) ? "data" : "none";
}

/** Whether the database has no keys, leases or users, as after etcd failed to join a cluster. */
function isBlank(database: string): boolean {
  const file = openFile(database);
  try {
    const bolt = new BoltReader(file);
    return ["key", "lease", "authUsers"].every((bucket) => {
      const [first] = bolt.records(bucket);
      return first === undefined;
    });
  } catch (error) {
    if (error instanceof MalformedError) return file.size === 0;
    throw error;
  } finally {
    file.close();
  }
}
