/** Opens a data directory: repairs the log, restores the snapshot, and creates the node. */
import { must } from "../../lib/assert.ts";
import { catchMalformed, type MalformedError, NewerFormatError } from "../../lib/bytes.ts";
import { currentValue } from "../../lib/limit.ts";
import type { Random } from "../../lib/random.ts";
import type { RaftOptions } from "../raft/options.ts";
import { Raft } from "../raft/raft.ts";
import type { RaftView } from "../raft/view.ts";
import type { RaftStatus } from "../raft/status.ts";
import type { CommitRecord } from "../storage/commit-record.ts";
import type { Disk } from "../storage/disk.ts";
import { Headroom } from "../storage/headroom.ts";
import { type OpenStorage, openStorage } from "../storage/open.ts";
import { readAhead, type ReadSegments, segmentsToReadAhead } from "../storage/read-ahead.ts";
import { Scrub } from "../storage/scrub.ts";
import { readSnapshotChunks, type SnapshotFile, snapshotNames } from "../storage/snapshot-files.ts";
import { DamageError, StorageError } from "../storage/storage-error.ts";
import { EMPTY_WRITE, type Wal, type WalOptions } from "../storage/wal.ts";
import { newStartNumber } from "./identity.ts";
import { RaftNode } from "./node.ts";
import type { CurrentConfiguration, NodeDeps } from "./node-deps.ts";
import type { Runtime } from "../../lib/clock.ts";
import type { Restorer, StateMachine, Transport } from "./interfaces.ts";
import { type SnapshotEvent, type SnapshotLimits, Snapshots } from "./snapshots.ts";

export interface OpenNodeOptions<Result> extends WalOptions {
  readonly raft: Omit<RaftOptions, "random">;
  readonly random: Random;
  readonly snapshots: SnapshotLimits;
  readonly resultsBytesMax?: number;
  /** The incarnation under which the node is recovering, or null if it has lost no data. */
  readonly recoveringAs: string | null;
  readonly disk: Disk;
  readonly runtime: Runtime;
  readonly transport: Transport;
  /** An empty state machine, into which the snapshot is restored. */
  readonly machine: StateMachine<Result>;
  readonly onChange: (now: RaftStatus, before: RaftStatus) => void;
  readonly onConfiguration: (now: CurrentConfiguration) => void;
  readonly onApplied?: (ms: number) => void;
  readonly beforeProposal?: NodeDeps<Result>["beforeProposal"];
  readonly onSnapshot: (event: SnapshotEvent) => void;
}

/** A node that is ready to start. */
export interface OpenNode<Result> {
  readonly node: RaftNode<Result>;
  readonly raft: RaftView<"startRecovering">;
  readonly wal: Wal;
  /**
   * The commit record up to which the node replays its log without a leader. Null if the node may
   * have served entries that its own disk cannot restore.
   */
  readonly commit: CommitRecord | null;
  /** The start number, which increases with every start from this data directory. */
  readonly start: number;
  /** The check of the files on disk. The caller must call its `step` every SCRUB_STEP_MS. */
  readonly scrub: Scrub;
  /** The disk space monitor. The caller must call its `check` every HEADROOM_CHECK_INTERVAL_MS. */
  readonly headroom: Headroom;
  /** What was repaired, each in one line for the operator. */
  readonly notes: readonly string[];
}

/** Calls `done` with a node that is ready to start, or with the reason why it must not start. */
export function openNode<Result>(
  options: OpenNodeOptions<Result>,
  done: (opened: OpenNode<Result> | StorageError) => void,
): void {
  openState(options, (storage) => {
    if (storage instanceof StorageError) return done(storage);
    const { disk, machine } = options;
    const { wal, snapshots } = storage;
    // The recovered log may not be durable yet, so sync it before the node acts on it. This write
    // also creates a new log segment, whose number identifies this start.
    wal.write(null, () => {
      const { logBytesMax } = options.raft;
      const headroom = new Headroom({ disk, wal, snapshots, state: machine, logBytesMax });
      headroom.shrinkReserve(() => {
        // On a full disk this may free the space for the first write.
        headroom.check();
        const commit = storage.commit && { ...storage.commit, isFinal: false };
        wal.write({ ...EMPTY_WRITE, commit }, () =>
          done(assemble(options, { ...storage, headroom })),
        );
      });
    });
  });
}

/**
 * Opens the storage, and restores the state machine. The newest snapshot is checked while it is
 * loaded, so it is read only once. If that fails, `openStorage` finds the one to use.
 */
