/** Applies `--restore-from` and `--ignore-backups`, once all founders are known to be empty. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { BackupContent, ReadBackupOptions } from "../../../backup/reading/backup-content.ts";
import { identitiesOf } from "../../../backup/reading/decryption.ts";
import { findTimeline, timelinesIn } from "../../../backup/reading/select-timeline.ts";
import { describeTimeline, headsOf, type Timeline } from "../../../backup/layout/timelines.ts";
import { isSameLocation } from "../../../backup/targets/open-target.ts";
import type { Member } from "../../../core/raft/types.ts";
import { IDENTITY_FILE, type NodeIdentity, readIdentity } from "../../../core/driver/identity.ts";
import type { Disk } from "../../../core/storage/disk.ts";
import { ReadOnlyNodeDisk } from "../../../core/storage/disk.nodejs.ts";
import { must } from "../../../lib/assert.ts";
import { formatTime } from "../../../lib/time.nodejs.ts";
import { AmbiguousArgumentError, OperatorError } from "../../../lib/operator-error.ts";
import type { Gate } from "../../../service/gate.ts";
import type { Config } from "../../config/config.ts";
import { withFlagsOf } from "../../config/etcd/translate.ts";
import { formatRestorePoint } from "../../config/values.ts";
import { readRestorable, writeRestored } from "../../offline/restore.ts";
import { newClusterId } from "../cluster-ids.ts";
import { durableFiles } from "../directory/durable-files.ts";
import { isNodeFile } from "../directory/file-names.ts";
import { checkOldMembers, REJOIN_ADVICE } from "../old-members.ts";
import type { Context } from "../../context.ts";
import { throttled } from "../../process/throttle.ts";

/** The restore writes here first, so that an interrupted one can start over. */
const STAGING_DIRECTORY = ".restoring";
const LISTING_RETRY_MS = 1_000;
const CHART_VALUES =
  "The Helm chart's values are restore.from, restore.to and restore.ignoreBackups";

interface Options extends Context {
  readonly disk: Disk;
  /** The directory of `disk`. */
  readonly path: string;
  readonly gate: Gate;
}

/** Whether the settings ask for a restore, or for a check of the backups. */
export function usesBackups(config: Config): boolean {
  return config.restoreFrom !== null || (config.backupTo !== null && !isIgnored("all", config));
}

function isIgnored(cluster: string, { ignoreBackups }: Config): boolean {
  return ignoreBackups.some((each) => each === cluster);
}

/**
 * Resolves to the identity of the restored node, or to null if there is nothing to restore.
 * Rejects with OperatorError if the new cluster would lack data that the settings name.
 */
export async function startFromBackups(
  empty: NodeIdentity,
  options: Options & { readonly mayRestore: boolean },
): Promise<NodeIdentity | null> {
  const { config, gate, log } = options;
  const { restoreFrom, restoreTo, backupTo } = config;
  // All steps must see the same files, and a listing can take long.
  const listings = new Map<string, readonly Timeline[]>();
  const list: typeof timelinesIn = async (location) => {
    const timelines = listings.get(location) ?? (await timelinesIn(location));
    listings.set(location, timelines);
    return timelines;
  };
  const isChecked = backupTo !== null && !isIgnored("all", config);
  const existing = isChecked ? await untilReadable(() => list(backupTo), options) : [];
  if (restoreFrom === null) {
    checkNothingIsLeft(existing, config);
    return null;
  }
  const isOwnLocation = backupTo !== null && (await isSameLocation(restoreFrom, backupTo));
  const mayBeFirst = isOwnLocation && (restoreTo ?? "latest") === "latest";
  if (mayBeFirst && (await list(restoreFrom)).length === 0) {
    log.warn(`--restore-from ${restoreFrom} has no backup yet: starting an empty cluster`);
    return null;
  }
  if (!options.mayRestore) {
    const [first] = empty.bootstrap.voters.toSorted();
    throw new OperatorError(
      `${describeEmpty(config)}, but only ${first} can restore ${restoreFrom}: give every member ` +
        `the same --restore-from. If ${first} does not share that location, copy the backups to it`,
    );
  }
  gate.waitsFor = "the restore of a backup";
  log.info(`${describeEmpty(config)}: restoring from ${restoreFrom}`);
  const { content, members } = await readSource(restoreFrom, list, options).catch(
    (error: unknown) => explainAsSettings(error, existing, config),
  );
  try {
    const sharesBackups =
      isOwnLocation || existing.some(({ cluster }) => cluster === content.timeline?.cluster);
    await checkOldMembers(empty, { members, sharesBackups }, options);
    checkNothingIsLeft(existing, config, content.timeline);
    return await restoreInPlace(content, options);
  } finally {
    content.close?.();
  }
}

