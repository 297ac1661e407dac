/** Applies the decision to damage that a start has found. An intact directory is read only once. */
import type { NodeId } from "../../../core/raft/types.ts";
import type { ReadableDisk } from "../../../core/storage/disk.ts";
import type { Config } from "../../config/config.ts";
import { shouldJoin } from "../join.ts";
import { adviceFor } from "./advice.ts";
import { decide } from "./decision.ts";
import { readDirectory } from "./report.ts";

/** The members of the cluster that these settings would found. */
function foundersOf(config: Config): readonly NodeId[] {
  return shouldJoin(config) ? [] : [...(config.initialCluster?.keys() ?? [config.name])];
}

export function canRebuild(disk: ReadableDisk, config: Config, damage: string): boolean {
  return decide({ ...readDirectory(disk, config.name), damage }, foundersOf(config)).isAutomatic;
}

export function damageAdvice(disk: ReadableDisk, config: Config, damage: string): string {
  const report = { ...readDirectory(disk, config.name), damage, isEtcd: config.convertsEtcdData };
  return adviceFor(report, decide(report, foundersOf(config)), config.dataDir);
}
