/** Asks the cluster for the revision at a time, and for the times of revisions. */
import type { Caller } from "../../client/caller.ts";
import { buildQueryString } from "../../client/values.ts";
import type { RestorePoint } from "../../backup/reading/backup-content.ts";

/** The part of `GET /v1/history` that commands use. */
interface HistoryJson {
  readonly revision: number;
  readonly time: string | null;
  readonly oldest_revision: number;
  readonly times: readonly { readonly time: string | null }[];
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

/** Resolves to the times of up to 400 revisions, in Unix milliseconds; null if unknown. */
export async function timesOf(
  caller: Caller,
  revisions: readonly number[],
): Promise<(number | null)[]> {
  // The changes of a transaction share their revision.
  const distinct = [...new Set(revisions)];
  const path = `/v1/history?revisions=${distinct.join()}`;
  const { times } = await caller.call<HistoryJson>({ kind: "read", method: "GET", path });
  const parsed = new Map(
    times.map(({ time }, at) => [distinct[at], time === null ? null : Date.parse(time)]),
  );
  return revisions.map((revision) => parsed.get(revision) ?? null);
}
