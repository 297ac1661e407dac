/** The settings of scheduled backups, the log archive and restores. */
import {
  backupLocation,
  clusterIds,
  duration,
  durationOrZero,
  restorePoint,
  stringList,
  wholeNumber,
} from "../values.ts";
import { file, type SettingsTable } from "./setting.ts";

export const backups = {
  backupTo: {
    value: "place",
    help: "Where to store scheduled backups: a shared directory, or s3://bucket/prefix.",
    byDefault: "none",
    parse: backupLocation(),
    unset: null,
  },
  backupEvery: {
    value: "time",
    help: "The interval between scheduled backups.",
    byDefault: "6h",
    parse: duration(),
  },
  backupKeep: {
    value: "count",
    help: "The number of scheduled backups to keep.",
    byDefault: "28",
    parse: wholeNumber(1, 10_000),
  },
  backupLogEvery: {
    value: "time",
    help: "The interval at which the log is archived to --backup-to, or 0 for never.",
    byDefault: "10s",
    parse: durationOrZero(),
  },
  backupRecipient: {
    value: "key,…",
    help:
      "The public keys, in the format of the tool age, " +
      "to which scheduled backups and the log archive are encrypted.",
    byDefault: "none",
    parse: stringList(),
    unset: [],
  },
  restoreFrom: {
    value: "place",
    help: "A backup, or a --backup-to location, to restore if all members start without data.",
    byDefault: "none",
    parse: backupLocation(),
    unset: null,
  },
  restoreTo: {
    value: "point",
    help: "The state that --restore-from restores: a time with an offset, a revision, or latest.",
    byDefault: "latest for a location",
    parse: restorePoint(),
    unset: null,
  },
  restoreIdentity: file("A file with the secret keys (age format) that --restore-from needs."),
  ignoreBackups: {
    value: "cluster,…",
    help:
      "Let a new cluster start although --backup-to has backups of these clusters. " +
      "Give their ids, all or none.",
    byDefault: "none",
    parse: clusterIds(),
    unset: [],
  },
} as const satisfies SettingsTable;
