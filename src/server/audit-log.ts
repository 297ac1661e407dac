/**
 * Writes the audit log as JSON lines to a file or to standard output. See docs/SECURITY.md.
 *
 * A transaction has a line for each comparison and operation.
 */
import { fstatSync, openSync } from "node:fs";
import { stat } from "node:fs/promises";
import { setImmediate as nextIteration, setTimeout as sleep } from "node:timers/promises";
import { byteStringToText } from "../lib/buffer.nodejs.ts";
import { serializeKeys } from "../http/routes/serializers.ts";
import { BOUND_BYTES_MAX } from "../core/kv/mvcc/key.ts";
import type { KeyRange } from "../core/kv/mvcc/query.ts";
import { RateLimit } from "../lib/rate-limit.ts";
import type { AuditAction, AuditLog, AuditRecord } from "../service/audit.ts";
import { ServiceError } from "../net/request/errors.ts";
import type { Jobs } from "../lib/jobs.nodejs.ts";
import { OperatorError } from "../lib/operator-error.ts";
import type { Log } from "./process/log.ts";
import { LogSink } from "./process/log-sink.ts";
import { throttled } from "./process/throttle.ts";

export interface AuditOptions {
  /** The name of the node. */
  readonly node: string;
  /** The file to append to, or `-` for standard output. */
  readonly path: string;
  /** If true, requests are refused while the log is unwritable. Otherwise lines are dropped. */
  readonly isStrict: boolean;
  readonly log: Log;
}

const STDOUT = 1;
/** The usual length of a line without its keys. */
const LINE_CHARS = 170;
/** The records that are written at once. A transaction with an idempotency key has no more. */
const PIECE_RECORDS = 384;
/** How long a request with more records waits for a slow log in total, and how often it checks. */
const BACKLOG_WAIT_MS = 2_000;
const BACKLOG_CHECK_MS = 2;
/** How often to check whether the file was rotated. */
const ROTATION_CHECK_MS = 1_000;
/** The audit log reveals who accessed which keys, so only its owner may read it. */
const FILE_MODE = 0o600;
/** Results that a client without valid credentials can cause. */
const UNAUTHENTICATED_RESULTS: readonly AuditRecord["result"][] = [
  "AUTH_REQUIRED",
  "INVALID_TOKEN",
  "WRONG_PASSWORD",
];
/** Their keys are cut shorter, because anybody could otherwise write very long lines. */
const UNAUTHENTICATED_BOUND_BYTES_MAX = 128;
/** The per-address rate limit for those results, so that such clients cannot fill the disk. */
const LIMIT = { perSecond: 1, burst: 100 } as const;

/** Throws OperatorError if the file cannot be written. */
export function openAuditLog({ node, path, isStrict, log }: AuditOptions, jobs: Jobs): AuditLog {
  const fd = openFile(path);
  const sink = new LogSink(fd, (lines) => {
    log.error(`the audit log lost ${lines} lines because ${path} could not be written`);
  });
  if (path !== "-") reopenAfterRotation(path, { fd, sink, log }, jobs);
  const limit = new RateLimit(LIMIT);
  let omitted = 0;
  let reservedChars = 0;
  function write(entry: AuditRecord): void {
    if (UNAUTHENTICATED_RESULTS.includes(entry.result)) {
      const now = performance.now();
      if (limit.waitMs(entry.client, now) > 0) {
        omitted += 1;
        return;
      }
      limit.take(entry.client, now);
    }
    const line = { ...lineOf(node, entry), ...(omitted > 0 && { omitted }) };
    omitted = 0;
    const text = `${JSON.stringify(line)}\n`;
    // Sign-ins skip the check for a writable log, so they must respect the buffer limit.
    if (isStrict && entry.action !== "sign in") sink.writeAlways(text);
    else sink.write(text);
  }
  return {
    get lostLines() {
      return sink.lostLines;
    },
    record(records) {
      if (records.length > PIECE_RECORDS) return recordInPieces(records, { sink, write });
      for (const each of records) write(each);
      return null;
    },
    reserve(actions) {
      const firstPiece = actions.slice(0, PIECE_RECORDS);
      const chars = firstPiece.reduce((sum, action) => sum + charsOf(action), 0);
      reservedChars += chars;
      return () => {
        reservedChars -= chars;
      };
    },
    requireWritable() {
      if (!isStrict || (!sink.hasFailed && sink.hasRoom(reservedChars))) return;
      const text = "this node rejects requests because it cannot write its audit log";
      throw new ServiceError("NOT_READY", `${text}: check ${path} on that node`);
    },
  };
}

