/** What `quorate history` needs from a source of changes, and the cluster as such a source. */
import type { RestorePoint } from "../../backup/reading/backup-content.ts";
import { QuorateError } from "../../client/error.ts";
import { hidesRenewals } from "../../client/locks/lock-renewals.ts";
import { pastChanges } from "./past-changes.ts";
import { historyAt, timeReader } from "./revision-times.ts";
import { type Session, warn } from "../session.ts";
import type { PointInTime } from "../arguments/times.ts";
import type { Change } from "../output/change-output.ts";

export interface HistoryQuery {
  readonly key: string | undefined;
  readonly prefix?: string;
  readonly since?: PointInTime;
  readonly to?: RestorePoint;
  readonly prev?: boolean;
}

export interface HistorySource {
  /**
   * In revision order, and in groups, because each `await` takes time. They have their previous
   * values if `prev` or the renewals need them.
   */
  readonly changes: AsyncIterable<readonly Change[]>;
  /** The times of up to `TIMES_MAX` changes, in Unix milliseconds; null if unknown. */
  timesOf(changes: readonly Change[]): Promise<readonly (number | null)[]>;
}

/** Rejects with QuorateError. */
export async function clusterHistory(
  { caller, output }: Session,
  { key, prefix, since, to, prev }: HistoryQuery,
): Promise<HistorySource> {
  const { revision: last, oldest_revision: oldest } = await historyAt(caller, to);
  const wanted = since && (await historyAt(caller, since).catch(nullIfCompacted));
  const start = startAfter(wanted === null ? null : wanted?.revision, oldest);
  const previous = prev === true || (output.format === "table" && hidesRenewals({ prefix }));
  const changesAfter = (revision: number): HistorySource["changes"] =>
    pastChanges(caller, { key, prefix, previous, since: revision, until: last });
  async function* changes(): AsyncGenerator<readonly Change[], void> {
    try {
      yield* changesAfter(start);
    } catch (error) {
      // After a restore, a watch cannot start before the oldest revision, which changed no key.
      if (start >= oldest) throw error;
      yield* changesAfter(nullIfCompacted(error) ?? oldest);
    }
  }
  const readTimes = timeReader(caller, last);
  return {
    changes: changes(),
    timesOf: (all) => readTimes(all.map(({ revision }) => revision)),
  };
}

/** `wanted` is the revision that `--since` selects, or null if that is before the history. */
function startAfter(wanted: number | null | undefined, oldest: number): number {
  const isCut = wanted !== undefined && (wanted ?? 0) < oldest - 1;
  if (isCut)
    warn(`the changes before revision ${oldest} are compacted: search the backups with --from`);
  return Math.max(wanted ?? 0, oldest - 1);
}

function nullIfCompacted(error: unknown): null {
  if (error instanceof QuorateError && error.code === "REVISION_COMPACTED") return null;
  throw error;
}
