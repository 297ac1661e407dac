/**
 * Reads the data directory of a stopped etcd, and never writes to it.
 *
 * ```
 * member/snap/db               the database
 * member/snap/TERM-INDEX.snap  the members at that entry, and the keys of the v2 API
 * member/wal/*.wal             the log
 * ```
 */
import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { BoltReader, type ByteSource } from "./bolt-reader.ts";
import type { EtcdDatabase } from "./database.ts";
import { openFile } from "./files.ts";
import type { Steps } from "./key-scan.ts";
import { type LogSummary, summarize } from "./log-summary.ts";
import { decodeRaftSnapshot, type EtcdMember, type RaftSnapshot } from "./member-records.ts";
import { MembershipLog } from "./membership.ts";
import { UnsupportedError } from "./limit-violations.ts";
import { V2Log } from "./v2-keys.ts";
import { walRecords } from "./wal.ts";

export interface EtcdPaths {
  readonly member: string;
  readonly database: string;
  readonly wal: string;
}

export interface EtcdCluster {
  readonly clusterId: bigint;
  /** The member that the directory belongs to. */
  readonly memberId: bigint;
  /** The members as of the last log entry, sorted by id. */
  readonly members: readonly EtcdMember[];
  readonly removed: readonly bigint[];
  readonly log: LogSummary;
  readonly hasV2Keys: boolean;
}

export function etcdPathsOf(dataDir: string, walDir: string | null): EtcdPaths {
  const member = join(dataDir, "member");
  return { member, database: join(member, "snap", "db"), wal: walDir ?? join(member, "wal") };
}

/** A fingerprint that changes whenever etcd runs on the database. Copying may also change it. */
export function databaseFingerprint({ database }: EtcdPaths): string {
  const file = openFile(database);
  try {
    return `${new BoltReader(file).transaction} ${file.size} ${statSync(database).mtimeMs}`;
  } finally {
    file.close();
  }
}

/** Reads the WAL. Throws MalformedError if it is damaged, and UnsupportedError if it is missing. */
export function* readCluster(paths: EtcdPaths, database: EtcdDatabase): Steps<EtcdCluster> {
  const names = existsSync(paths.wal) ? readdirSync(paths.wal).toSorted() : [];
  const files = names.filter((name) => name.endsWith(".wal"));
  if (files.length === 0) {
    throw new UnsupportedError(
      `etcd's log is not in ${paths.wal}: give the --wal-dir that etcd had, or make a new ` +
        `directory with quorate restore ${paths.database}`,
    );
  }
  const membership = new MembershipLog({
    bolt: database.bolt,
    readSnapshot: ({ term, index }) => readSnapFile(paths, term, index),
  });
  const v2Log = new V2Log();
  const records = v2Log.collect(membership.collect(walRecords(opened(paths.wal, files))));
  const log = yield* summarize(records, database.bolt);
  const [clusterId, memberId] = [BigInt(log.clusterId), BigInt(log.memberId)];
  const end = Math.max(log.last.index, log.applied);
  const snapshot = membership.snapshotAt(end);
  const hasV2Keys = v2Log.hasKeysAfter(snapshot?.index ?? 0, snapshot?.v2Keys ?? []);
  return { clusterId, memberId, ...membership.at(end), log, hasV2Keys };
}

function* opened(folder: string, names: readonly string[]): Generator<ByteSource, void> {
  for (const name of names) {
    const file = openFile(join(folder, name));
    try {
      yield file;
    } finally {
      file.close();
    }
  }
}

/** Returns null if the file does not exist. */
function readSnapFile(paths: EtcdPaths, term: number, index: number): RaftSnapshot | null {
  const name = [term, index].map((number) => number.toString(16).padStart(16, "0")).join("-");
  const path = join(dirname(paths.database), `${name}.snap`);
  return existsSync(path) ? decodeRaftSnapshot(readFileSync(path)) : null;
}