/** The lines of one large transaction can exceed the buffer, which other requests need too. */
async function recordInPieces(
  records: readonly AuditRecord[],
  { sink, write }: { readonly sink: LogSink; readonly write: (record: AuditRecord) => void },
): Promise<void> {
  let waitedMs = 0;
  for (const [at, each] of records.entries()) {
    if (at % PIECE_RECORDS === 0) await nextIteration();
    while (sink.isHalfFull && waitedMs < BACKLOG_WAIT_MS) {
      await sleep(BACKLOG_CHECK_MS);
      waitedMs += BACKLOG_CHECK_MS;
    }
    write(each);
  }
}

function openFile(path: string): number {
  if (path === "-") return STDOUT;
  try {
    return openSync(path, "a", FILE_MODE);
  } catch (cause) {
    const why = (cause as Error).message;
    throw new OperatorError(
      `the audit log cannot be written (${why}): choose another --audit-log`,
      {
        cause,
      },
    );
  }
}

interface OpenLogFile {
  readonly fd: number;
  readonly sink: LogSink;
  readonly log: Log;
}

/** Reopens the file after log rotation has moved it away. */
function reopenAfterRotation(path: string, { fd, sink, log }: OpenLogFile, jobs: Jobs): void {
  let { ino } = fstatSync(fd);
  const logError = throttled((why: string) => log.error(why));
  jobs.every("the audit log rotation", ROTATION_CHECK_MS, async () => {
    const found = await stat(path).catch(() => null);
    if (found?.ino === ino) return;
    try {
      const next = openFile(path);
      ({ ino } = fstatSync(next));
      sink.moveTo(next);
    } catch (error) {
      if (!(error instanceof OperatorError)) throw error;
      logError(`${error.message}; logging continues to the old file`);
    }
  });
}

/** Estimates the length of an action's line. JSON escapes can make it six times as long. */
function charsOf({ range }: AuditAction): number {
  return LINE_CHARS + (range === undefined ? 0 : boundsOf(range).join("").length);
}

function lineOf(node: string, record: AuditRecord) {
  const { user, client, action, range, lease, about, result, hasChanged, isReplay, revision } =
    record;
  const isUnknown = UNAUTHENTICATED_RESULTS.includes(result);
  const bytesMax = isUnknown ? UNAUTHENTICATED_BOUND_BYTES_MAX : BOUND_BYTES_MAX;
  return {
    time: new Date().toISOString(),
    node,
    user: user && byteStringToText(user),
    client,
    action,
    ...(range !== undefined && describeRange(range, bytesMax)),
    ...(lease !== undefined && { lease: String(lease) }),
    ...(about !== undefined && { about: byteStringToText(about) }),
    result,
    ...(hasChanged !== undefined && { changed: hasChanged }),
    ...(isReplay === true && { replayed: true }),
    revision,
  };
}

/** In the result, `end` is exclusive, and null for an unbounded range. */
function describeRange(range: KeyRange, bytesMax: number) {
  const { end } = range;
  const { texts, encoding } = serializeKeys(boundsOf(range, bytesMax));
  const [from, to] = texts;
  return { key: from, ...(end !== undefined && { end: end === null ? null : to }), ...encoding };
}

function boundsOf({ key, end }: KeyRange, bytesMax = BOUND_BYTES_MAX): string[] {
  return [key, end ?? ""].map((bound) => bound.slice(0, bytesMax));
}
