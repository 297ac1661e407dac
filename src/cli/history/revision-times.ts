/** Asks the cluster for the revision at a time, and for the times of revisions. */
import type { Caller } from "../../client/transport/caller.ts";
import { buildQueryString } from "../../client/values.ts";
import type { RestorePoint } from "../../backup/reading/backup-content.ts";

/** The number of revisions whose times one request can ask for. */
export const TIMES_MAX = 400;

/** In Unix milliseconds; null if unknown. */
type Time = number | null;

/** The part of `GET /v1/history` that commands use. */
interface HistoryJson {
  readonly revision: number;
  readonly time: string | null;
  readonly oldest_revision: number;
  readonly times: readonly { readonly revision: number; readonly time: string | null }[];
}

/**
 * Resolves to the revision at `point`, or to the current one. A time selects the last revision
 * before it, or with "at" the last in its second. Rejects with QuorateError.
 */
export function historyAt(
  caller: Caller,
  point: RestorePoint = "latest",
  timeAs: "before" | "at" = "before",
): Promise<HistoryJson> {
  const query = point !== "latest" && "at" in point ? { [timeAs]: point.at.toISOString() } : point;
  return caller.call({
    kind: "read",
    method: "GET",
    path: `/v1/history${buildQueryString(query === "latest" ? {} : query)}`,
  });
}

/**
 * Returns a function that resolves to the times of up to `TIMES_MAX` ascending revisions. The
 * changes of a transaction share their revision. So the request for a full batch may have room for
 * the revisions that follow, up to `last`, which saves the requests for the next batches.
 */
export function timeReader(
  caller: Caller,
  last: number,
): (revisions: readonly number[]) => Promise<readonly Time[]> {
  let known: ReadonlyMap<number, Time> = new Map();
  return async (revisions) => {
    if (!revisions.every((revision) => known.has(revision))) {
      const wanted = new Set(revisions);
      let ahead = revisions[TIMES_MAX - 1] ?? last;
      while (ahead < last && wanted.size < TIMES_MAX) wanted.add(++ahead);
      known = await timesOf(caller, [...wanted]);
    }
    return revisions.map((revision) => known.get(revision) ?? null);
  };
}

async function timesOf(caller: Caller, revisions: readonly number[]): Promise<Map<number, Time>> {
  const path = `/v1/history?revisions=${revisions.join()}`;
  const { times } = await caller.call<HistoryJson>({ kind: "read", method: "GET", path });
  return new Map(
    times.map(({ revision, time }) => [revision, time === null ? null : Date.parse(time)]),
  );
}
