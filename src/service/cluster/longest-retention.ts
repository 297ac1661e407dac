/** Reads from the members' reports how long each of them keeps the history and the backups. */
import type { SharedSettings } from "../../net/peer/wire/report-codec.ts";

/** Lets a watcher that was disconnected for a few minutes resume without missing events. */
export const HISTORY_SECONDS_DEFAULT = 300;

export interface HistoryPeriod {
  readonly ageMs: number;
  readonly keepsSmallHistory: boolean;
}

export interface BackupRetention {
  /** How many backups to keep at least. */
  readonly keep: number;
  /** Extra backups must not shorten the period that can be restored, so this is kept too. */
  readonly periodMs: number;
}

/** The period that covers the finite retention of each member. */
export function longestHistory(members: readonly SharedSettings[]): HistoryPeriod {
  const values = members.flatMap(({ retention }) => retention["--history-seconds"] ?? []);
  const seconds = values.map((text) => (text === "unset" ? HISTORY_SECONDS_DEFAULT : Number(text)));
  return {
    ageMs: 1_000 * Math.max(0, ...seconds.filter(Number.isFinite)),
    keepsSmallHistory: values.includes("unset"),
  };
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
