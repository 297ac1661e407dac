/** Reads what is left of a damaged data directory, without changing it. */
import type { Entry } from "../raft/entry.ts";
import type { SavedState } from "../raft/options.ts";
import { asTerm, type Position, ZERO_POSITION } from "../raft/types.ts";
import { type Batch, intactEntries, readBatch } from "./batch.ts";
import type { ReadableDisk } from "./disk.ts";
import { SECTOR_BYTES } from "./sector.ts";
import { segmentSequence } from "./segment.ts";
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

interface SalvageOptions {
  /** Follows the name of each segment. */
  readonly suffix: "" | ".damaged";
  /** Whether no lost batch can have replaced these entries, given the last saved commit index. */
  readonly isFinal: (kept: SavedState, committed: number) => boolean;
}

/** Throws StorageError if a file is of a newer version, or if the disk fails. */
export function salvage(disk: ReadableDisk, { suffix, isFinal }: SalvageOptions): Salvaged {
  const { newest, damaged } = newestSnapshot(disk);
  const snapshot = newest?.meta ?? null;
  const base = snapshot === null ? ZERO_POSITION : { index: snapshot.index, term: snapshot.term };
  const entries: Entry[] = [];
  const stranded: Entry[] = [];
  const hardState = { term: base.term, vote: null };
  const saved = { hardState, snapshot, base, entries, recoveringAs: null };
  let [end, committed] = [base.index, 0];
  /** Whether the next entry on disk continues `saved`. Null if a gap leaves that open. */
  let isJoined = null as boolean | null;
  const termAt = (index: number) =>
    index === base.index ? base.term : entries[index - base.index - 1]?.term;
  const restartAt = ({ index, term }: Position): void => {
    if (index <= base.index) entries.length = stranded.length = 0;
    isJoined = termAt(index) === term;
  };
  const continues = ({ index, term, kind }: Entry): boolean => {
    const before = termAt(index - 1);
    if (before === undefined || term < before) return false;
    if (isJoined !== null) return isJoined;
    if (termAt(index) === term) return false;
    // The snapshot is final, and a leader never replaces its own entries. A no-op begins each term.
    if (index === base.index + 1 || term === before) return true;
    return kind === "noop" && isFinal(saved, committed);
  };
  for (const batch of readableBatches(disk, suffix)) {
    if (batch.followsGap) isJoined = null;
    if (batch.position) isJoined = termAt(batch.position.index) === batch.position.term;
    if (batch.reset) restartAt(batch.reset);
    for (const entry of batch.entries) {
      // An entry replaces those from its index on, so they are no loss.
      stranded.length = stranded.findLastIndex(({ index }) => index < entry.index) + 1;
      isJoined = continues(entry);
      if (entry.index <= base.index) restartAt(entry);
      else if (isJoined) entries.splice(entry.index - base.index - 1, Infinity, entry);
      else stranded.push(entry);
    }
    if (isJoined) committed = batch.commit?.index ?? committed;
    hardState.term = batch.hardState?.term ?? hardState.term;
    end = (batch.entries.at(-1) ?? batch.reset ?? batch.position)?.index ?? end;
  }
  hardState.term = asTerm(Math.max(hardState.term, (entries.at(-1) ?? base).term));
  const damagedSnapshots = damaged.map(({ name }) => name);
  return {
    saved,
    snapshotName: newest?.name ?? null,
    damagedSnapshots,
    stranded,
    reached: Math.max(end, ...damagedSnapshots.map((name) => snapshotPosition(name)?.index ?? 0)),
  };
}

type ReadableBatch = Partial<Batch> & Pick<Batch, "entries"> & { readonly followsGap: boolean };

/** A batch names its own location, so the next one can be found after any damage. */
function* readableBatches(disk: ReadableDisk, suffix: string): Generator<ReadableBatch> {
  let chain: number | null = null;
  for (const name of disk.list().filter((each) => each.endsWith(suffix))) {
    const segment = segmentSequence(name.replace(suffix, ""));
    if (segment === null) continue;
    const file = disk.read(name);
    const bytes = file.subarray(0, file.length - (file.length % SECTOR_BYTES));
    for (let offset = 0; offset < bytes.length; ) {
      const read = readBatch(bytes, { segment, offset, chain });
      if (read.kind === "newer") throw new StorageError(`${name}: ${read.what}`);
      if (read.kind === "filler") break;
      if (read.kind === "whole") {
        yield { ...read.batch, followsGap: chain === null };
        [chain, offset] = [read.checksum, read.end];
      } else if (chain === null) {
        yield { entries: intactEntries(bytes, { segment, offset, chain }), followsGap: true };
        offset += SECTOR_BYTES;
      }
      // The batch may be intact, and only its predecessor missing.
      else chain = null;
    }
  }
}
