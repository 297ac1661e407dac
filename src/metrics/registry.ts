/**
 * What Prometheus is told: each metric is read when it asks, so that requests pay for no labels.
 * `prom-client` writes the text.
 */
import { type Metric, Registry } from "prom-client";
import type { Histogram } from "../lib/histogram.ts";
import { nodeClock } from "../lib/node-clock.ts";
import { sharedFor } from "../lib/shared.ts";

export type Labels = Readonly<Record<string, string>>;

export interface Sample {
  readonly labels: Labels;
  readonly value: number;
}

/** One value without labels, or several. Null: it is not known now. */
type Reading = number | null | readonly Sample[];
type Read<T> = () => T | Promise<T>;

export interface Durations {
  readonly labels: Labels;
  readonly histogram: Histogram;
}

interface Line extends Sample {
  readonly metricName?: string;
}

/** As many doubling bounds as etcd has for its disk. */
const BOUNDS = 14;
/** All who ask within this time share the bytes: to make them takes 5 ms, and strangers may ask. */
const SHARED_MS = 500;

export class Metrics {
  readonly #registry = new Registry();
  /** In UTF-8. */
  readonly text = sharedFor(SHARED_MS, nodeClock, async (): Promise<Uint8Array> => {
    return Buffer.from(await this.#registry.metrics());
  });

  gauge(name: string, help: string, read: Read<Reading>): void {
    this.#add({ name, help, type: "gauge" }, async () => samplesOf(await read()));
  }

  counter(name: string, help: string, read: Read<Reading>): void {
    this.#add({ name, help, type: "counter" }, async () => samplesOf(await read()));
  }

  /** In seconds, as its name must say. */
  histogram(name: string, help: string, read: () => Histogram | readonly Durations[]): void {
    this.#add({ name, help, type: "histogram" }, () => {
      const found = read();
      const all = "observe" in found ? [{ labels: {}, histogram: found }] : found;
      return all.flatMap((each) => linesOf(name, each));
    });
  }

  /** The registry only calls `get`. Its own histograms are slower, and cannot be filled later. */
  #add(
    about: { readonly name: string; readonly help: string; readonly type: string },
    read: () => readonly Line[] | Promise<readonly Line[]>,
  ): void {
    const metric = { ...about, get: async () => ({ ...about, values: await read() }) };
    this.#registry.registerMetric(metric as unknown as Metric);
  }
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
      .cumulative(BOUNDS)
      .map(({ boundMs, count }) => bucket(String(boundMs / 1_000), count)),
    bucket("+Inf", histogram.count),
    { metricName: `${name}_sum`, labels, value: histogram.sumMs / 1_000 },
    { metricName: `${name}_count`, labels, value: histogram.count },
  ];
}
