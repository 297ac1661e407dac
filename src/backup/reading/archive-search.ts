/**
 * Passes through every revision that a line of timelines has, for `quorate history`. It applies the
 * cluster's compactions too, so it needs no more memory than a node did.
 */
import type { KvStore } from "../../core/kv/store.ts";
import type { OperatorError } from "../../lib/operator-error.ts";
import { comparePoints, type Place } from "../layout/archive-format.ts";
import type { ReadBackupOptions } from "./backup-content.ts";
import type { PlacedBackup } from "../layout/backup-order.ts";
import { identitiesOf, MissingKeyError } from "./decryption.ts";
import { applyPart, loadState, type ReplayState } from "./log-replay.ts";
import { readPartsAfter } from "./part-reader.ts";
import { isDamage } from "./replay.ts";
import { pathOf } from "../targets/target.ts";
import type { Timeline } from "../layout/timelines.ts";

/** A state, which is valid until the next step. */
export interface SearchStep {
  readonly timeline?: Timeline | undefined;
  readonly store: KvStore;
  /** Later revisions of this store are not part of the search. */
  readonly last: number;
}

export interface SearchOptions extends ReadBackupOptions {
  /** The last revision to search. */
  readonly last: number;
  /** Whether a revision precedes the search. `time` is null if it is unknown. */
  isBefore(revision: number, time: number | null): boolean;
}

/** Yields each backup that begins an unbroken period, and the state after each later revision. */
export async function* searchArchive(
  timeline: Timeline,
  options: SearchOptions,
  last = options.last,
): AsyncGenerator<SearchStep, void> {
  const { backups, parent } = timeline;
  const start = await findStart(timeline, { ...options, onWarning() {} });
  // After a rollback, it is unknown which revisions of the earlier timeline were reused.
  if (start === null && parent !== null && parent.timeline.cluster !== timeline.cluster)
    yield* searchArchive(parent.timeline, options, Math.min(last, parent.lastRevision));
  let reached: Place | null = null;
  for (const backup of backups.slice(start ?? 0)) {
    if (backup.label !== null && reached !== null && comparePoints(backup, reached) <= 0) continue;
    const loaded = await load(timeline, backup, options);
    if (loaded === null) continue;
    const { store } = loaded;
    yield { timeline, store, last };
    yield* follow({ timeline, store, last }, loaded, options);
    reached = { generation: loaded.lastGeneration, index: loaded.meta.index };
    if (store.revision >= options.last && last === options.last) return;
    if (store.revision > last) {
      const advice = `for those, use --from ${pathOf(timeline.target, backup.name)}`;
      return options.onWarning?.(`a restore has discarded the revisions after ${last}: ${advice}`);
    }
    store.clear();
  }
}

/** The position of the newest backup that precedes the search, or null. A date may be wrong. */
async function findStart(timeline: Timeline, options: SearchOptions): Promise<number | null> {
  for (const [position, backup] of [...timeline.backups.entries()].reverse()) {
    if (!options.isBefore(backup.label?.revision ?? 0, backup.at)) continue;
    const store = (await load(timeline, backup, options))?.store;
    if (store && options.isBefore(store.revision, store.times.timeOf(store.revision)))
      return position;
  }
  return null;
}

/** Applies the parts after a backup, up to the first hole. */
async function* follow(
  step: SearchStep & { readonly timeline: Timeline },
  state: ReplayState,
  options: SearchOptions,
): AsyncGenerator<SearchStep, void> {
  const { timeline, store, last } = step;
  for await (const read of readPartsAfter(timeline, state, identitiesOf(options))) {
    if (store.revision > last) break;
    const entries = applyPart(state, read);
    for (let isDone = false; !isDone; ) {
      const { revision } = store;
      isDone = entries.next().done === true;
      if (store.revision !== revision) yield step;
    }
  }
  if (state.problem !== null) skip(state.problem, options);
  if (state.mismatch !== null) options.onWarning?.(state.mismatch.message);
}

function load(
  timeline: Timeline,
  backup: PlacedBackup,
  options: SearchOptions,
): Promise<ReplayState | null> {
  return loadState(timeline, backup, options).catch((error: OperatorError) => skip(error, options));
}

/** The search continues after a damaged file, or one with an old key. Throws any other error. */
function skip(error: OperatorError, { onWarning }: SearchOptions): null {
  const { message } = error;
  if (!(isDamage(error) || (error as Error) instanceof MissingKeyError)) throw error;
  onWarning?.(`not searched: ${message}`);
  return null;
}
