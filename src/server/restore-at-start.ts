/** Applies `--restore-from` and `--ignore-backups`, once all founders are known to be empty. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { explained, listClusters, type Location } from "../backup/backup-file.ts";
import { openTarget } from "../backup/open-target.ts";
import { clusterIdOfBackup, parseBackupName } from "../backup/target.ts";
import { IDENTITY_FILE, type NodeIdentity, readIdentity } from "../core/driver/identity.ts";
import type { Disk } from "../core/storage/disk.ts";
import { ReadOnlyNodeDisk } from "../core/storage/node-disk.ts";
import { must } from "../lib/assert.ts";
import { formatTime } from "../lib/node-time.ts";
import { OperatorError } from "../lib/operator-error.ts";
import type { Gate } from "../service/gate.ts";
import type { Config } from "./config/config.ts";
import { newClusterId } from "./bootstrap/cluster-ids.ts";
import { durableFiles } from "./bootstrap/directory/durable-files.ts";
import { isNodeFile } from "./bootstrap/directory/file-names.ts";
import { isDirectory } from "./bootstrap/directory/member-directory.ts";
import type { StartOptions } from "./context.ts";

/** The restore writes here first, so that an interrupted one can start over. */
const STAGING_DIRECTORY = ".restoring";

interface Options extends StartOptions {
  readonly disk: Disk;
  /** The directory of `disk`. */
  readonly path: string;
  readonly gate: Gate;
}

/** Whether the settings ask for a restore, or for a check of the backups. */
export function usesBackups(config: Config): boolean {
  return config.restoreFrom !== null || (config.backupTo !== null && !ignoresAll(config));
}

function ignoresAll(config: Config): boolean {
  const isUnset = config.ignoreBackups.length === 0;
  return isIgnored("all", config) || (isUnset && config.restoreFrom === null);
}

function isIgnored(cluster: string, { ignoreBackups }: Config): boolean {
  return ignoreBackups.some((each) => each === cluster);
}

/**
 * Resolves to the identity of the restored node, or to `empty` if there is nothing to restore.
 * Rejects with OperatorError if the new cluster would lack data that `--backup-to` has.
 */
export async function startFromBackups(
  empty: NodeIdentity,
  options: Options,
): Promise<NodeIdentity> {
  const { config, gate } = options;
  const { restoreFrom, backupTo } = config;
  const source = restoreFrom === null ? null : await chooseSource(restoreFrom, config);
  const existing = backupTo === null || ignoresAll(config) ? [] : await clustersIn(backupTo);
  const others = existing.filter(
    ({ cluster }) => cluster !== source?.cluster && !isIgnored(cluster, config),
  );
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
  const all = mayBeLocation ? await clustersIn(from) : [];
  if (all.length === 0) {
    return { from, cluster: named && clusterIdOfBackup(named), to: config.restoreTo };
  }
  const [only, second] = all.filter(({ cluster }) => !isIgnored(cluster, config));
  if (only === undefined || second !== undefined) {
    throw new OperatorError(
      `${from} has backups of ${describe(all)}. In --ignore-backups, list the ids of all but the ` +
        "one to restore. The Helm chart's value is restore.ignoreBackups",
    );
  }
  // Among several clusters, the name of a backup chooses one.
  const file = `${place.replace(/\/+$/, "")}/${only.backups.at(-1)?.name}${query}`;
  const to = config.restoreTo ?? "latest";
  return { from: all.length === 1 ? from : file, cluster: only.cluster, to };
}

function clustersIn(place: string): Promise<readonly Location[]> {
  return explained(place, async () => listClusters(await openTarget(place)));
}

function describe(clusters: readonly Location[]): string {
  return clusters
    .map(({ cluster, backups }) => ({ cluster, at: backups.at(-1)?.at ?? 0 }))
    .sort((one, other) => one.at - other.at)
    .map(({ cluster, at }) => `cluster ${cluster} (last full backup: ${formatTime(at)})`)
    .join(" and ");
}

async function restoreInPlace(source: Source, options: Options): Promise<NodeIdentity> {
  const { config, log, signal, disk, path } = options;
  log.info(`no member has data: restoring from ${config.restoreFrom}`);
  // Imported here, as few starts need it.
  const { restore } = await import("./offline/restore.ts");
  const dataDir = join(path, STAGING_DIRECTORY);
  const { revision, keys, time } = await restore(
    source.from,
    // The other members adopt this one's cluster id, so it can be random. Two restores of one state
    // then differ, and --ignore-backups can tell their backups apart.
    { ...config, dataDir, initialClusterToken: newClusterId() },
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
export function discardUnfinishedRestore(options: Options): void {
  const staging = join(options.path, STAGING_DIRECTORY);
  if (!existsSync(staging)) return;
  removeAllButIdentity(options);
  durableFiles.remove(staging);
}

function removeAllButIdentity({ disk, path }: Options): void {
  for (const name of disk.list().filter(isData)) durableFiles.remove(join(path, name));
}

function isData(name: string): boolean {
  return isNodeFile(name) && name !== IDENTITY_FILE && !name.endsWith(".damaged");
}
