/**
 * Converts the data directory of a stopped etcd. Until etcd's data is retired it is only read, and
 * a conversion that was interrupted begins again.
 */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { type EtcdCluster, type EtcdPaths, readCluster, stampOf } from "../etcd-data/data-dir.ts";
import { EtcdDatabase } from "../etcd-data/database.ts";
import { inSlices, type OpenFile, openFile } from "../etcd-data/files.ts";
import type { Steps } from "../etcd-data/key-scan.ts";
import { UnsupportedError } from "../etcd-data/obstacles.ts";
import { MalformedError } from "../lib/bytes.ts";
import { IDENTITY_FILE, type NodeIdentity, readIdentity } from "../node/identity.ts";
import { asTerm, type ClusterTime } from "../raft/types.ts";
import { type Disk } from "../storage/disk.ts";
import { reason } from "../storage/node-files.ts";
import { StorageError } from "../storage/storage-error.ts";
import type { Config } from "../config/config.ts";
import type { Log } from "../process/log.ts";
import { ETCD_POSITION } from "../backup/backup-content.ts";
import { writeFirstState } from "./first-state.ts";
import {
  checkEtcdIsStopped,
  type MemberPaths,
  memberPathsOf,
  retireEtcdData,
} from "./member-directory.ts";
import { durable, withDisk } from "./offline-disk.ts";
import { checkMemory } from "./etcd-check.ts";
import { etcdFounder } from "./etcd-founder.ts";

export interface ConversionOptions {
  readonly config: Pick<Config, "dataDir" | "walDir" | "forcesNewCluster">;
  readonly log: Pick<Log, "info" | "warn">;
  readonly signal: AbortSignal;
}

const PROGRESS_MS = 2_000;

interface EtcdData {
  readonly database: EtcdDatabase;
  readonly cluster: EtcdCluster;
  readonly digest: Buffer;
  readonly identity: NodeIdentity;
}

/**
 * Converts etcd's data. Rejects with
 * StorageError or StartError if the node must not start, and with the reason of the signal.
 */
export async function convertEtcdData(options: ConversionOptions): Promise<void> {
  const paths = memberPathsOf(options.config.dataDir, options.config.walDir);
  let file: OpenFile | null = null;
  try {
    checkEtcdIsStopped(paths);
    const opened = (file = openFile(paths.etcd.database));
    await withDisk(paths.quorate, (disk) => new Conversion(disk, paths, options).run(opened));
  } catch (error) {
    throw explained(error, paths.etcd);
  } finally {
    file?.close();
  }
}

class Conversion {
  readonly #disk: Disk;
  readonly #paths: MemberPaths;
  readonly #options: ConversionOptions;
  readonly #stamp: string;
  #reportedAt = performance.now();

  constructor(disk: Disk, paths: MemberPaths, options: ConversionOptions) {
    this.#disk = disk;
    this.#paths = paths;
    this.#options = options;
    this.#stamp = stampOf(paths.etcd);
  }

  async run(file: OpenFile): Promise<void> {
    const { log } = this.#options;
    log.info(`converting etcd's data in ${this.#paths.member}`);
    const data = await this.#read(file);
    const before = readIdentity(this.#disk);
    if (before?.cluster !== data.identity.cluster) {
      // At no point may the identity of an earlier conversion pass for that of this one.
      if (before !== null) {
        await durable((done) => this.#disk.rename(IDENTITY_FILE, `${IDENTITY_FILE}.tmp`, done));
      }
      await this.#write(data, file.size);
    }
    if (data.identity.joined) retireEtcdData(this.#paths);
    const { keys, leases, auth } = data.database;
    log.info(
      `converted etcd's data: revision ${keys.revision}, keys: ${keys.liveKeys}, ` +
        `leases: ${leases.size}, users: ${auth.users.length}`,
    );
  }

  async #read(file: OpenFile): Promise<EtcdData> {
    const run = <Result>(what: string, steps: Steps<Result>, total = file.size) =>
      inSlices(steps, (bytes) => this.#report(what, bytes, total));
    await run("measuring the data", checkMemory(file));
    const database = await run("checking the database", EtcdDatabase.read(file));
    const whole = await run("checking the log", readCluster(this.#paths.etcd, database), 0);
    const own = whole.members.filter(({ id }) => id === whole.memberId);
    const alone = own.map((member) => ({ ...member, isLearner: false }));
    const cluster = this.#options.config.forcesNewCluster ? { ...whole, members: alone } : whole;
    const absent = cluster.members.find(({ name, isLearner }) => name === "" && !isLearner);
    if (absent !== undefined) {
      throw new UnsupportedError(
        `etcd's member ${absent.id.toString(16)} has never started: remove it in etcd first`,
      );
    }
    const digest = await run("hashing the data", database.digest());
    const founder = etcdFounder({ ...cluster, beginning: digest.toString("hex") });
    // A member of several waits for the others, to compare its data with theirs.
    return {
      database,
      cluster,
      digest,
      identity: { ...founder, joined: cluster.members.length === 1 },
    };
  }

  async #write({ database, cluster, digest, identity }: EtcdData, total: number): Promise<void> {
    const { config, log } = this.#options;
    for (const warning of database.warnings) log.warn(warning);
    if (cluster.hasV2Keys) log.warn("keys of etcd's v2 API are left out: Quorate has no such API");
    // Not by `Disk.remove`, which returns before the file is gone.
    for (const name of this.#disk.list()) rmSync(join(this.#paths.quorate, name));
    const checkUnchanged = () => {
      if (stampOf(this.#paths.etcd) === this.#stamp) return;
      throw new StorageError(
        `etcd was started on ${config.dataDir} during the conversion: stop it`,
      );
    };
    await writeFirstState(this.#disk, config.dataDir, {
      identity,
      position: { ...ETCD_POSITION, time: database.time as ClusterTime },
      chunks: (function* () {
        yield* database.chunks(digest);
        checkUnchanged();
      })(),
      // Some clients take a lower term for a sign of a stale member.
      log: {
        hardState: { term: asTerm(Math.max(cluster.term, ETCD_POSITION.term)), vote: null },
        entries: [],
      },
      onProgress: (bytes) => this.#report("writing", bytes, total),
    });
  }

  /** `total` 0: it is not known. */
  #report(what: string, bytes: number, total: number): void {
    this.#options.signal.throwIfAborted();
    if (performance.now() - this.#reportedAt < PROGRESS_MS) return;
    this.#reportedAt = performance.now();
    const of = total === 0 ? "" : ` of at most ${Math.ceil(total / 1e6)}`;
    this.#options.log.info(`etcd's data: ${what}, ${Math.floor(bytes / 1e6)}${of} MB`);
  }
}

function explained(error: unknown, { member }: EtcdPaths): unknown {
  const failed = (why: string) =>
    new StorageError(`cannot convert ${member}: ${why}`, { cause: error });
  if (error instanceof UnsupportedError) return failed(error.message);
  if (error instanceof MalformedError) {
    return failed(
      `it is damaged (${error.message}). If etcd has crashed, start it and stop it with SIGTERM; ` +
        "otherwise restore every member from a snapshot with quorate restore",
    );
  }
  return error instanceof Error && "syscall" in error ? failed(reason(error)) : error;
}
