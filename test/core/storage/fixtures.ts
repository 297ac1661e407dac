/** Small entries, writes and disks for the storage tests. */
import { must } from "../../../src/lib/assert.ts";
import { type Entry, makeEntry } from "../../../src/core/raft/entry.ts";
import { configurationOf } from "../../../src/core/raft/membership.ts";
import type { Write } from "../../../src/core/raft/message.ts";
import {
  asIndex,
  asTerm,
  type ClusterTime,
  type HardState,
  type NodeId,
  type Position,
  type SnapshotMeta,
} from "../../../src/core/raft/types.ts";
import type { OnDurable } from "../../../src/core/storage/disk.ts";
import { type OpenStorage, openStorage } from "../../../src/core/storage/open.ts";
import { readSnapshotChunks } from "../../../src/core/storage/snapshot-files.ts";
import type { WalOptions } from "../../../src/core/storage/wal.ts";
import { type Schedule, SimDisk } from "../../verify/sim/disk.ts";

export const text = (words: string): Uint8Array => new TextEncoder().encode(words);

export function entry(
  index: number,
  term: number,
  data: Uint8Array = text(`${index}@${term}`),
): Entry {
  const time = (index * 10) as ClusterTime;
  return makeEntry({ index: asIndex(index), term: asTerm(term), time, kind: "command", data });
}

/** Entries `from` to `to`, all of one term. */
export function entries(from: number, to: number, term: number): Entry[] {
  return Array.from({ length: to - from + 1 }, (_, i) => entry(from + i, term));
}

export function hardState(term: number, vote: string | null = null): HardState {
  return { term: asTerm(term), vote: vote as NodeId | null };
}

export function position(index: number, term: number): Position {
  return { index: asIndex(index), term: asTerm(term) };
}

export function meta(index: number, term: number): SnapshotMeta {
  const voters = ["n1", "n2", "n3"] as NodeId[];
  const configuration = configurationOf({ voters, learners: ["n4" as NodeId] });
  return { ...position(index, term), time: (index * 10) as ClusterTime, configuration };
}

let number = 0;

export function write(fields: Partial<Omit<Write, "number">>): Write {
  return { number: ++number, hardState: null, reset: null, entries: [], ...fields };
}

/** Holds simulated disk operations until the test completes them. */
export class DiskScheduler {
  readonly waiting: { readonly what: string; readonly complete: OnDurable }[] = [];
  /** Every operation that began, as `append wal-….log`. */
  readonly began: string[] = [];

  readonly schedule: Schedule = ({ kind, name }, complete) => {
    this.began.push(`${kind} ${name}`);
    this.waiting.push({ what: `${kind} ${name}`, complete });
  };

  /** Completes the oldest operation. */
  step(): void {
    must(this.waiting.shift(), "no disk operation is in flight").complete();
  }

  /** Completes all operations, including those that they start. */
  settle(): void {
    while (this.waiting.length > 0) this.step();
  }
}

/** A disk, its scheduler, and the storage opened on it. */
export interface Rig {
  readonly disk: SimDisk;
  readonly scheduler: DiskScheduler;
  readonly storage: OpenStorage;
}

export const SEGMENT_BYTES_MAX = 2048;

/** Opens the storage on a copy of `disk`, or on an empty disk. Its operations are still pending. */
export function openRig(disk = new SimDisk(() => {}), options: Partial<WalOptions> = {}): Rig {
  const scheduler = new DiskScheduler();
  const copy = disk.fork(scheduler.schedule);
  const storage = openStorage(copy, { segmentBytesMax: SEGMENT_BYTES_MAX, ...options });
  const saved = { ...storage.saved, entries: [...storage.saved.entries] };
  return { disk: copy, scheduler, storage: { ...storage, saved } };
}

/** Writes and waits until it is durable. */
export function writeNow(rig: Rig, fields: Partial<Omit<Write, "number">>): void {
  let isDone = false;
  rig.storage.wal.write(write(fields), () => {
    isDone = true;
  });
  rig.scheduler.settle();
  must(isDone || null, "the write did not complete");
}

/** Saves a snapshot with these chunks and waits until it is durable. */
export function saveNow(rig: Rig, at: SnapshotMeta, chunks: readonly string[]): void {
  rig.storage.snapshots.save({ meta: at, chunks: chunks.map(text).values() }, () => {});
  rig.scheduler.settle();
}

/** The chunks of a snapshot file as text, or an error message. */
export function chunksOf(disk: SimDisk, name: string): string[] | string {
  const scheduler = new DiskScheduler();
  const chunks: string[] = [];
  let problem: string | null = null;
  readSnapshotChunks(disk.fork(scheduler.schedule), name, {
    onChunk: (chunk) => chunks.push(new TextDecoder().decode(chunk)),
    onEnd: (error) => {
      problem = error?.message ?? null;
    },
  });
  scheduler.settle();
  return problem ?? chunks;
}

/** Formats positions as `index@term`. */
export function positionsOf(list: Iterable<Position>): string {
  return [...list].map(({ index, term }) => `${index}@${term}`).join(" ");
}
