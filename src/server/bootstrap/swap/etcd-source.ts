/** Opens the files of a stopped etcd member read-only, as the input of the swap. */
import { hexId } from "../../../service/members/member-ids.nodejs.ts";
import {
  type EtcdCluster,
  type EtcdPaths,
  readCluster,
  databaseFingerprint,
} from "../../../etcd/files/data-dir.ts";
import { EtcdDatabase } from "../../../etcd/files/database.ts";
import { inSlices, type OpenFile, openFile } from "../../../etcd/files/files.ts";
import type { Steps } from "../../../etcd/files/key-scan.ts";
import { UnsupportedError } from "../../../etcd/files/limit-violations.ts";
import { MalformedError } from "../../../lib/bytes.ts";
import type { Log } from "../../process/log.ts";
import { describeFsError } from "../../../core/storage/files.nodejs.ts";
import { StorageError } from "../../../core/storage/storage-error.ts";
import { checkMemory } from "./etcd-check.ts";
import { configurationFromEtcd } from "./converted-membership.ts";
import { type MemberReport, swapMembersOf } from "./status.ts";

export interface SourceOptions {
  readonly config: { readonly forcesNewCluster: boolean };
  readonly log: Pick<Log, "info" | "warn">;
  readonly signal: AbortSignal;
}

export interface EtcdSource {
  readonly database: EtcdDatabase;
  readonly cluster: EtcdCluster;
  readonly report: MemberReport;
  /** Returns a function that logs the progress of long work, and throws once the signal fires. */
  progressOf(what: string): (bytes: number) => void;
  /** Throws StorageError if etcd has run on the files since they were read. */
  checkUnchanged(): void;
  close(): void;
}

const PROGRESS_MS = 2_000;

/** Validates all data. Rejects with OperatorError, or with an error for `explainEtcdError`. */
export async function openEtcdSource(
  paths: EtcdPaths,
  options: SourceOptions,
): Promise<EtcdSource> {
  const stamp = databaseFingerprint(paths);
  const file = openFile(paths.database);
  const progressOf = (what: string) => progressLogger(what, file, options);
  const run = <Result>(what: string, steps: Steps<Result>) => inSlices(steps, progressOf(what));
  try {
    await run("measuring the data", checkMemory(file));
    const database = await run("checking the database", EtcdDatabase.read(file));
    const cluster = await run("checking the log", readCluster(paths, database));
    const keysHash = await run("hashing the keys", database.keysHash());
    for (const warning of database.warnings) options.log.warn(warning);
    const { term, last, applied, isComplete } = cluster.log;
    const report = {
      clusterId: hexId(cluster.clusterId),
      memberId: hexId(cluster.memberId),
      members: swapMembersOf(membersOf(cluster, options.config.forcesNewCluster)),
      revision: database.keys.revision,
      term,
      last,
      applied,
      isComplete,
      keysHash,
    };
    const checkUnchanged = () => {
      if (databaseFingerprint(paths) === stamp) return;
      throw new StorageError(`etcd was started on ${paths.member} during the conversion: stop it`);
    };
    return { database, cluster, report, progressOf, checkUnchanged, close: () => file.close() };
  } catch (error) {
    file.close();
    throw error;
  }
}

function membersOf({ memberId, members, removed }: EtcdCluster, isAlone: boolean) {
  const own = members.filter(({ id }) => id === memberId);
  if (removed.includes(memberId) || (isAlone && own.length === 0)) {
    throw new UnsupportedError(`${hexId(memberId)} is not a member of its cluster`);
  }
  const wanted = isAlone ? own.map((member) => ({ ...member, isLearner: false })) : members;
  // Report unsupported members now, before the operator stops the other etcd members.
  configurationFromEtcd(wanted);
  return wanted;
}

function progressLogger(what: string, { size }: OpenFile, { log, signal }: SourceOptions) {
  let loggedAt = performance.now();
  return (bytes: number): void => {
    signal.throwIfAborted();
    if (performance.now() - loggedAt < PROGRESS_MS) return;
    loggedAt = performance.now();
    const [done, total] = [Math.floor(bytes / 1e6), Math.ceil(size / 1e6)];
    log.info(`etcd's data: ${what}, ${done} MB (the database has ${total} MB)`);
  };
}

/** Turns a problem with etcd's files into a StorageError for the operator. */
export function explainEtcdError(error: unknown, { member }: Pick<EtcdPaths, "member">): unknown {
  const failed = (why: string) =>
    new StorageError(`cannot convert ${member}: ${why}`, { cause: error });
  if (error instanceof UnsupportedError) return failed(error.message);
  if (error instanceof MalformedError) {
    return failed(
      `it is damaged (${error.message}). If etcd has crashed, start it and stop it with SIGTERM; ` +
        "otherwise restore every member from a snapshot",
    );
  }
  return error instanceof Error && "syscall" in error ? failed(describeFsError(error)) : error;
}
