/**
 * Open-loop load: writes at a fixed rate without waiting for earlier responses, so that latency
 * includes the time spent queued behind a slow write.
 */
import { Pool } from "undici";
import { monotonicMs } from "./clock.ts";
import { percentile } from "./median.ts";

export interface FixedRateOptions {
  readonly url: string;
  readonly key: string;
  readonly perSecond: number;
  readonly seconds: number;
}

/** Times in milliseconds. */
export interface FixedRateResult {
  /** The rate of successful writes. */
  readonly perSecond: number;
  readonly p50: number;
  readonly p99: number;
  readonly longest: number;
  readonly errors: number;
  /** Maps the revision of each write to the `monotonicMs` time of its response. */
  readonly respondedAt: ReadonlyMap<number, number>;
}

/** The maximum number of writes in flight. */
const CONNECTIONS = 128;

/** Writes for `seconds`, and waits for all responses. Each value is its scheduled send time. */
export async function writeAtFixedRate(options: FixedRateOptions): Promise<FixedRateResult> {
  const { url, key, perSecond, seconds } = options;
  const pool = new Pool(url, { connections: CONNECTIONS });
  const respondedAt = new Map<number, number>();
  const times: number[] = [];
  let errors = 0;
  const write = async (dueAt: number): Promise<void> => {
    const { statusCode, headers, body } = await pool.request({
      method: "PUT",
      path: `/v1/kv/${key}`,
      headers: { "content-type": "text/plain" },
      body: dueAt.toFixed(3),
    });
    const now = monotonicMs();
    await body.dump();
    if (statusCode >= 300) errors += 1;
    else respondedAt.set(Number(headers["quorate-revision"]), now);
    times.push(now - dueAt);
  };
  const startedAt = monotonicMs();
  const total = perSecond * seconds;
  const writes: Promise<void>[] = [];
  while (writes.length < total) {
    const due = Math.min(total, ((monotonicMs() - startedAt) * perSecond) / 1_000);
    while (writes.length < due) writes.push(write(startedAt + (writes.length * 1_000) / perSecond));
    await new Promise((resolve) => setTimeout(resolve, 1));
  }
  await Promise.all(writes);
  const elapsed = (monotonicMs() - startedAt) / 1_000;
  await pool.close();
  return {
    perSecond: Math.round(respondedAt.size / elapsed),
    p50: percentile(times, 50),
    p99: percentile(times, 99),
    longest: Math.max(...times),
    errors,
    respondedAt,
  };
}
