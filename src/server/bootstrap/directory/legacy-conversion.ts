/**
 * Reads the record of a conversion by version 0.2.0. That version left etcd's data usable, so etcd
 * may have run on it since, or a restore may have replaced it.
 */
import { existsSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { embedsEtcdId } from "../../../service/members/member-ids.nodejs.ts";
import { BoltReader } from "../../../etcd/files/bolt-reader.ts";
import type { EtcdPaths } from "../../../etcd/files/data-dir.ts";
import { EtcdDatabase } from "../../../etcd/files/database.ts";
import { inSlices, type OpenFile, openFile } from "../../../etcd/files/files.ts";
import type { Steps } from "../../../etcd/files/key-scan.ts";
import { UnsupportedError } from "../../../etcd/files/limit-violations.ts";
import { walRecords } from "../../../etcd/files/wal.ts";
import { MalformedError } from "../../../lib/bytes.ts";
import { readIdentity } from "../../../core/driver/identity.ts";
import { ReadOnlyNodeDisk } from "../../../core/storage/disk.nodejs.ts";
import { DamageError } from "../../../core/storage/storage-error.ts";
import { type MemberPaths, listDirectory } from "./member-directory.ts";
import { classifyNodeFiles } from "./file-names.ts";
import type { LegacyConversion } from "./startup-decision.ts";
import { jsonOrNull } from "../../../lib/json.nodejs.ts";

export const ORIGIN_FILE = "etcd-origin.json";

/** The stamp is the database's transaction id, size and modification time. */
const originSchema = z.object({ stamp: z.string(), digest: z.string(), isComplete: z.boolean() });
type Origin = z.output<typeof originSchema>;

/** Resolves to null if there is no record. Rejects with the signal's reason if aborted. */
export async function readLegacyConversion(
  paths: MemberPaths,
  { hasEtcdData, signal }: { readonly hasEtcdData: boolean; readonly signal: AbortSignal },
): Promise<LegacyConversion | null> {
  const path = join(paths.dataDir, ORIGIN_FILE);
  if (!existsSync(path)) return null;
  if (!hasEtcdData) return "unchanged";
  const origin = originSchema.safeParse(jsonOrNull(readFileSync(path, "utf8"))).data ?? null;
  if (!mayHaveServed(new ReadOnlyNodeDisk(paths.dataDir), origin)) return "unfinished";
  const file = openFile(paths.etcd.database);
  try {
    return await inSlices(compare(paths.etcd, file, origin), () => signal.throwIfAborted());
  } catch (error) {
    if (error instanceof MalformedError || error instanceof UnsupportedError) return "changed";
    throw error;
  } finally {
    file.close();
  }
}

function mayHaveServed(top: ReadOnlyNodeDisk, origin: Origin | null): boolean {
  const files = classifyNodeFiles(top.list());
  if (files !== "complete") return files === "no-identity" && origin?.isComplete !== false;
  try {
    const identity = readIdentity(top);
    const isWaiting = identity?.joined === false && identity.since === 0;
    return !(isWaiting && embedsEtcdId(identity.cluster));
  } catch (error) {
    if (error instanceof DamageError) return true;
    throw error;
  }
}

function* compare(
  paths: EtcdPaths,
  file: OpenFile,
  origin: Origin | null,
): Steps<LegacyConversion> {
  if (origin === null) return "changed";
  const version = `${new BoltReader(file).transaction} ${file.size} `;
  if (origin.stamp === `${version}${statSync(paths.database).mtimeMs}`) return "unchanged";
  const database = yield* EtcdDatabase.read(file);
  const hasSameData = (yield* database.digest()).toString("hex") === origin.digest;
  // A copy of the directory differs only in its modification times.
  if (hasSameData && origin.stamp.startsWith(version)) return "unchanged";
  if (isFreshRestore(paths)) return "restored";
  return hasSameData ? "unchanged" : "changed";
}

/** A restore writes one segment with a snapshot in term 1. The first election raises the term. */
function isFreshRestore({ wal }: EtcdPaths): boolean {
  const [segment, ...others] = listDirectory(wal).filter((name) => name.endsWith(".wal"));
  if (segment === undefined || others.length > 0) return false;
  const file = openFile(join(wal, segment));
  try {
    let hasSnapshot = false;
    for (const record of walRecords([file])) {
      if (record.type === "state" && record.term > 1) return false;
      hasSnapshot ||= record.type === "snapshot" && record.index > 0;
    }
    return hasSnapshot;
  } finally {
    file.close();
  }
}
