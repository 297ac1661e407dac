/** Reads what is left of a damaged data directory, without changing it. */
import type { Entry } from "../raft/entry.ts";
import type { SavedState } from "../raft/options.ts";
import { asTerm, type Position, ZERO_POSITION } from "../raft/types.ts";
import { type Batch, readBatch } from "./batch.ts";
import type { ReadableDisk } from "./disk.ts";
import { SECTOR_BYTES } from "./sector.ts";
import { segmentName, segmentSequence } from "./segment.ts";
import { newestSnapshot, snapshotPosition } from "./snapshot-files.ts";
import { StorageError } from "./storage-error.ts";

export interface Salvaged {
  /** The newest intact snapshot, and the entries that follow it without a gap. */
  readonly saved: SavedState;
  readonly snapshotName: string | null;
  readonly damagedSnapshots: readonly string[];
  /** Intact entries beyond the damage. They are unusable, as they may depend on lost ones. */
  readonly stranded: readonly Entry[];
  /** The highest index that the files still mention. The log may have been longer. */
  readonly reached: number;
}

/** Throws StorageError if a file is of a newer version, or if the disk fails. */
export function salvage(disk: ReadableDisk): Salvaged {
  const { newest, damaged } = newestSnapshot(disk);
  const snapshot = newest?.meta ?? null;
  const base = snapshot === null ? ZERO_POSITION : { index: snapshot.index, term: snapshot.term };
  const entries: Entry[] = [];
  const stranded: Entry[] = [];
  let { index: end, term } = base;
  /** Whether the next entry on disk continues the snapshot and `entries`. */
  let isJoined = true;
  const restartAt = (position: Position): void => {
    if (position.index <= base.index) entries.length = stranded.length = 0;
    isJoined = position.index === base.index && position.term === base.term;
  };
  for (const { batch, followsGap } of intactBatches(disk)) {
    // A gap does no harm if the snapshot covers it.
    if (followsGap) isJoined = entries.length === 0;
    term = batch.hardState?.term ?? term;
    if (batch.reset !== null) restartAt(batch.reset);
    for (const entry of batch.entries) {
      const place = entry.index - base.index - 1;
      if (place < 0) restartAt(entry);
      else if (isJoined && place <= entries.length && entry.term >= base.term) {
        entries.splice(place, Infinity, entry);
      } else stranded.push(entry);
    }
    end = (batch.entries.at(-1) ?? batch.reset ?? batch.position)?.index ?? end;
  }
  const hardState = { term: asTerm(Math.max(term, (entries.at(-1) ?? base).term)), vote: null };
  const damagedSnapshots = damaged.map(({ name }) => name);
  return {
    saved: { hardState, snapshot, base, entries, recoveringAs: null },
    snapshotName: newest?.name ?? null,
    damagedSnapshots,
    stranded,
    reached: Math.max(end, ...damagedSnapshots.map((name) => snapshotPosition(name)?.index ?? 0)),
  };
}

/** A batch names its own location, so the next one can be found after any damage. */
function* intactBatches(disk: ReadableDisk): Generator<{ batch: Batch; followsGap: boolean }> {
  let chain: number | null = null;
  for (const segment of disk.list().flatMap((name) => segmentSequence(name) ?? [])) {
    const file = disk.read(segmentName(segment));
    const bytes = file.subarray(0, file.length - (file.length % SECTOR_BYTES));
    for (let offset = 0; offset < bytes.length; ) {
      const read = readBatch(bytes, { segment, offset, chain });
      if (read.kind === "newer") throw new StorageError(`${segmentName(segment)}: ${read.what}`);
      if (read.kind === "filler") break;
      if (read.kind === "whole") {
        yield { batch: read.batch, followsGap: chain === null };
        [chain, offset] = [read.checksum, read.end];
      } else if (chain === null) offset += SECTOR_BYTES;
      // The batch may be intact, and only its predecessor missing.
      else chain = null;
    }
  }
}
