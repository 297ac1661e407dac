/** Finds the batches that can still be read in a segment, which may be damaged. */
import { type Batch, intactEntries, readBatch } from "./batch.ts";
import { SECTOR_BYTES } from "./sector.ts";
import { StorageError } from "./storage-error.ts";

/** Where a batch begins. The file has a suffix if the segment was set aside. */
export interface BatchAddress {
  readonly file: string;
  readonly segment: number;
  readonly offset: number;
}

/** A whole batch, or the intact entries of a damaged one. */
export interface ReadableBatch extends Partial<Batch> {
  readonly entries: Batch["entries"];
  readonly address: BatchAddress;
  readonly followsGap: boolean;
}

/**
 * A batch names its own location, so the next one can be found after any damage. `previous` is the
 * checksum of the batch before `start`, if it is known. Returns that value for the next segment.
 * Throws StorageError if a batch is of a newer version.
 */
export function* readableBatches(
  content: Uint8Array,
  start: BatchAddress,
  previous: number | null = null,
): Generator<ReadableBatch, number | null> {
  const { file, segment } = start;
  const bytes = content.subarray(0, content.length - (content.length % SECTOR_BYTES));
  let chain = previous;
  for (let offset = start.offset; offset < bytes.length; ) {
    const address = { file, segment, offset };
    const read = readBatch(bytes, { segment, offset, chain });
    if (read.kind === "newer") throw new StorageError(`${file}: ${read.what}`);
    if (read.kind === "filler") break;
    if (read.kind === "whole") {
      yield { ...read.batch, address, followsGap: chain === null };
      [chain, offset] = [read.checksum, read.end];
    } else if (chain === null) {
      const entries = intactEntries(bytes, { segment, offset, chain });
      yield { entries, address, followsGap: true };
      offset += SECTOR_BYTES;
    }
    // The batch may be intact, and only its predecessor missing.
    else chain = null;
  }
  return chain;
}
