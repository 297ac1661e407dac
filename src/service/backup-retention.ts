/** Which backups a member keeps, from its settings or its report. */
import type { SharedSettings } from "../net/peer/wire/report-codec.ts";

export interface BackupRetention {
  /** How many backups to keep at least. */
  readonly keep: number;
  /** Extra backups must not shorten the period that can be restored, so this is kept too. */
  readonly periodMs: number;
}

export function backupRetentionOf(settings: {
  readonly keep: number;
  readonly backupMs: number;
  readonly partMs: number;
}): BackupRetention {
  const { keep, backupMs, partMs } = settings;
  return { keep, periodMs: partMs === 0 ? 0 : keep * backupMs };
}

/** The retention of each member that makes backups. */
export function backupRetentions(members: readonly SharedSettings[]): readonly BackupRetention[] {
  return members.flatMap(({ retention }) => {
    const read = (flag: string): number => Number.parseFloat(retention[flag] ?? "");
    const settings = {
      keep: read("--backup-keep"),
      backupMs: 1_000 * read("--backup-every"),
      partMs: 1_000 * read("--backup-log-every"),
    };
    return Object.values(settings).every(Number.isFinite) ? [backupRetentionOf(settings)] : [];
  });
}
