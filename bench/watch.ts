/** Measures fan-out: one key with many watchers, spread over all nodes. */
import { startServer, cpuSeconds } from "./child.ts";
import type { BenchCluster } from "./cluster.ts";
import { load, putRequest } from "./load.ts";
import { median, percentile } from "./median.ts";
import { type FixedRateResult, writeAtFixedRate } from "./fixed-rate.ts";
import { openStreams, type Sample, type Streams, type StreamStats } from "./streams.ts";

const WATCHERS = 1_000;
const WRITES_PER_SECOND = 1_000;
/** The same as in the write benchmark without watchers. */
const FLAT_OUT_CONNECTIONS = 64;
const KEY = "bench/watched";
const PATH = `/v1/watch?key=${encodeURIComponent(KEY)}`;
/** Time for the last events to arrive. */
const SETTLE_MS = 200;

/** Event rates are summed over all watchers. Times are in milliseconds. */
export interface FanOut {
  readonly writes: number;
  readonly perSecond: number;
  readonly ofNodes: readonly number[];
  readonly mibPerSecond: number;
  /** The time from a write's response to its event. Negative if the event arrived first. */
  readonly fromResponse: readonly number[];
  /** The time from a write's scheduled start to its event. */
  readonly fromStart: readonly number[];
  /** CPU seconds per second of each node, of the watchers and of the writers. */
  readonly cores: { readonly nodes: number[]; readonly watchers: number; readonly writers: number };
}

export interface FanOutRun {
  readonly ceiling: FanOut;
  readonly paced: FanOut;
  readonly flatOut: FanOut;
}

/** Runs each scenario for `seconds`. */
export async function fanOut(cluster: BenchCluster, seconds: number): Promise<FanOutRun> {
  const leader = cluster.urls[0] as string;
  const ceiling = await ceilingOf(seconds);
  const pace = { url: leader, key: KEY, perSecond: WRITES_PER_SECOND };
  // Warm up.
  await during(cluster, false, () => writeAtFixedRate({ ...pace, seconds: 1 }));
  const paced = await during(cluster, true, () => writeAtFixedRate({ ...pace, seconds }));
  return { ceiling, paced, flatOut: await flatOut(cluster, seconds) };
}

/** Writes the watched key as fast as the cluster allows. */
export function flatOut(cluster: BenchCluster, seconds: number): Promise<FanOut> {
  const urls = cluster.urls.slice(0, 1);
  const request = () => putRequest(KEY, "x".repeat(12));
  return during(cluster, false, async () => {
    const options = { urls, connections: FLAT_OUT_CONNECTIONS, seconds, request };
    return { ...(await load(options)), respondedAt: NONE };
  });
}

/** Measures a bare server with the same number of streams. */
async function ceilingOf(seconds: number): Promise<FanOut> {
  const { url, child } = await startServer("fan-out-echo.ts");
  const wait = async () => {
    await new Promise((resolve) => setTimeout(resolve, seconds * 1_000));
    return { perSecond: 0, respondedAt: NONE };
  };
  try {
    const streams = await openStreams({
      urls: [url],
      path: "/",
      count: WATCHERS,
      keepsSamples: false,
    });
    return await measure(streams, [child.pid ?? 0], wait);
  } finally {
    child.kill();
  }
}

const NONE: ReadonlyMap<number, number> = new Map();

type Writes = Pick<FixedRateResult, "perSecond" | "respondedAt">;

async function during(
  { urls, pids }: BenchCluster,
  keepsSamples: boolean,
  write: () => Promise<Writes>,
): Promise<FanOut> {
  const streams = await openStreams({ urls, path: PATH, count: WATCHERS, keepsSamples });
  return await measure(streams, pids, write);
}

async function measure(
  streams: Streams,
  pids: readonly number[],
  write: () => Promise<Writes>,
): Promise<FanOut> {
  try {
    await streams.take();
    const before = pids.map(cpuSeconds);
    const own = process.cpuUsage();
    const writes = await write();
    await new Promise((resolve) => setTimeout(resolve, SETTLE_MS));
    const taken = await streams.take();
    const { user, system } = process.cpuUsage(own);
    if (taken.lost > 0) throw new Error(`${taken.lost} watchers were disconnected`);
    const perSecond = (used: number) => Math.round((100 * used) / taken.seconds) / 100;
    const nodes = pids.map((pid, at) => perSecond(cpuSeconds(pid) - (before[at] ?? 0)));
    const cores = {
      nodes,
      watchers: perSecond(taken.cpu),
      writers: perSecond((user + system) / 1e6),
    };
    return { ...summary(taken, writes), cores };
  } finally {
    streams.close();
  }
}

function summary(taken: StreamStats, { perSecond, respondedAt }: Writes): Omit<FanOut, "cores"> {
  const { seconds, events, bytes, samples } = taken;
  const ofNodes = events.map((count) => Math.round(count / seconds));
  return {
    writes: perSecond,
    perSecond: ofNodes.reduce((sum, each) => sum + each, 0),
    ofNodes,
    mibPerSecond: Math.round(bytes / seconds / 1024 / 1024),
    fromResponse: samples.flatMap((sample) => sinceResponse(sample, respondedAt)),
    fromStart: samples.map(({ seenAt, dueAt }) => seenAt - dueAt),
  };
}

/** The time from response to event, or an empty list if the write is not in `answers`. */
function sinceResponse(
  { revision, seenAt }: Sample,
  answers: ReadonlyMap<number, number>,
): number[] {
  const respondedAt = answers.get(revision);
  return respondedAt === undefined ? [] : [seenAt - respondedAt];
}

/** One row per scenario, with the medians of all runs. */
export function fanOutTable(runs: readonly FanOutRun[]): Record<string, unknown>[] {
  const ceiling = median(runs.map((run) => run.ceiling.perSecond));
  const row = (scenario: string, list: readonly FanOut[]) => {
    const middle = (value: (run: FanOut) => number) => median(list.map(value));
    const nodes = list[0]?.ofNodes.map((_, at) => middle(({ ofNodes }) => ofNodes[at] ?? 0)) ?? [];
    const cores = list[0]?.cores.nodes.map((_, at) => middle((run) => run.cores.nodes[at] ?? 0));
    const percentiles = (value: (run: FanOut) => readonly number[]) =>
      [50, 99].map((percent) => ms(middle((run) => percentile(value(run), percent)))).join(" / ");
    return {
      scenario,
      "writes/s": middle(({ writes }) => writes),
      "events/s": middle(({ perSecond }) => perSecond),
      "of ceiling": `${Math.round((100 * middle(({ perSecond }) => perSecond)) / ceiling)} %`,
      "events/s of each node": nodes.join(", "),
      "MiB/s": middle(({ mibPerSecond }) => mibPerSecond),
      "from answer, p50 / p99 ms": percentiles(({ fromResponse }) => fromResponse),
      "from start, p50 / p99 ms": percentiles(({ fromStart }) => fromStart),
      "cores: nodes; watchers; writers": [
        cores?.join(", "),
        middle((run) => run.cores.watchers),
        middle((run) => run.cores.writers),
      ].join("; "),
    };
  };
  return [
    row(
      "ceiling: bare streams",
      runs.map((run) => run.ceiling),
    ),
    row(
      `watch, ${WRITES_PER_SECOND} writes/s`,
      runs.map((run) => run.paced),
    ),
    row(
      "watch, flat out",
      runs.map((run) => run.flatOut),
    ),
  ];
}

function ms(value: number): string {
  return Number.isNaN(value) ? "-" : value.toFixed(1);
}
