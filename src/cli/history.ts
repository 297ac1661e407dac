/** Asks the cluster for the revision at a time. */
import type { Caller } from "../client/caller.ts";
import { buildQueryString } from "../client/values.ts";
import type { PointInTime } from "./times.ts";

/** The part of `GET /v1/history` that commands use. */
interface HistoryJson {
  readonly revision: number;
  readonly time: string | null;
}

/**
 * Resolves to the revision at `point`, or to the current one. A time selects the last revision
 * before it, or with "at" the last in its second. Rejects with QuorateError.
 */
export function historyAt(
  caller: Caller,
  point?: PointInTime,
  timeAs: "before" | "at" = "before",
): Promise<HistoryJson> {
  const query = point !== undefined && "at" in point ? { [timeAs]: point.at.toISOString() } : point;
  return caller.call({
    kind: "read",
    method: "GET",
    path: `/v1/history${buildQueryString(query ?? {})}`,
  });
}
