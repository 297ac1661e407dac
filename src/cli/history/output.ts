/** Prints the changes that `quorate history` has found, with their times. */
import { Buffer } from "node:buffer";
import type { Entry } from "../../client/index.ts";
import { bufferOf } from "../../lib/buffer.nodejs.ts";
import {
  hidesRenewals,
  isRenewal,
  type KeyVersion,
  LOCKS_PREFIX,
} from "../../client/lock-renewals.ts";
import { formatTime } from "../../lib/time.nodejs.ts";
import type { HistoryQuery, HistorySource } from "./sources.ts";
import { displayKey, type Output } from "../output.ts";
import { warn, warnIfEmpty } from "../session.ts";
import { formatLocalTime } from "../times.ts";
import { type Change, formatChange } from "../change-output.ts";

interface HistoryOptions extends HistoryQuery {
  readonly limit?: number;
  readonly diff?: boolean;
}

/** A change, or a run of deletions from `change.key` to `lastKey`. */
interface Row {
  readonly change: Change;
  readonly count: number;
  readonly lastKey: string;
}

/** In the table, more deletions than this in one revision are one row. */
const LISTED_DELETES_MAX = 5;
/** The number of revisions whose times one request can ask for. */
const BATCH_ROWS = 400;

export async function printHistory(
  source: HistorySource,
  output: Output,
  { key: only, prefix, limit, since, prev: previous = false, diff = false }: HistoryOptions,
): Promise<void> {
  const diffs = diff ? await import("../unified-diff.ts") : null;
  const print = async (rows: readonly Row[]): Promise<void> => {
    const times = await source.timesOf(rows.map(({ change }) => change));
    const width = formatLocalTime(Date.now()).length;
    for (const [at, { change, count, lastKey }] of rows.entries()) {
      const key = `${count} keys, from ${displayKey(change)} to ${lastKey}`;
      const shown: Change = count === 1 ? change : { ...change, key, keyEncoding: "utf8" };
      const options = { output, previous: previous && count === 1, hidesValue: diff };
      const { text, data, raw } = formatChange(shown, options);
      const time = times[at] ?? null;
      const [local, utc] = time === null ? ["-", null] : [formatLocalTime(time), formatTime(time)];
      const result = {
        text: `${local.padEnd(width)} ${text}`,
        data: { ...data, time: utc },
        raw: [utc, ...raw],
      };
      if (diffs === null) output.printResult(result);
      else await diffs.printWithDiff(output, result, diffs.diffOfChange(change));
    }
  };
  const isTable = output.format === "table";
  let renewals = 0;
  const changes =
    isTable && hidesRenewals({ prefix })
      ? withoutRenewals(source, () => renewals++)
      : source.changes;
  const keepsLast = limit !== undefined && since === undefined;
  let rows: Row[] = [];
  let total = 0;
  for await (const row of rowsOf(changes, isTable && !diff)) {
    rows.push(row);
    if (keepsLast && rows.length > 2 * limit) rows = rows.slice(-limit);
    if (!keepsLast && ++total === limit) break;
    if (!keepsLast && rows.length === BATCH_ROWS) await print(rows.splice(0));
  }
  if (keepsLast) rows = rows.slice(-limit);
  while (rows.length > 0) await print(rows.splice(0, BATCH_ROWS));
  if (renewals > 0) {
    warn(`renewals of locks are left out: --prefix ${LOCKS_PREFIX} shows them`);
    return;
  }
  const advice = only === undefined ? "" : ": for all keys that start with it, use --prefix";
  warnIfEmpty(output, `there are no such changes in the history${advice}`);
}

async function* withoutRenewals(
  source: HistorySource,
  onRenewal: () => void,
): AsyncGenerator<Change, void> {
  for await (const change of source.changes) {
    if (renewsLock(change)) onRenewal();
    else yield change;
  }
}

function renewsLock(change: Change): boolean {
  if (change.type !== "put") return false;
  const key = Buffer.from(change.key, change.keyEncoding).toString("latin1");
  return isRenewal(key, versionOf(change), change.previous && versionOf(change.previous));
}

function versionOf({ bytes, lease }: Entry): KeyVersion {
  return { value: bufferOf(bytes).toString("latin1"), lease };
}

async function* rowsOf(
  changes: HistorySource["changes"],
  joinsDeletes: boolean,
): AsyncGenerator<Row> {
  const single = (change: Change): Row => ({ change, count: 1, lastKey: change.key });
  /** The first deletions of the current run. */
  let run: Change[] = [];
  let [count, lastKey] = [0, ""];
  const rowsOfRun = ([change]: readonly Change[]): Row[] =>
    change !== undefined && count > run.length ? [{ change, count, lastKey }] : run.map(single);
  for await (const change of changes) {
    if (change.revision !== run[0]?.revision || change.type !== run[0].type) {
      yield* rowsOfRun(run);
      [run, count] = [[], 0];
    }
    if (!joinsDeletes || change.type === "put") yield single(change);
    else if (++count <= LISTED_DELETES_MAX) run.push(change);
    lastKey = displayKey(change);
  }
  yield* rowsOfRun(run);
}
