/**
 * Moves a node's files from the top of the data directory into `member/quorate`.
 *
 * The files move one at a time, and no version must start on a partial set. So the identity file is
 * first replaced by a tombstone that earlier versions reject, and the tombstone is removed last.
 *
 * Version 1 of the layout kept the node's files at the top, as `quorate serve` and `quorate
 * restore` do, and recorded a conversion in `etcd-origin.json`.
 */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { byteStringToBytes } from "../../../lib/bytes.ts";
import { crc32c } from "../../../lib/crc32c.ts";
import { IDENTITY_FILE } from "../../../core/driver/identity.ts";
import { ReadOnlyNodeDisk } from "../../../core/storage/disk.nodejs.ts";
import { type DurableFiles, replaceAtomically } from "./durable-files.ts";
import { hasEtcdGuard, type MemberPaths, retireEtcdData } from "./member-directory.ts";
import { isNodeFile } from "./file-names.ts";
import { ORIGIN_FILE } from "./legacy-conversion.ts";

/**
 * The temporary name of the identity file in `member/quorate`, until all other files have moved.
 */
const STAGED_IDENTITY = `${IDENTITY_FILE}.migrating`;
/** The directory in `member/` for files that are no longer used. */
export const SUPERSEDED_DIRECTORY = "superseded";

/**
 * The tombstone has a valid checksum, or earlier versions would treat it as damage and repair it.
 * It is the same for all layouts, so that an older release's unfinished migration is recognized.
 */
const TOMBSTONE = JSON.stringify({
  layout: 2,
  checksum: crc32c(byteStringToBytes(JSON.stringify({ layout: 2 }))),
});

/** The state of an interrupted migration, or null if there is none. */
export function readMigrationState(paths: MemberPaths): "migrating" | "abandoned" | null {
  if (!hasTombstone(paths)) return null;
  return existsSync(join(paths.quorate, STAGED_IDENTITY)) ? "migrating" : "abandoned";
}

/**
 * Moves the node's files into `member/quorate`. The caller must hold the locks of both directories.
 * It is safe to run again after an interruption.
 */
export function migrateLayout(paths: MemberPaths, files: DurableFiles): void {
  // Remove any leftovers of an unfinished conversion.
  if (!existsSync(paths.layoutFile) && !hasEtcdGuard(paths)) {
    for (const name of new ReadOnlyNodeDisk(paths.quorate).list())
      files.remove(join(paths.quorate, name));
  }
  retireEtcdData(paths, { files });
  const staged = join(paths.quorate, STAGED_IDENTITY);
  moveNodeFiles(paths, { directory: paths.quorate, identity: staged }, files);
  if (existsSync(staged)) files.rename(staged, join(paths.quorate, IDENTITY_FILE));
  removeRecords(paths, files);
}

/**
 * Moves the top-level node files into `member/superseded`, and returns whether there were any. The
 * caller must hold the lock of the data directory. It is safe to run again after an interruption.
 */
export function moveSupersededFiles(paths: MemberPaths, files: DurableFiles): boolean {
  const directory = join(paths.member, SUPERSEDED_DIRECTORY);
  const hasFiles = !hasTombstone(paths) || movableFiles(paths).length > 0;
  if (hasFiles) {
    files.mkdir(paths.member);
    files.mkdir(directory);
    moveNodeFiles(paths, { directory, identity: join(directory, IDENTITY_FILE) }, files);
  }
  removeRecords(paths, files);
  return hasFiles;
}

function moveNodeFiles(
  paths: MemberPaths,
  to: { readonly directory: string; readonly identity: string },
  files: DurableFiles,
): void {
  const identity = join(paths.dataDir, IDENTITY_FILE);
  if (existsSync(identity) && !hasTombstone(paths)) {
    files.copy(identity, to.identity);
    replaceAtomically(files, identity, TOMBSTONE);
  }
  for (const name of movableFiles(paths)) {
    move(join(paths.dataDir, name), join(to.directory, name), files);
  }
}

/** Moves a file, even to another file system: `member/` may be a mount point or a link to one. */
function move(from: string, to: string, files: DurableFiles): void {
  try {
    files.rename(from, to);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "EXDEV") throw error;
    files.copy(from, to);
    files.remove(from);
  }
}

function removeRecords({ dataDir }: MemberPaths, files: DurableFiles): void {
  for (const name of [`${ORIGIN_FILE}.tmp`, ORIGIN_FILE, IDENTITY_FILE]) {
    files.remove(join(dataDir, name));
  }
}

function movableFiles({ dataDir }: MemberPaths): string[] {
  const names = new ReadOnlyNodeDisk(dataDir).list();
  return names.filter((name) => isNodeFile(name) && name !== IDENTITY_FILE);
}

function hasTombstone({ dataDir }: MemberPaths): boolean {
  const path = join(dataDir, IDENTITY_FILE);
  return existsSync(path) && readFileSync(path, "latin1") === TOMBSTONE;
}
