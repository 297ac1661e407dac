/**
 * Converts the data directory of a stopped etcd, together with the other members. etcd's files are
 * only read until the point of no return, and an interrupted conversion resumes.
 */
import type { Config } from "../../config/config.ts";
import { collectGarbage } from "../../process/garbage-collection.ts";
import type { Disk } from "../../../core/storage/disk.ts";
import { UnsupportedError } from "../../../etcd/files/limit-violations.ts";
import { findUnservedConversion } from "./unserved-conversion.ts";
import { comparePositions } from "./agreement.ts";
import { explainEtcdError, openEtcdSource } from "./etcd-source.ts";
import { Swap, type SwapOptions } from "./swap.ts";
import {
  checkEtcdIsStopped,
  hasEtcdGuard,
  type MemberPaths,
  memberPathsOf,
  retireEtcdData,
} from "../directory/member-directory.ts";
import { withLockedDisk } from "../offline-disk.ts";
import { readStatus, type MemberReport, type SwapStatus } from "./status.ts";

export interface ConversionOptions extends SwapOptions {
  readonly config: SwapOptions["config"] &
    Pick<Config, "dataDir" | "walDir" | "forcesNewCluster" | "dropsV2Keys">;
}

/**
 * Waits for the other members without a time limit. Rejects with StorageError or OperatorError if
 * the node must not start, or with the signal's reason if aborted.
 */
export async function convertEtcdData(options: ConversionOptions): Promise<void> {
  const paths = memberPathsOf(options.config.dataDir, options.config.walDir);
  try {
    checkEtcdIsStopped(paths);
    await withLockedDisk(paths.quorate, (disk) => convert(disk, paths, options));
  } catch (error) {
    throw explainEtcdError(error, paths);
  }
  // A replay leaves a copy of all data in memory, and the node is about to load another.
  collectGarbage();
}

async function convert(disk: Disk, paths: MemberPaths, options: ConversionOptions): Promise<void> {
  const isRetired = hasEtcdGuard(paths);
  const saved = readStatus(disk);
  // Another process may have finished the conversion before this one got the lock.
  if (isRetired && (saved === null || saved.stage === "running")) return;
  options.log.info(`converting etcd's data in ${paths.member}`);
  const source = await openEtcdSource(isRetired ? paths.retired : paths.etcd, options);
  try {
    const status = resumedStatus(saved, source.report, isRetired);
    // Once this member has agreed to a plan, others may have retired etcd, so it must go on.
    if (source.cluster.hasV2Keys && status.plan === null && !isRetired) checkMayDropV2Keys(options);
    const data = {
      disk,
      path: paths.quorate,
      member: paths.member,
      source,
      status,
      earlier: saved === null ? await findUnservedConversion(paths, source) : null,
      retire: () => retireEtcdData(paths, { verify: () => source.checkUnchanged() }),
    };
    await new Swap(data, options).run();
  } finally {
    source.close();
  }
}

/** Throws UnsupportedError before this member reports to the others, so that none retires etcd. */
function checkMayDropV2Keys({ config, log }: ConversionOptions): void {
  if (!config.dropsV2Keys) {
    throw new UnsupportedError(
      "clients have written keys through etcd's v2 API, which Quorate lacks. If you need those " +
        "keys, start etcd again, and copy them to the v3 API. To swap without them, start " +
        "Quorate with --v2-deprecation=write-only-drop-data on every member",
    );
  }
  log.info("the keys of etcd's v2 API are left out, as --v2-deprecation allows");
}

/** The status to resume from. A saved plan is discarded if etcd has since changed its log. */
function resumedStatus(
  saved: SwapStatus | null,
  report: MemberReport,
  isRetired: boolean,
): SwapStatus {
  const fresh = { report, stage: "waiting", plan: null } as const;
  if (saved === null || saved.plan === null) return fresh;
  // The operator has restored etcd's files.
  if (saved.stage !== "prepared" && !isRetired) return fresh;
  const before = saved.report;
  const isSameLog =
    before.clusterId === report.clusterId &&
    before.memberId === report.memberId &&
    comparePositions(before.last, report.last) === 0 &&
    // `--force-new-cluster` changes the members.
    before.members.map(({ id }) => id).join() === report.members.map(({ id }) => id).join();
  // Even without a leader, etcd can apply entries that are already in its log.
  const isSameData = before.applied < report.applied || before.keysHash === report.keysHash;
  return isSameLog && isSameData ? { ...saved, report } : fresh;
}
