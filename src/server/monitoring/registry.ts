/**
 * The Prometheus registry. Each metric is read at scrape time, so requests pay nothing for labels.
 * `prom-client` formats the text.
 */
import { type Metric, Registry } from "prom-client";
import type { Histogram } from "../../lib/histogram.ts";
import { nodeClock } from "../../lib/clock.nodejs.ts";
import { memoizeFor } from "../../lib/memoize.ts";

export type Labels = Readonly<Record<string, string>>;

export interface Sample {
  readonly labels: Labels;
  readonly value: number;
}

/** One value without labels, or several labeled samples. Null means currently unknown. */
type Reading = number | null | readonly Sample[];
type Read<Source> = (source: Source) => Reading | Promise<Reading>;

export interface Durations {
  readonly labels: Labels;
  readonly histogram: Histogram;
}

interface Line extends Sample {
  readonly metricName?: string;
}

interface Definition<Source> {
  readonly type: "gauge" | "counter" | "histogram";
  readonly help: string;
  readonly collect: (source: Source, name: string) => readonly Line[] | Promise<readonly Line[]>;
}

/** Metrics by name. */
export type MetricTable<Source> = Readonly<Record<string, Definition<Source>>>;

/** The number of histogram buckets, as in etcd's disk metrics. */
const BUCKET_COUNT = 14;
/** Scrapes within this time share one response, as it takes 5 ms and needs no authentication. */
const CACHE_MS = 500;

export class Metrics {
  readonly #registry = new Registry();
  /** The metrics in Prometheus text format, encoded as UTF-8. */
  readonly text = memoizeFor(CACHE_MS, nodeClock, async (): Promise<Uint8Array> => {
    return Buffer.from(await this.#registry.metrics());
  });

  /** Adds the metrics of a table. Each reads its value from `source`. */
  register<Source>(table: MetricTable<Source>, source: Source): void {
    for (const [name, { type, help, collect }] of Object.entries(table)) {
      const get = async () => ({ name, help, type, values: await collect(source, name) });
      // The registry only calls `get`. prom-client's own histograms are slower, and cannot be
      // filled at scrape time.
      this.#registry.registerMetric({ name, help, type, get } as unknown as Metric);
    }
  }
}

export function gauge<Source>(help: string, read: Read<Source>): Definition<Source> {
  return { type: "gauge", help, collect: async (source) => samplesOf(await read(source)) };
}

export function counter<Source>(help: string, read: Read<Source>): Definition<Source> {
  return { ...gauge(help, read), type: "counter" };
}

/** Defines a histogram of durations, exported in seconds. */
export function histogram<Source>(
  help: string,
  read: (source: Source) => Histogram | readonly Durations[],
): Definition<Source> {
  const collect = (source: Source, name: string): readonly Line[] => {
    const found = read(source);
    const all = "observe" in found ? [{ labels: {}, histogram: found }] : found;
    return all.flatMap((each) => linesOf(name, each));
  };
  return { type: "histogram", help, collect };
}

function samplesOf(reading: Reading): readonly Sample[] {
  if (reading === null) return [];
  return typeof reading === "number" ? [{ labels: {}, value: reading }] : reading;
}

function linesOf(name: string, { labels, histogram }: Durations): readonly Line[] {
  const bucket = (le: string, value: number) => {
    return { metricName: `${name}_bucket`, labels: { ...labels, le }, value };
  };
  return [
    ...histogram
      .cumulative(BUCKET_COUNT)
      .map(({ boundMs, count }) => bucket(String(boundMs / 1_000), count)),
    bucket("+Inf", histogram.count),
    { metricName: `${name}_sum`, labels, value: histogram.sumMs / 1_000 },
    { metricName: `${name}_count`, labels, value: histogram.count },
  ];
}
