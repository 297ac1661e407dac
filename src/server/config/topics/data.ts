/** The settings of storage, memory and history. */
import { HISTORY_SECONDS_DEFAULT } from "../../../service/reports/longest-history.ts";
import { byteSize, compactionPolicy, durationInUnit, wholeNumber } from "../values.ts";
import type { SettingsTable } from "./setting.ts";

/** Defines a setting that replaces one of the allowances in memory.ts. */
function memoryPart(help: string, mibMin = 16) {
  const parse = byteSize(mibMin * 1024 * 1024, 1024 ** 4);
  return { value: "bytes", help, byDefault: "depends on the memory", parse, unset: null } as const;
}

export const storage = {
  snapshotEntries: {
    value: "count",
    help: "The number of log entries after which a snapshot is due.",
    byDefault: "100000",
    parse: wholeNumber(1, 100_000_000),
  },
  snapshotBytes: {
    value: "bytes",
    help: "The size of the log after which a snapshot is due.",
    byDefault: String(64 * 1024 * 1024),
    parse: byteSize(1024 * 1024, 1024 * 1024 * 1024),
  },
  diskQuotaBytes: {
    value: "bytes",
    help: "The maximum size of the data directory, near which writes that add data are refused.",
    byDefault: "the size of its file system",
    parse: byteSize(16 * 1024 * 1024, 1024 ** 5),
    unset: null,
  },
  quotaBytes: {
    value: "bytes",
    help: "The maximum memory for keys and leases, above which writes that add data are refused.",
    byDefault: "a quarter of the memory, or of a smaller disk",
    parse: byteSize(4 * 1024, 1024 ** 4),
    unset: null,
  },
} as const satisfies SettingsTable;

export const memory = {
  requestMemoryBytes: memoryPart("The memory for open requests, watches and responses."),
  logMemoryBytes: memoryPart(
    "The memory for the Raft log, above which writes wait for a snapshot.",
  ),
  backupMemoryBytes: memoryPart(
    "The memory for old values that a running scheduled backup still needs.",
    4,
  ),
} as const satisfies SettingsTable;

export const history = {
  historySeconds: {
    value: "seconds",
    help:
      "Seconds to keep old revisions, or 0 to keep them until a client compacts them. " +
      "If this setting is not given, a small history is kept for a day instead.",
    byDefault: String(HISTORY_SECONDS_DEFAULT),
    parse: durationInUnit("s", 0, 366 * 86_400),
  },
  autoCompaction: {
    value: "policy",
    help: "Compact history as etcd does, keeping a time (periodic:8h) or a count (revision:1000).",
    byDefault: "none",
    parse: compactionPolicy(),
    unset: null,
  },
  watchProgressMs: {
    value: "ms",
    help: "The interval between progress notifications for idle etcd watches that ask for them.",
    // As in Kubernetes: a restarted API server can resume watches only from a recent revision.
    byDefault: "5000",
    parse: durationInUnit("ms", 100, 86_400_000),
  },
} as const satisfies SettingsTable;
