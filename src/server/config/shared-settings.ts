/** The settings that a node reports to the other members, because they affect the whole cluster. */
import type { SharedSettings } from "../../service/reports/member-settings.ts";
import type { Config } from "./config.ts";
import { defaultQuotaBytes } from "./memory.ts";
import { historyBytesMax, quotaBytes } from "./sizing.ts";
import { durationMs, formatCompactionPolicy } from "./values.ts";

/** `diskBytes` is the size of the disk, or `--disk-quota-bytes` if that is smaller. */
export function sharedSettingsOf(config: Config, diskBytes: number): SharedSettings {
  const bytes = quotaBytes({ quotaBytes: config.quotaBytes, diskQuotaBytes: diskBytes });
  const source = quotaSourceOf(config, bytes);
  return {
    quota: { bytes, source, countsLikeEtcd: config.quotaCountsLikeEtcd },
    historyBytesMax: historyBytesMax(diskBytes),
    retention: { ...historySettingsOf(config), ...backupSettingsOf(config) },
    encryptsTo: config.backupRecipient.length > 0 ? reportedLocation(config) : null,
  };
}

/** `--backup-to` without a final slash, and without an endpoint, which may have a password. */
export function reportedLocation({ backupTo }: Pick<Config, "backupTo">): string | null {
  return backupTo?.replace(/\/?(\?endpoint=.*)?$/, "") ?? null;
}

function quotaSourceOf(config: Config, bytes: number): string {
  if (config.quotaCountsLikeEtcd) return "set by --quota-backend-bytes";
  if (config.quotaBytes !== null) return "set by --quota-bytes";
  if (bytes === defaultQuotaBytes()) return "the default of --quota-bytes for its memory";
  const disk = config.diskQuotaBytes === null ? "disk" : "--disk-quota-bytes";
  return `the default of --quota-bytes for its ${disk}`;
}

function historySettingsOf(config: Config): Record<string, string> {
  const { historySeconds, keepsSmallHistory, autoCompaction } = config;
  const isDefault = keepsSmallHistory && historySeconds > 0;
  return {
    "--history-seconds": isDefault ? "unset" : String(historySeconds),
    "--auto-compaction": autoCompaction === null ? "none" : formatCompactionPolicy(autoCompaction),
  };
}

/** The age up to which backups stay depends on both intervals. */
function backupSettingsOf(config: Config): Record<string, string> {
  if (config.backupTo === null) return {};
  const inSeconds = (duration: string): string =>
    duration === "0" ? "0s" : `${durationMs(duration) / 1_000}s`;
  return {
    "--backup-keep": String(config.backupKeep),
    "--backup-every": inSeconds(config.backupEvery),
    "--backup-log-every": inSeconds(config.backupLogEvery),
  };
}
