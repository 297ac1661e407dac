/**
 * The commit record: the commit index of a node that serves clients. After a restart the node
 * applies its log up to there, even without a leader.
 *
 * The record takes the last bytes of a batch's padding, which the batch's checksum covers. So it
 * needs no write of its own under load, and earlier releases ignore it.
 */
import { ByteReader, putU64 } from "../../lib/bytes.ts";
import { asIndex, type HardState, type Index } from "../raft/types.ts";

export interface CommitRecord {
  readonly index: Index;
  /** Set on a clean shutdown: the node served nothing beyond `index`. */
  readonly isFinal: boolean;
}

/** The index (8), and flags (1). */
const RECORD_BYTES = 9;
const PRESENT = 1;
const FINAL = 2;

/** Writes the record into zeroed padding. Returns it, or null if it does not fit. */
export function putCommitRecord(padding: Uint8Array, record: CommitRecord): CommitRecord | null {
  if (padding.length < RECORD_BYTES) return null;
  putU64(padding, padding.length - RECORD_BYTES, record.index);
  padding[padding.length - 1] = PRESENT | (record.isFinal ? FINAL : 0);
  return record;
}

/** Returns the record in the padding, or null if there is none. Throws MalformedError. */
export function readCommitRecord(padding: Uint8Array): CommitRecord | null {
  const flags = padding.at(-1) ?? 0;
  if (padding.length < RECORD_BYTES || (flags & PRESENT) === 0) return null;
  const index = asIndex(new ByteReader(padding.subarray(-RECORD_BYTES)).u64());
  return { index, isFinal: (flags & FINAL) !== 0 };
}

/**
 * The commit record in effect after a batch. A hard state without a record invalidates the previous
 * record. Every process first writes a hard state, so no record survives a run of an earlier
 * release, or an offline command that rewrites the log.
 */
export function commitRecordAfter(
  previous: CommitRecord | null,
  batch: { readonly hardState: HardState | null; readonly commit: CommitRecord | null },
): CommitRecord | null {
  if (batch.commit !== null) return batch.commit;
  if (previous === null || batch.hardState !== null) return null;
  return { index: previous.index, isFinal: false };
}
