/** Prints the changes that `quorate history` has found, with their times. */
import { Buffer } from "node:buffer";
import type { Entry } from "../../client/index.ts";
import { bufferOf } from "../../lib/buffer.nodejs.ts";
import {
  hidesRenewals,
  isRenewal,
  type KeyVersion,
  LOCKS_PREFIX,
} from "../../client/locks/lock-renewals.ts";
import { formatTime, oncePerSecond } from "../../lib/time.nodejs.ts";
import { TIMES_MAX } from "./revision-times.ts";
import { type Row, rowsOf } from "./rows.ts";
import type { HistoryQuery, HistorySource } from "./sources.ts";
import { displayKey } from "../output/display.ts";
import { type Formatter, type Output, resultOf } from "../output/output.ts";
import { warn, warnIfEmpty } from "../session.ts";
import { formatLocalTime } from "../arguments/times.ts";
import { type Change, changeFormatter } from "../output/change-output.ts";

interface HistoryOptions extends HistoryQuery {
  readonly limit?: number;
  readonly diff?: boolean;
}

interface TimedRow {
  readonly row: Row;
  /** In Unix milliseconds; null if unknown. */
  readonly time: number | null;
}

export async function printHistory(
  source: HistorySource,
  output: Output,
  { key: only, prefix, limit, since, prev: previous = false, diff = false }: HistoryOptions,
): Promise<void> {
  const diffs = diff ? await import("../output/unified-diff.ts") : null;
  const formatter = rowFormatter(output, { previous, diff });
  const print = async (rows: readonly Row[]): Promise<void> => {
    const times = await source.timesOf(rows.map(({ change }) => change));
    const timed = rows.map((row, at) => ({ row, time: times[at] ?? null }));
    if (diffs === null) return output.printAll(timed, formatter);
    for (const each of timed) {
      const lines = diffs.diffOfChange(each.row.change);
      await diffs.printWithDiff(output, resultOf(each, formatter), lines);
    }
  };
  const isTable = output.format === "table";
  const skipsRenewals = isTable && hidesRenewals({ prefix });
  let renewals = 0;
  const isShown = (change: Change): boolean => {
    const isHidden = skipsRenewals && renewsLock(change);
    if (isHidden) renewals++;
    return !isHidden;
  };
  const keepsLast = limit !== undefined && since === undefined;
  let rows: Row[] = [];
  let total = 0;
  reading: for await (const group of rowsOf(
    source.changes,
    isShown,
    isTable && !diff && !previous,
  )) {
    for (const row of group) {
      rows.push(row);
      if (keepsLast && rows.length > 2 * limit) rows = rows.slice(-limit);
      if (!keepsLast && ++total === limit) break reading;
      if (!keepsLast && rows.length === TIMES_MAX) await print(rows.splice(0));
    }
  }
  if (keepsLast) rows = rows.slice(-limit);
  while (rows.length > 0) await print(rows.splice(0, TIMES_MAX));
  if (renewals > 0) {
    warn(`renewals of locks are left out: --prefix ${LOCKS_PREFIX} shows them`);
    return;
  }
  const advice = only === undefined ? "" : ": for all keys that start with it, use --prefix";
  warnIfEmpty(output, `there are no such changes in the history${advice}`);
}

function rowFormatter(
  output: Output,
  { previous, diff }: Readonly<Record<"previous" | "diff", boolean>>,
): Formatter<TimedRow> {
  const single = changeFormatter({ output, previous, hidesValue: diff });
  const joined = changeFormatter({ output, previous: false, hidesValue: true });
  const [localTime, utcTime] = [oncePerSecond(formatLocalTime), oncePerSecond(formatTime)];
  const width = formatLocalTime(Date.now()).length;
  const textOf = ({ change, count, last }: Row): string => {
    if (count === 1) return single.text(change);
    const key = `${count} keys, from ${displayKey(change)} to ${displayKey(last)}`;
    return joined.text({ ...change, key, keyEncoding: "utf8" });
  };
  return {
    text: ({ row, time }) =>
      `${(time === null ? "-" : localTime(time)).padEnd(width)} ${textOf(row)}`,
    data: ({ row, time }) => {
      const json = single.data(row.change);
      json["time"] = time === null ? null : utcTime(time);
      return json;
    },
    raw: ({ row, time }) => [time === null ? null : utcTime(time), ...single.raw(row.change)],
  };
}

function renewsLock(change: Change): boolean {
  if (change.type !== "put") return false;
  const key = Buffer.from(change.key, change.keyEncoding).toString("latin1");
  return isRenewal(key, versionOf(change), change.previous && versionOf(change.previous));
}

function versionOf({ bytes, lease }: Entry): KeyVersion {
  return { value: bufferOf(bytes).toString("latin1"), lease };
}
