/** Carries out the startup decision, and finds a node's files in either layout. */
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import type { Config } from "../../config/config.ts";
import { IDENTITY_FILE, type NodeIdentity } from "../../../core/driver/identity.ts";
import type { Log } from "../../process/log.ts";
import { makePrivate, describeFsError } from "../../../core/storage/files.nodejs.ts";
import { DamageError, StorageError } from "../../../core/storage/storage-error.ts";
import { describeDirectory, isDataDeleted, readLayoutVersion } from "./contents.ts";
import { type DurableFiles, durableFiles } from "./durable-files.ts";
import { shouldJoin } from "../join.ts";
import {
  hasEtcdFolder,
  installGuard,
  isDirectory,
  isRetirementInProgress,
  type MemberPaths,
  memberPathsOf,
  retireEtcdData,
} from "./member-directory.ts";
import {
  migrateLayout,
  readMigrationState,
  moveSupersededFiles,
  SUPERSEDED_DIRECTORY,
} from "./migration.ts";
import { removeStagedFounder, writeNewFounder } from "./new-founder.ts";
import { withLockedDisk } from "../offline-disk.ts";
import { SWAP_ADVICE } from "../swap/advice.ts";
import { deletedDataMessage, foreignFileMessage, refusalMessage } from "./refusals.ts";
import { decideStartup, LAYOUT_VERSION, type DirectoryRepair } from "./startup-decision.ts";

export interface DataDirectory {
  /** The directory of the node's files. */
  readonly path: string;
  /** `convert` means that the conversion of etcd's data has not started or not finished. */
  readonly action: "create" | "open" | "join" | "convert";
}

export interface PrepareOptions {
  readonly config: Pick<
    Config,
    | "dataDir"
    | "walDir"
    | "convertsEtcdData"
    | "join"
    | "initialCluster"
    | "initialClusterState"
    | "restoreFrom"
  >;
  readonly log: Pick<Log, "info" | "warn">;
  readonly signal: AbortSignal;
  readonly files?: DurableFiles;
  /** Creates the identity for a new `member/`. Absent if the node does not found a cluster. */
  readonly newFounder?: () => NodeIdentity;
}

/** Bounds the repair loop, in case another process keeps undoing the repairs. */
const REPAIRS_MAX = 8;

/**
 * Migrates the directory if necessary, and returns how the node should start. Rejects with
 * StorageError if the node must not start, or with the signal's reason if aborted.
 */
export async function prepareDataDirectory(options: PrepareOptions): Promise<DataDirectory> {
  const { dataDir } = options.config;
  try {
    return await decideAndRepair(options);
  } catch (error) {
    if (!(error instanceof Error && "syscall" in error)) throw error;
    const { path = dataDir } = error as NodeJS.ErrnoException;
    throw new StorageError(`cannot use ${path}: ${describeFsError(error)}`, { cause: error });
  }
}

async function decideAndRepair(options: PrepareOptions): Promise<DataDirectory> {
  const { config, log, signal } = options;
  const { dataDir, walDir, convertsEtcdData, initialCluster, restoreFrom } = config;
  const joins = shouldJoin(config);
  const startsEmpty = !joins && (initialCluster?.size ?? 1) === 1 && restoreFrom === null;
  const settings = { convertsEtcdData, joins, startsEmpty };
  // Only a directory without an identity is searched, and a repair may write the identity.
  let foreignFile: string | null = null;
  for (let repairs = 0; repairs < REPAIRS_MAX; repairs++) {
    const paths = memberPathsOf(dataDir, walDir);
    const contents = await describeDirectory(paths, { convertsEtcdData, signal });
    foreignFile ??= contents.foreignFile;
    const decision = decideStartup(contents, settings);
    if (decision.action === "refuse") {
      const message = refusalMessage(decision.refusal, paths, contents);
      throw new (decision.refusal === "no-identity" ? DamageError : StorageError)(message);
    }
    if (repairs === 0 && contents.isDataDeleted && contents.top === "none") {
      log.warn(`${deletedDataMessage(paths)}: only other members or a backup can bring it back`);
      (options.files ?? durableFiles).write(paths.lossMarker, "");
    }
    if (decision.action === "repair") {
      await runRepair(decision.repair, paths, options);
      continue;
    }
    const { action } = decision;
    if (action !== "convert" && decision.location === "top") return { path: dataDir, action };
    if (foreignFile !== null && action !== "convert") {
      log.warn(`${foreignFileMessage(dataDir, foreignFile)}, which is ignored`);
    }
    makePrivate(resolve(dataDir), (line) => log.warn(line));
    return { path: paths.quorate, action };
  }
  throw new StorageError(`${dataDir} keeps changing: stop the other process that uses it`);
}

async function runRepair(
  repair: DirectoryRepair,
  paths: MemberPaths,
  { log, files = durableFiles, newFounder }: PrepareOptions,
): Promise<void> {
  const { dataDir, member, quorate } = paths;
  const inMember = (work: () => void) => withLockedDisk(quorate, async () => work());
  // Lock the data directory itself, in case a node is running on files at its top level.
  await withLockedDisk(dataDir, async () => {
    switch (repair) {
      case "retire-etcd":
        if (newFounder !== undefined) await writeNewFounder(paths, newFounder, files);
        removeStagedFounder(paths, files);
        return inMember(() => retireEtcdData(paths, { files }));
      case "update-layout":
        await inMember(() => installGuard(paths, files));
        return log.info(
          `changed ${member} to layout ${LAYOUT_VERSION}. Before you go back to version 0.12.0 ` +
            'or older, see "Downgrade" in docs/UPGRADING.md',
        );
      case "unblock-etcd":
        return files.remove(paths.walBlocker);
      case "finish-rejoin":
        return files.rename(paths.rejoining, quorate);
      case "migrate":
        await inMember(() => migrateLayout(paths, files));
        return log.info(`moved this node's files to ${quorate}; etcd cannot start on ${dataDir}`);
      case "set-aside":
        if (!moveSupersededFiles(paths, files)) return;
        return log.warn(
          `${member} supersedes the node's files beside it. They were moved to ` +
            `${join(member, SUPERSEDED_DIRECTORY)}, which you can delete`,
        );
    }
  });
}

/**
 * The directory of a node's files, for commands that work on a stopped node. Throws StorageError if
 * those files may not be the member's current data.
 */
export function nodeDirectoryOf(dataDir: string): string {
  const paths = memberPathsOf(dataDir);
  if (readMigrationState(paths) !== null) {
    throw new StorageError(`the migration of ${dataDir} was interrupted: start the node once`);
  }
  const layout = readLayoutVersion(paths);
  const hasIdentity = (directory: string) => existsSync(join(directory, IDENTITY_FILE));
  if (hasIdentity(dataDir)) {
    if (layout === null || !hasIdentity(paths.quorate)) return dataDir;
    throw new StorageError(refusalMessage("two-nodes", paths));
  }
  if (isDataDeleted(paths)) throw new StorageError(refusalMessage("data-deleted", paths));
  if (!isDirectory(paths.quorate)) return dataDir;
  if (layout === null) {
    throw unfinishedSwapError(paths);
  }
  if (layout > LAYOUT_VERSION) throw new StorageError(refusalMessage("newer-layout", paths));
  return paths.quorate;
}

export function unfinishedSwapError(paths: MemberPaths): StorageError {
  const isReversible = hasEtcdFolder(paths) && !isRetirementInProgress(paths);
  const advice = isReversible ? SWAP_ADVICE.reversible : SWAP_ADVICE.retired;
  return new StorageError(`the swap of ${paths.dataDir} from etcd is unfinished. ${advice}`);
}
