/**
 * Writes a new founder's identity before anything that a start script for etcd looks for.
 *
 * Such a script passes `--initial-cluster-state existing` once it finds `member/` or `member/wal`.
 * Only the identity then shows that the node is a founder, and has no cluster to join.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { IDENTITY_FILE, type NodeIdentity, writeIdentity } from "../../../core/driver/identity.ts";
import { waitUntilDurable, withLockedDisk } from "../offline-disk.ts";
import type { DurableFiles } from "./durable-files.ts";
import {
  LAYOUT_FILE,
  type MemberPaths,
  memberPathsOf,
  writeLayoutVersion,
} from "./member-directory.ts";

/** The directory in which `member/` is built. The search for foreign data skips hidden names. */
const STAGING_DIRECTORY = ".new-member";
/** The files that `writeInto` can leave behind before the identity is in place. */
const UNFINISHED_FILES = [LAYOUT_FILE, `${LAYOUT_FILE}.tmp`, `${IDENTITY_FILE}.tmp`];

/**
 * Does nothing if `member/` has been in use. Call it with the data directory locked, before the
 * guard is installed. It is safe to run again after an interruption.
 */
export async function writeNewFounder(
  paths: MemberPaths,
  newFounder: () => NodeIdentity,
  files: DurableFiles,
): Promise<void> {
  // These paths show that the member has had data, or that etcd may still be running.
  if (existsSync(paths.retired.member) || existsSync(paths.snap)) return;
  const founder = newFounder();
  // An existing `member/` may be a mount point, which cannot be replaced.
  if (existsSync(paths.member)) return writeInto(paths, founder, files);
  removeStagedFounder(paths, files);
  const staged = memberPathsOf(join(paths.dataDir, STAGING_DIRECTORY));
  await writeInto(staged, founder, files);
  files.rename(staged.member, paths.member);
}

/** Removes what `writeNewFounder` leaves beside `member/`. No other node has seen that identity. */
export function removeStagedFounder({ dataDir }: MemberPaths, files: DurableFiles): void {
  files.remove(join(dataDir, STAGING_DIRECTORY));
}

function writeInto(paths: MemberPaths, founder: NodeIdentity, files: DurableFiles): Promise<void> {
  return withLockedDisk(paths.quorate, async (disk) => {
    if (disk.list().some((name) => !UNFINISHED_FILES.includes(name))) return;
    // An identity without the version would look like an unfinished conversion of etcd's data.
    writeLayoutVersion(paths, files);
    await waitUntilDurable((done) => writeIdentity(disk, founder, done));
  });
}
