/**
 * Applies the archived log to a full backup. Restores and searches share this loop.
 *
 * A replay can cross into any generation that contains the last replayed entry, with the same term
 * and time. It does not need that generation's backup.
 *
 * A part whose digest does not match may come from a writer that had diverged. So the replay
 * continues, and is valid once a later part matches.
 */
import { KvStore } from "../../core/kv/store.ts";
import { decodeConfiguration } from "../../core/raft/membership.ts";
import type { Configuration } from "../../core/raft/types.ts";
import { AssertionError } from "../../lib/assert.ts";
import { OperatorError } from "../../lib/operator-error.ts";
import { type EntryId, NO_DIGEST } from "../layout/archive-format.ts";
import type { ReadBackupOptions } from "./backup-content.ts";
import { readStored } from "./backup-file.ts";
import { type PlacedBackup, placeOf } from "../layout/backup-order.ts";
import type { ReadPart } from "./part-reader.ts";
import type { Timeline } from "../layout/timelines.ts";

/** A state that is being rebuilt. */
export interface ReplayState {
  readonly backup: PlacedBackup;
  /** The generation of the backup. */
  readonly generation: number;
  /** The highest generation whose entries were applied. */
  lastGeneration: number;
  readonly store: KvStore;
  meta: EntryId;
  configuration: Configuration | undefined;
  /** Whether the digest of any part has matched, which shows that the backup is sound. */
  isConfirmed: boolean;
  /** The refusal for a part whose digest did not match, unless a later part's has matched since. */
  mismatch: OperatorError | null;
  /** Why the next part cannot be read, or null. */
  problem: OperatorError | null;
}

/** Rejects with OperatorError. */
export async function loadState(
  { target, listing }: Timeline,
  backup: PlacedBackup,
  options: ReadBackupOptions,
): Promise<ReplayState> {
  const { file, store, meta } = await readStored(target, backup, options);
  if (!(store instanceof KvStore)) throw new OperatorError(`${file} is a snapshot of etcd`);
  const { generation } = placeOf(backup, meta.index, listing);
  const loaded = { backup, generation, lastGeneration: generation, store, meta };
  const verdicts = { isConfirmed: false, mismatch: null, problem: null };
  return { ...loaded, ...verdicts, configuration: meta.configuration };
}

/**
 * Applies the entries of `read` that continue the state, and yields each before it is applied.
 * `advice` ends the message of an error. Throws OperatorError.
 */
export function* applyPart(state: ReplayState, read: ReadPart, advice = ""): Generator<EntryId> {
  const { store } = state;
  const { part, file, problem } = read;
  // Parts may overlap, so a later one may still fit if this one does not, or cannot be read.
  if (part.first > state.meta.index + 1 || part.index <= state.meta.index) return;
  state.problem = problem && (state.problem ?? problem);
  if (problem !== null) return;
  try {
    for (const entry of read.entries.slice(state.meta.index + 1 - part.first)) {
      yield entry;
      if (entry.kind === "command") store.apply(entry.data, entry.time);
      if (entry.kind === "config") state.configuration = decodeConfiguration(entry.data);
      // A node frees compacted history in the background.
      store.purge(Number.POSITIVE_INFINITY);
      state.meta = entry;
    }
  } catch (cause) {
    if (!(cause instanceof AssertionError)) throw cause;
    throw new OperatorError(`cannot replay ${file}: ${cause.message}${advice}`, { cause });
  }
  state.lastGeneration = Math.max(state.lastGeneration, part.generation);
  if (store.digest === read.digest) [state.isConfirmed, state.mismatch] = [true, null];
  else if (read.digest !== NO_DIGEST) {
    const text = `${file} does not lead to the state that it records${advice}`;
    state.mismatch ??= new OperatorError(text);
  }
}
