/**
 * Converts the data directory of a stopped etcd. Quorate's files are written beside etcd's folder
 * `member`, which is only read. The identity is written last, so a conversion that was interrupted
 * begins again.
 */
import { closeSync, existsSync, fstatSync, openSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import {
  type EtcdCluster,
  type EtcdPaths,
  etcdPathsOf,
  readCluster,
  stampOf,
} from "../etcd-data/data-dir.ts";
import { EtcdDatabase } from "../etcd-data/database.ts";
import { inSlices, type OpenFile, openFile } from "../etcd-data/files.ts";
import type { Steps } from "../etcd-data/key-scan.ts";
import { UnsupportedError } from "../etcd-data/obstacles.ts";
import { MalformedError } from "../lib/bytes.ts";
import { IDENTITY_FILE, type NodeIdentity, PEERS_FILE, readIdentity } from "../node/identity.ts";
import { asTerm, type ClusterTime } from "../raft/types.ts";
import { type Disk, RESERVE, replaceFile } from "../storage/disk.ts";
import { reason } from "../storage/node-files.ts";
import { isLockedByAnother } from "../storage/node-lock.ts";
import { segmentSequence } from "../storage/segment.ts";
import { snapshotPosition } from "../storage/snapshot-files.ts";
import { StorageError } from "../storage/storage-error.ts";
import type { Config } from "../config/config.ts";
import type { Log } from "../process/log.ts";
import { ETCD_POSITION } from "../backup/backup-content.ts";
import { writeFirstState } from "./first-state.ts";
import { durable, withDisk } from "./offline-disk.ts";
import { etcdFounder } from "./etcd-founder.ts";

export interface ConversionOptions {
  readonly config: Pick<Config, "dataDir" | "walDir" | "convertsEtcdData" | "forcesNewCluster">;
  readonly log: Pick<Log, "info" | "warn">;
  readonly signal: AbortSignal;
}

/** Says which data of etcd was converted, so that it is noticed if etcd runs again. */
const ORIGIN_FILE = "etcd-origin.json";
const PROGRESS_MS = 2_000;

const originSchema = z.object({ stamp: z.string(), digest: z.string(), isComplete: z.boolean() });
type Origin = z.output<typeof originSchema>;

interface EtcdData {
  readonly database: EtcdDatabase;
  readonly cluster: EtcdCluster;
  readonly digest: Buffer;
  readonly identity: NodeIdentity;
}

/**
 * Converts etcd's data, if the directory has any and was not converted before. Rejects with
 * StorageError or StartError if the node must not start, and with the reason of the signal.
 */
export async function convertEtcdData(options: ConversionOptions): Promise<void> {
  const { dataDir, walDir, convertsEtcdData } = options.config;
  const paths = etcdPathsOf(dataDir, walDir);
  if (!existsSync(paths.database) || !(convertsEtcdData || existsSync(join(dataDir, ORIGIN_FILE))))
    return;
  let file: OpenFile | null = null;
  try {
    if (isInUse(paths.database)) {
      throw new StorageError(`etcd is still running on ${dataDir}: stop it on all members first`);
    }
    const opened = (file = openFile(paths.database));
    await withDisk(dataDir, (disk) => new Conversion(disk, paths, options).run(opened));
  } catch (error) {
    throw explained(error, paths);
  } finally {
    file?.close();
  }
}

class Conversion {
  readonly #disk: Disk;
  readonly #paths: EtcdPaths;
  readonly #options: ConversionOptions;
  readonly #stamp: string;
  #reportedAt = performance.now();

  constructor(disk: Disk, paths: EtcdPaths, options: ConversionOptions) {
    this.#disk = disk;
    this.#paths = paths;
    this.#options = options;
    this.#stamp = stampOf(paths);
  }

  async run(file: OpenFile): Promise<void> {
    const { log } = this.#options;
    const names = this.#disk.list();
    const origin = this.#readOrigin();
    const hasIdentity = names.includes(IDENTITY_FILE);
    const hasOwnData = hasIdentity || (origin?.isComplete !== false && names.some(isLogFile));
    if (hasOwnData && origin === null) throw this.#hasBoth("has data of both etcd and Quorate");
    if (hasOwnData && origin?.stamp === this.#stamp) {
      return origin.isComplete ? undefined : this.#writeOrigin({ ...origin, isComplete: true });
    }
    // Before it has met the other members, a node has served no client.
    const before = hasIdentity ? readIdentity(this.#disk) : null;
    const hasServed = hasOwnData && before?.joined !== false;
    const ranAgain = this.#hasBoth("was used by etcd again after Quorate had converted it");
    log.info(`${hasOwnData ? "checking" : "converting"} etcd's data in ${this.#paths.member}`);
    const data = await this.#read(file).catch((error: unknown) => {
      throw hasServed && error instanceof UnsupportedError ? ranAgain : error;
    });
    const found = { stamp: this.#stamp, digest: data.digest.toString("hex"), isComplete: true };
    if (hasServed && found.digest !== origin?.digest) throw ranAgain;
    if (hasServed || before?.cluster === data.identity.cluster) return this.#writeOrigin(found);
    if (origin !== null && before !== null) {
      // At no point may the identity of the earlier conversion pass for that of this one.
      await this.#writeOrigin({ ...origin, isComplete: false });
      await durable((done) => this.#disk.rename(IDENTITY_FILE, `${IDENTITY_FILE}.tmp`, done));
    }
    await this.#writeOrigin({ ...found, isComplete: false });
    await this.#write(data, file.size);
    await this.#writeOrigin(found);
    const { keys, leases, auth } = data.database;
    log.info(
      `converted etcd's data: revision ${keys.revision}, keys: ${keys.liveKeys}, ` +
        `leases: ${leases.size}, users: ${auth.users.length}. ${this.#paths.member} is ` +
        "unchanged, and is not needed once all members run",
    );
  }

  async #read(file: OpenFile): Promise<EtcdData> {
    const run = <Result>(what: string, steps: Steps<Result>, total = file.size) =>
      inSlices(steps, (bytes) => this.#report(what, bytes, total));
    const database = await run("checking the database", EtcdDatabase.read(file));
    const whole = await run("checking the log", readCluster(this.#paths, database), 0);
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
    for (const name of this.#disk.list()) {
      const isTemporary = name.endsWith(".tmp") && isLogFile(name.replace(/\.\d+\.tmp$/, ""));
      if (isLogFile(name) || isTemporary || [PEERS_FILE, RESERVE].includes(name))
        rmSync(join(config.dataDir, name));
    }
    const checkUnchanged = () => {
      if (stampOf(this.#paths) === this.#stamp) return;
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

  /** Null: there is no such file, or it is damaged. */
  #readOrigin(): Origin | null {
    if (!this.#disk.list().includes(ORIGIN_FILE)) return null;
    const text = Buffer.from(this.#disk.read(ORIGIN_FILE)).toString();
    try {
      return originSchema.parse(JSON.parse(text));
    } catch {
      return null;
    }
  }

  #writeOrigin(origin: Origin): Promise<void> {
    const bytes = Buffer.from(`${JSON.stringify(origin, null, 2)}\n`);
    return durable((done) => replaceFile(this.#disk, { name: ORIGIN_FILE, bytes }, done));
  }

  #hasBoth(what: string): StorageError {
    const { member } = this.#paths;
    return new StorageError(
      `${this.#options.config.dataDir} ${what}, and each may have writes that the other lacks. ` +
        `To keep Quorate's data, move ${member} away. To convert etcd's data, move the files ` +
        "beside that folder away. Do the same on all members",
    );
  }
}

function isLogFile(name: string): boolean {
  return segmentSequence(name) !== null || snapshotPosition(name) !== null;
}

/** etcd locks its database. Not every system has the program `flock`, or shows all locks. */
function isInUse(database: string): boolean {
  const fd = openSync(database, "r");
  try {
    const { dev, ino } = fstatSync(fd, { bigint: true });
    const device = [(dev >> 8n) & 0xfffn, (dev & 0xffn) | ((dev >> 12n) & 0xfff00n)];
    const place = [...device.map((part) => part.toString(16).padStart(2, "0")), ino].join(":");
    const locks = existsSync("/proc/locks") ? readFileSync("/proc/locks", "latin1") : "";
    return locks.includes(` ${place} `) || isLockedByAnother(fd);
  } finally {
    closeSync(fd);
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