function openState<Result>(
  options: OpenNodeOptions<Result>,
  done: (storage: OpenStorage | StorageError) => void,
): void {
  const open = ({ newest, readSegments }: ReadFiles) => {
    const storage = orStorageError(() => {
      const checked = newest?.file ?? null;
      return openStorage(options.disk, { ...options, id: options.raft.id, checked, readSegments });
    });
    if (storage instanceof StorageError || storage.snapshotName === null) return done(storage);
    const restore = (loaded: Loaded | StorageError) => {
      if (loaded instanceof StorageError) return done(loaded);
      loaded.restorer.commit();
      done(storage);
    };
    if (newest?.file.name === storage.snapshotName) restore(newest);
    else load(options, storage.snapshotName, restore);
  };
  readFiles(options, (files) => (files instanceof StorageError ? done(files) : open(files)));
}

interface ReadFiles {
  /** Null if there is no snapshot, or if the newest one cannot be loaded. */
  readonly newest: Loaded | null;
  readonly readSegments: ReadSegments;
}

/** Loads the newest snapshot while the log after it is read. */
function readFiles<Result>(
  options: OpenNodeOptions<Result>,
  done: (files: ReadFiles | StorageError) => void,
): void {
  const { disk, raft } = options;
  const found = orStorageError(() => {
    const bytesMax = currentValue(raft.logBytesMax);
    return { names: snapshotNames(disk), segments: segmentsToReadAhead(disk, bytesMax) };
  });
  if (found instanceof StorageError) return done(found);
  let files: Partial<ReadFiles> = {};
  const add = (part: Partial<ReadFiles>) => {
    files = { ...files, ...part };
    const { newest, readSegments } = files;
    if (newest !== undefined && readSegments !== undefined) done({ newest, readSegments });
  };
  readAhead(disk, found.segments, (readSegments) => add({ readSegments }));
  const [name] = found.names;
  if (name === undefined) return add({ newest: null });
  load(options, name, (loaded) => add({ newest: loaded instanceof StorageError ? null : loaded }));
}

interface Loaded {
  readonly file: SnapshotFile;
  readonly restorer: Restorer;
}

function load<Result>(
  { disk, machine, runtime }: OpenNodeOptions<Result>,
  name: string,
  done: (loaded: Loaded | StorageError) => void,
): void {
  const restorer = machine.restorer();
  const fail = (problem: MalformedError): void => {
    if (problem instanceof NewerFormatError) done(new StorageError(`${name}: ${problem.message}`));
    else done(new DamageError(`${name} cannot be read: ${problem.message}`));
  };
  const finish = (file: SnapshotFile): void => {
    let isDone = false;
    const problem = catchMalformed(() => void (isDone = restorer.finishSlice()));
    if (problem !== null) fail(problem);
    else if (isDone) done({ file, restorer });
    else runtime.defer(() => finish(file));
  };
  readSnapshotChunks(disk, name, {
    onChunk: (chunk) => restorer.feed(chunk),
    onEnd: (problem, file) => (problem === null ? finish(file) : fail(problem)),
  });
}

function orStorageError<Found>(read: () => Found): Found | StorageError {
  try {
    return read();
  } catch (error) {
    if (error instanceof StorageError) return error;
    throw error;
  }
}

function assemble<Result>(
  options: OpenNodeOptions<Result>,
  storage: OpenStorage & { readonly headroom: Headroom },
): OpenNode<Result> {
  const { runtime, transport, machine, disk } = options;
  const { guard } = machine;
  const { wal, headroom, commit } = storage;
  const raftOptions = { ...options.raft, random: options.random };
  const raft = new Raft(raftOptions, storage.saved, runtime.now());
  if (commit !== null) raft.core.log.commitTo(commit.index);
  const snapshots = new Snapshots({
    id: raftOptions.id,
    disk,
    store: storage.snapshots,
    headroom,
    machine,
    transport,
    limits: options.snapshots,
    now: () => runtime.now(),
    defer: (run) =>
      runtime.defer(() => {
        runtime.labelWork("a received snapshot");
        guard.critical(run);
      }),
    after: (ms, run) => void runtime.after(ms, () => guard.critical(run)),
    wal,
    onEvent: options.onSnapshot,
    onSendFailed: (name) => scrub.suspect(name),
  });
  const scrub = new Scrub({
    disk,
    wal,
    snapshots: storage.snapshots,
    heal: (damage, done) => snapshots.healFromMemory(damage, done),
  });
  const { onChange, onConfiguration, onApplied } = options;
  const { beforeProposal, resultsBytesMax } = options;
  const observers = { onChange, onConfiguration, onApplied };
  const given = { ...observers, beforeProposal, resultsBytesMax, guard };
  const node = new RaftNode({ raft, log: wal, transport, runtime, machine, snapshots, ...given });
  const segment = must(wal.durable.at(-1), "startup created no segment").sequence;
  const start = newStartNumber(segment, options.random);
  return { node, raft, wal, commit, start, scrub, headroom, notes: storage.notes };
}
