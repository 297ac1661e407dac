/**
 * Replaces the files of a removed member by those of the member that succeeds it, and limits the
 * old copies.
 *
 * ```
 * member/rejoining/              the successor's files, until the cluster has accepted it
 * member/removed/CLUSTER-EPOCH/  the files of a removed member
 * ```
 *
 * Once the member has caught up, only the newest copy from its cluster is kept.
 */
import { existsSync } from "node:fs";
import { rm } from "node:fs/promises";
import { basename, join } from "node:path";
import { IDENTITY_FILE } from "../../../core/driver/identity.ts";
import { type DurableFiles, unusedPath } from "./durable-files.ts";
import { listDirectory, type MemberPaths } from "./member-directory.ts";

export interface RemovedMember {
  readonly cluster: string;
  /** A later member of the same cluster has a higher epoch. */
  readonly epoch: number;
}

/**
 * Moves the node's files aside, puts those in `paths.rejoining` in their place, and returns where
 * the old files are. Call it with `paths.quorate` locked, once the successor's identity is durable.
 */
export function replaceBySuccessor(
  paths: MemberPaths,
  { cluster, epoch }: RemovedMember,
  files: DurableFiles,
): string {
  const copy = unusedPath(join(paths.removed, `${cluster}-${epoch}`));
  files.copy(paths.layoutFile, join(paths.rejoining, basename(paths.layoutFile)));
  files.mkdir(paths.removed);
  files.rename(paths.quorate, copy);
  files.rename(paths.rejoining, paths.quorate);
  return copy;
}

/** Whether `replaceBySuccessor` was interrupted between its two renames. */
export function isSuccessorPending({ quorate, rejoining }: MemberPaths): boolean {
  return !existsSync(quorate) && existsSync(join(rejoining, IDENTITY_FILE));
}

/**
 * Deletes all copies from this cluster but the newest. Call it only once the node has caught up.
 * Copies from another cluster stay, because the node does not have their data.
 */
export async function deleteOlderCopies({ removed }: MemberPaths, cluster: string): Promise<void> {
  const copies = listDirectory(removed).flatMap((name) => {
    const [, owner, epoch] = /^(.+)-(\d+)$/.exec(name) ?? [];
    return owner === cluster ? [{ name, epoch: Number(epoch) }] : [];
  });
  for (const { name } of copies.toSorted((a, b) => b.epoch - a.epoch).slice(1)) {
    await rm(join(removed, name), { recursive: true });
  }
}
