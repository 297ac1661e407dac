/** Applies `--restore-from` and `--ignore-backups`, once all founders are known to be empty. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { explained } from "../../backup/backup-file.ts";
import { openTarget } from "../../backup/open-target.ts";
import { clusterIdOfBackup, parseBackupName, type StoredBackup } from "../../backup/target.ts";
import { IDENTITY_FILE, type NodeIdentity, readIdentity } from "../../core/driver/identity.ts";
import { ReadOnlyNodeDisk } from "../../core/storage/node-disk.ts";
import { must } from "../../lib/assert.ts";
import { formatTime } from "../../lib/node-time.ts";
import { OperatorError } from "../../lib/operator-error.ts";
import type { Config } from "../config/config.ts";
import { durableFiles } from "./directory/durable-files.ts";
import { isNodeFile } from "./directory/file-names.ts";
import { isDirectory } from "./directory/member-directory.ts";
import type { FoundingOptions } from "./founding.ts";

/** The restore writes here first, so that an interrupted one can start over. */
const STAGING_DIRECTORY = ".restoring";

/** Whether the settings ask for a restore, or for a check of the backups. */
export function usesBackups(config: Config): boolean {
  return config.restoreFrom !== null || (config.backupTo !== null && !ignoresAll(config));
}

function ignoresAll({ ignoreBackups, restoreFrom }: Config): boolean {
  const ignored: readonly string[] = ignoreBackups;
  return ignored.includes("all") || (ignored.length === 0 && restoreFrom === null);
}

/**
 * Resolves to the identity of the restored node, or to `empty` if there is nothing to restore.
 * Rejects with OperatorError if the new cluster would lack data that `--backup-to` has.
 */
export async function startFromBackups(
  empty: NodeIdentity,
  options: FoundingOptions,
): Promise<NodeIdentity> {
  const { config, gate } = options;
  const { restoreFrom, backupTo, ignoreBackups } = config;
  const source = restoreFrom === null ? null : await chooseSource(restoreFrom, config);
  const existing =
    backupTo === null || ignoresAll(config) ? [] : await clustersIn(backupTo, ignoreBackups);
  const others = existing.filter((backup) => clusterIdOfBackup(backup) !== source?.cluster);
  if (others.length > 0) {
    throw new OperatorError(
      `no member has data, but ${backupTo} has backups of ${describe(others)}. To get that data ` +
        "back, set --restore-from to this location. To start without it, add the cluster's id to " +
        "--ignore-backups. The Helm chart's values are restore.from and restore.ignoreBackups",
    );
  }
  if (source === null) return empty;
  gate.waitsFor = "the restore of a backup";
  return restoreInPlace(source, options);
}

interface Source {
  readonly from: string;
  /** The cluster that made the backup, if its name tells. */
  readonly cluster: string | null;
  readonly to: Config["restoreTo"];
}

/** In a location, chooses the only cluster that is not ignored. Any other file is used as it is. */
async function chooseSource(from: string, config: Config): Promise<Source> {
  const [, place = from, query = ""] = /^(s3:[^?]+)(\?.*)$/.exec(from) ?? [];
  const named = parseBackupName(place.slice(place.lastIndexOf("/") + 1), 0);
  const mayBeLocation = named === null && (from.startsWith("s3:") || isDirectory(from));
  const clusters = mayBeLocation ? await clustersIn(from, config.ignoreBackups) : [];
  const [only, second] = clusters;
  if (second !== undefined) {
    throw new OperatorError(
      `${from} has backups of ${describe(clusters)}. Add the ids of all but the one to restore ` +
        "to --ignore-backups. The Helm chart's value is restore.ignoreBackups",
    );
  }
  if (only !== undefined) {
    const file = `${place.replace(/\/+$/, "")}/${only.name}${query}`;
    return { from: file, cluster: clusterIdOfBackup(only), to: config.restoreTo ?? "latest" };
  }
  if (mayBeLocation && (await clustersIn(from, [])).length > 0) {
    throw new OperatorError(`--ignore-backups names every cluster in ${from}: remove one id`);
  }
  return { from, cluster: named && clusterIdOfBackup(named), to: config.restoreTo };
}

/** Resolves to the newest backup of each cluster that is not ignored. */
async function clustersIn(
  location: string,
  ignored: readonly string[],
): Promise<readonly StoredBackup[]> {
  const all = await explained(location, async () => (await openTarget(location)).list());
  const sorted = all.toSorted((one, other) => one.at - other.at);
  const newest = new Map(sorted.map((backup) => [clusterIdOfBackup(backup), backup]));
  return [...newest].flatMap(([id, backup]) => (ignored.includes(id) ? [] : backup));
}

function describe(newest: readonly StoredBackup[]): string {
  const textOf = (backup: StoredBackup) =>
    `cluster ${clusterIdOfBackup(backup)} (last full backup: ${formatTime(backup.at)})`;
  return newest.map(textOf).join(" and ");
}

async function restoreInPlace(source: Source, options: FoundingOptions): Promise<NodeIdentity> {
  const { config, log, signal, disk, path } = options;
  log.info(`no member has data: restoring from ${config.restoreFrom}`);
  // Imported here, as few starts need it.
  const { restore } = await import("../offline/restore.ts");
  const dataDir = join(path, STAGING_DIRECTORY);
  const { revision, keys, time } = await restore(
    source.from,
    { ...config, dataDir },
    {
      to: source.to ?? undefined,
      identityFile: config.restoreIdentity ?? undefined,
      onProgress: () => signal.throwIfAborted(),
      onWarning: (line) => log.warn(line),
    },
  );
  removeAllButIdentity(options);
  // The new identity comes last: it marks the restore as complete.
  const names = new ReadOnlyNodeDisk(dataDir).list().filter(isData);
  for (const name of [...names, IDENTITY_FILE]) {
    durableFiles.rename(join(dataDir, name), join(path, name));
  }
  durableFiles.remove(dataDir);
  const when = typeof time === "number" ? `, as of ${formatTime(time)}` : "";
  log.info(`restored revision ${revision}, ${keys} keys${when}`);
  return must(readIdentity(disk), "the restore wrote no identity");
}

/** Call this only for a node that has never taken part in a cluster. */
export function discardUnfinishedRestore(options: Pick<FoundingOptions, "disk" | "path">): void {
  const staging = join(options.path, STAGING_DIRECTORY);
  if (!existsSync(staging)) return;
  removeAllButIdentity(options);
  durableFiles.remove(staging);
}

function removeAllButIdentity({ disk, path }: Pick<FoundingOptions, "disk" | "path">): void {
  for (const name of disk.list().filter(isData)) durableFiles.remove(join(path, name));
}

function isData(name: string): boolean {
  return isNodeFile(name) && name !== IDENTITY_FILE && !name.endsWith(".damaged");
}