/** A location that cannot be read may have the cluster's backups, so the first start waits. */
async function untilReadable(
  list: () => Promise<readonly Timeline[]>,
  { config, gate, log, signal }: Options,
): Promise<readonly Timeline[]> {
  const remedy = "To start without that check, set --ignore-backups all";
  const warn = throttled((why: string) => {
    const what = `${describeEmpty(config)}, so it must check --backup-to for an earlier cluster`;
    log.warn(withFlagsOf(config, `${what}, and keeps trying: ${why}. ${remedy}`));
  });
  // Anyone can read this status, so it omits the location and the cause.
  gate.waitsFor = withFlagsOf(config, `a check of --backup-to before the first start. ${remedy}`);
  for (;;) {
    try {
      return await list();
    } catch (error) {
      if (!(error instanceof OperatorError)) throw error;
      warn(error.message);
    }
    await sleep(LISTING_RETRY_MS, undefined, { signal });
  }
}

/** Says which nodes are known to be empty. A cluster may have had more members than these. */
function describeEmpty({ initialCluster }: Config): string {
  const isAlone = (initialCluster?.size ?? 1) === 1;
  return isAlone ? "this node has no data" : "no member in --initial-cluster has data";
}

/** Throws OperatorError if `--backup-to` has a cluster that the new one would not continue. */
function checkNothingIsLeft(
  existing: readonly Timeline[],
  config: Config,
  source?: Timeline,
): void {
  const unignored = existing.filter(({ cluster }) => !isIgnored(cluster, config));
  const others = unignored.filter(({ cluster }) => cluster !== source?.cluster);
  const left = headsOf(unignored).filter((each) => others.includes(each));
  if (left.length === 0) return;
  const ids = new Set(others.map(({ cluster }) => cluster));
  const advice =
    config.restoreFrom === null
      ? `If that cluster still runs: ${REJOIN_ADVICE}. If it is lost, set --restore-from to ` +
        "this location on every member, or run quorate restore"
      : "The restore would leave out that data. For the latest state, set --restore-from to this " +
        "location, without --restore-to";
  throw new OperatorError(
    `${describeEmpty(config)}, but ${config.backupTo} has backups of ` +
      `${left.map(describeTimeline).join(" and ")}. ${advice}. To start without that data, add ` +
      `${[...ids].join()} to --ignore-backups. ${CHART_VALUES}`,
  );
}

/** Also returns the last known members, which may have joined after the restored state. */
async function readSource(
  from: string,
  list: typeof timelinesIn,
  { config, log, signal }: Options,
): Promise<{ readonly content: BackupContent; readonly members: readonly Member[] }> {
  const keys = { identityFile: config.restoreIdentity ?? undefined, flagPrefix: "--restore-" };
  const reading: ReadBackupOptions = {
    ...keys,
    identities: identitiesOf(keys),
    ignored: config.ignoreBackups,
    onProgress: () => signal.throwIfAborted(),
  };
  const membersOf = ({ meta }: BackupContent): readonly Member[] | undefined =>
    meta.configuration?.members;
  const timeline = await findTimeline(
    from,
    { ...reading, to: config.restoreTo ?? undefined },
    list,
  );
  const to = config.restoreTo ?? (timeline === null || timeline.named ? undefined : "latest");
  const latest =
    timeline === null || to === "latest"
      ? undefined
      : await readRestorable(from, { ...reading, to: "latest" }, list).then(
          membersOf,
          (error: unknown) => {
            // Damage to the latest state may be the reason to restore an earlier one.
            if (!(error instanceof OperatorError)) throw error;
            return undefined;
          },
        );
  const onWarning = (line: string): void => log.warn(line);
  const content = await readRestorable(from, { ...reading, to, onWarning }, list);
  return { content, members: latest ?? membersOf(content) ?? [] };
}

function explainAsSettings(
  error: unknown,
  existing: readonly Timeline[],
  { restoreTo }: Config,
): never {
  if (!(error instanceof AmbiguousArgumentError)) throw error;
  const ids = [...new Set(existing.map(({ cluster }) => cluster))];
  const choices = error.ambiguity.choices.map(({ label, value, cluster, to }) => {
    const point = to ?? formatRestorePoint(restoreTo ?? "latest");
    const ignored = ids.filter((id) => id !== cluster).join() || "none";
    const flags = `--restore-from=${value} --restore-to=${point} --ignore-backups=${ignored}`;
    return `For ${label}: ${flags}`;
  });
  throw new OperatorError([error.message, ...choices, CHART_VALUES].join(". "));
}

async function restoreInPlace(content: BackupContent, options: Options): Promise<NodeIdentity> {
  const { config, log, signal, disk, path } = options;
  const dataDir = join(path, STAGING_DIRECTORY);
  const { revision, keys, time } = await writeRestored(
    content,
    // The other members adopt this one's cluster id, so it can be random. Two restores of one state
    // then differ, and --ignore-backups can tell their backups apart.
    { ...config, dataDir, initialClusterToken: newClusterId() },
    { onProgress: () => signal.throwIfAborted() },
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
  return isNodeFile(name) && name !== IDENTITY_FILE && !name.includes(".damaged");
}
