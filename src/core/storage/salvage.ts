/**
 * Reads what is left of a damaged data directory, without changing it.
 *
 * Damaged bytes between entries with consecutive indexes are skipped, unless a new leader may have
 * replaced earlier entries at that position.
 */
import type { Entry } from "../raft/entry.ts";
import type { Entries } from "../raft/entry-list.ts";
import { asTerm, type Position, ZERO_POSITION } from "../raft/types.ts";
import type { ReadableDisk } from "./disk.ts";
import { EntryRanges } from "./entry-ranges.ts";
import { type ReadableBatch, readableBatches } from "./readable-batches.ts";
import { segmentSequence } from "./segment.ts";
import { newestSnapshot, snapshotPosition } from "./snapshot-files.ts";
import { StoredEntries, type StoredState } from "./stored-entries.ts";

export interface Salvaged<List extends Entries = StoredEntries> {
  /** The newest intact snapshot, and the entries that follow it without a gap. */
  readonly saved: StoredState<List>;
  readonly snapshotName: string | null;
  readonly damagedSnapshots: readonly string[];
  /** Intact entries beyond the damage. They are unusable, as they may depend on lost ones. */
  readonly stranded: EntryRanges;
  /** The highest index that the files still mention. The log may have been longer. */
  readonly reached: number;
}

interface SalvageOptions {
  /** Follows the name of each segment. */
  readonly suffix: "" | ".damaged";
  /** Whether no lost batch can have replaced these entries, given the last saved commit index. */
  readonly isFinal: (kept: StoredState, committed: number) => boolean;
}

/** Throws StorageError if a file is of a newer version, or if the disk fails. */
export function salvage(disk: ReadableDisk, { suffix, isFinal }: SalvageOptions): Salvaged {
  const { newest, damaged } = newestSnapshot(disk);
  const snapshot = newest?.meta ?? null;
  const base = snapshot === null ? ZERO_POSITION : { index: snapshot.index, term: snapshot.term };
  const kept = new EntryRanges();
  const entries = new StoredEntries(disk, kept);
  const stranded = new EntryRanges();
  const hardState = { term: base.term, vote: null };
  const saved = { hardState, snapshot, base, entries, recoveringAs: null };
  let [end, committed] = [base.index, 0];
  /** Whether the next entry on disk continues `saved`. Null if a gap leaves that open. */
  let isJoined = null as boolean | null;
  const termAt = (index: number) => (index === base.index ? base.term : kept.termAt(index));
  const restartAt = ({ index, term }: Position): void => {
    if (index <= base.index) {
      kept.dropFrom(0);
      stranded.dropFrom(0);
    }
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
  for (const batch of batchesOn(disk, suffix)) {
    if (batch.followsGap) isJoined = null;
    if (batch.position) isJoined = termAt(batch.position.index) === batch.position.term;
    if (batch.reset) restartAt(batch.reset);
    for (const entry of batch.entries) {
      // An entry replaces those from its index on, so they are no loss.
      while (stranded.last !== undefined && stranded.last.index >= entry.index) stranded.pop();
      isJoined = continues(entry);
      if (entry.index <= base.index) restartAt(entry);
      else if (isJoined) {
        kept.dropFrom(entry.index - base.index - 1);
        kept.push(entry, batch.address);
      } else stranded.push(entry, batch.address);
    }
    if (isJoined) committed = batch.commit?.index ?? committed;
    hardState.term = batch.hardState?.term ?? hardState.term;
    end = (batch.entries.at(-1) ?? batch.reset ?? batch.position)?.index ?? end;
  }
  hardState.term = asTerm(Math.max(hardState.term, (kept.last ?? base).term));
  const damagedSnapshots = damaged.map(({ name }) => name);
  return {
    saved,
    snapshotName: newest?.name ?? null,
    damagedSnapshots,
    stranded,
    reached: Math.max(end, ...damagedSnapshots.map((name) => snapshotPosition(name)?.index ?? 0)),
  };
}

function* batchesOn(disk: ReadableDisk, suffix: string): Generator<ReadableBatch> {
  let chain: number | null = null;
  for (const file of disk.list().filter((each) => each.endsWith(suffix))) {
    const segment = segmentSequence(file.replace(suffix, ""));
    if (segment === null) continue;
    chain = yield* readableBatches(disk.read(file), { file, segment, offset: 0 }, chain);
  }
}
