/**
 * Writes the first state of a cluster that replaces etcd: one member builds a snapshot file, and
 * the others receive a copy.
 */
import { createHash, randomBytes } from "node:crypto";
import { ETCD_POSITION } from "../../../backup/reading/backup-content.ts";
import { clusterIdFromEtcdId } from "../../../service/members/member-ids.nodejs.ts";
import { SEGMENT_BYTES_MAX } from "../../config/sizing.ts";
import { replay } from "../../../etcd/replay/replay.ts";
import { asTerm, type ClusterTime, type SnapshotMeta } from "../../../core/raft/types.ts";
import type { Disk } from "../../../core/storage/disk.ts";
import { type OpenStorage, openStorage } from "../../../core/storage/open.ts";
import { SLICE_BYTES, snapshotName } from "../../../core/storage/snapshot-files.ts";
import { StorageError } from "../../../core/storage/storage-error.ts";
import type { ChunkReply } from "../../../net/peer/wire/call-schemas.ts";
import { configurationFromEtcd } from "./converted-membership.ts";
import type { EtcdSource } from "./etcd-source.ts";
import { saveInitialSnapshot } from "../initial-state.ts";
import { isNodeFile } from "../directory/file-names.ts";
import { waitUntilDurable } from "../offline-disk.ts";
import { etcdMembersOf, type SwapPlan } from "./status.ts";

export const STATE_FILE = snapshotName(ETCD_POSITION);
/** The storage layer deletes leftover files with these names when it opens. */
const INCOMING_FILE = "incoming-etcd";
const DISCARDED_FILE = "discarded.tmp";

export interface StateDirectory {
  readonly disk: Disk;
  readonly path: string;
}

/** Removes the files of an earlier attempt, which must never have served a client. */
export async function clearState(disk: Disk): Promise<void> {
  for (const name of disk.list().filter(isNodeFile)) {
    // Rename first, because unlike `remove`, `rename` reports when the change is durable.
    await waitUntilDurable((done) => disk.rename(name, DISCARDED_FILE, done));
  }
  disk.remove(DISCARDED_FILE);
}

/**
 * Builds the initial state: converts etcd's database, and replays the rest of its log. `term` is
 * the highest term among all voters.
 */
export async function buildState(
  { disk, path }: StateDirectory,
  source: EtcdSource,
  term: number,
): Promise<SwapPlan> {
  const { database, cluster, report } = source;
  const digest = Buffer.from(report.keysHash, "hex");
  const onProgress = source.progressOf("loading");
  const chunks = await replay(database, cluster.log.pending, { digest, onProgress });
  const { last, members } = report;
  const draft = { last, members, term, time: database.time };
  const storage = openStorage(disk, { segmentBytesMax: SEGMENT_BYTES_MAX });
  const meta = metaOf(draft);
  await saveInitialSnapshot(storage, path, {
    meta,
    chunks,
    onProgress: source.progressOf("writing"),
  });
  await beginLog(storage, meta, term);
  return {
    ...draft,
    cluster: clusterIdFromEtcdId(cluster.clusterId, randomBytes(16).toString("hex")),
    source: report.memberId,
    file: await describe(disk),
  };
}

async function describe(disk: Disk): Promise<SwapPlan["file"]> {
  const hash = createHash("sha256");
  const bytes = disk.size(STATE_FILE);
  for (let offset = 0; offset < bytes; offset += SLICE_BYTES) {
    const range = { offset, length: SLICE_BYTES };
    hash.update(await new Promise<Uint8Array>((done) => disk.readAt(STATE_FILE, range, done)));
  }
  return { bytes, sha256: hash.digest("hex") };
}

/** Receives the snapshot file that a plan describes. The directory must not hold a state yet. */
export class StateReceiver {
  readonly plan: SwapPlan;
  readonly #directory: StateDirectory;
  readonly #storage: OpenStorage;
  readonly #hash = createHash("sha256");
  #offset = 0;
  /** Resolves once all accepted chunks are written: to true, or to false if the disk is full. */
  #written = Promise.resolve(true);

  constructor(directory: StateDirectory, plan: SwapPlan) {
    this.plan = plan;
    this.#directory = directory;
    this.#storage = openStorage(directory.disk, { segmentBytesMax: SEGMENT_BYTES_MAX });
  }

  async accept(offset: number, data: Uint8Array): Promise<ChunkReply> {
    if (offset === this.#offset && offset + data.length <= this.plan.file.bytes) {
      this.#offset += data.length;
      this.#hash.update(data);
      const { disk } = this.#directory;
      const append = () =>
        new Promise<boolean>((done) => disk.tryAppend(INCOMING_FILE, [data], done));
      this.#written = this.#written.then((hasSpace) => hasSpace && append());
    }
    const reply = { type: "want", offset: this.#offset } as const;
    return (await this.#written) ? reply : { type: "refused", reason: "no_space" };
  }

  /** Resolves when no write is in progress. */
  async idle(): Promise<void> {
    await this.#written;
  }

  /** Installs the file if it is complete and intact. Rejects with StorageError on a full disk. */
  async finish(): Promise<"installed" | "incomplete" | "damaged"> {
    const { file, term } = this.plan;
    const isComplete = this.#offset === file.bytes;
    if (!(await this.#written)) {
      const { path } = this.#directory;
      throw new StorageError(`the disk of ${path} has no space for ${file.bytes} bytes of data`);
    }
    if (!isComplete) return "incomplete";
    if (this.#hash.digest("hex") !== file.sha256) return "damaged";
    const meta = metaOf(this.plan);
    const { snapshots } = this.#storage;
    await waitUntilDurable((done) =>
      snapshots.adopt(INCOMING_FILE, { meta, ...file }, () => done()),
    );
    await beginLog(this.#storage, meta, term);
    return "installed";
  }
}

function metaOf({ members, time }: Pick<SwapPlan, "members" | "time">): SnapshotMeta {
  const configuration = configurationFromEtcd(etcdMembersOf(members));
  return { ...ETCD_POSITION, time: time as ClusterTime, configuration };
}

/** Continues from etcd's term, because some clients treat a lower term as a stale member. */
function beginLog({ wal }: OpenStorage, reset: SnapshotMeta, term: number): Promise<void> {
  const hardState = { term: asTerm(Math.max(term, reset.term)), vote: null };
  return waitUntilDurable((done) => wal.write({ number: 0, reset, hardState, entries: [] }, done));
}
