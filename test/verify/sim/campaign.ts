/** Runs many seeds on worker threads for a fixed time, and returns totals or the first failure. */
import { Worker } from "node:worker_threads";
import type { Failure } from "./run.ts";
import { type RareState, RareStateCounter, rareStatesOf } from "./rare-state-counter.ts";

export interface CampaignOptions {
  readonly jobs: number;
  readonly seconds: number;
  /** Each seed is this prefix plus a number that starts at `from`. */
  readonly base: string;
  readonly from: number;
  /** The campaign also ends after this many seeds. */
  readonly seeds: number;
  /** Called about once a second. */
  readonly onProgress: (totals: Totals) => void;
}

export interface Totals {
  readonly seeds: number;
  readonly events: number;
  readonly simulatedMs: number;
  readonly operations: number;
  readonly answered: number;
  readonly leaders: number;
  /** The number of seeds that were checked for determinism. */
  readonly twice: number;
}

/** A worker's share of the seeds: every `step`-th one. */
export interface SeedShare {
  readonly base: string;
  readonly from: number;
  /** The first number that is not run. */
  readonly end: number;
  readonly step: number;
  /** CPU time, not wall time. */
  readonly seconds: number;
}

/** A worker's message: totals since its last report, or a failure. */
export type Report =
  | { readonly kind: "progress"; readonly totals: Totals; readonly rare: readonly RareCount[] }
  | Failure;
export type RareCount = readonly [RareState, number];

export interface CampaignResult {
  readonly totals: Totals;
  readonly sometimes: RareStateCounter;
  readonly failure: Failure | null;
}

export const NO_TOTALS: Totals = {
  seeds: 0,
  events: 0,
  simulatedMs: 0,
  operations: 0,
  answered: 0,
  leaders: 0,
  twice: 0,
};

/** Ends at the first failure. */
export async function runCampaign(options: CampaignOptions): Promise<CampaignResult> {
  const { jobs, seconds, base, from, seeds, onProgress } = options;
  const sometimes = new RareStateCounter(rareStatesOf(base));
  let totals = NO_TOTALS;
  let failure: Failure | null = null;
  const workers = Array.from({ length: jobs }, (_, at) => {
    const workerData: SeedShare = { base, from: from + at, end: from + seeds, step: jobs, seconds };
    return new Worker(new URL("./campaign-thread.ts", import.meta.url), { workerData });
  });
  const stop = () => Promise.all(workers.map((worker) => worker.terminate()));
  const onReport = (report: Report) => {
    if (report.kind === "failure") {
      failure ??= report;
      return void stop();
    }
    totals = sum(totals, report.totals);
    sometimes.add(report.rare);
    onProgress(totals);
  };
  const ends = workers.map((worker) => {
    worker.on("message", onReport);
    return new Promise<void>((resolve, reject) => {
      worker.on("error", reject);
      worker.on("exit", () => resolve());
    });
  });
  try {
    await Promise.all(ends);
  } finally {
    await stop();
  }
  return { totals, sometimes, failure };
}

export function sum(a: Totals, b: Totals): Totals {
  return {
    seeds: a.seeds + b.seeds,
    events: a.events + b.events,
    simulatedMs: a.simulatedMs + b.simulatedMs,
    operations: a.operations + b.operations,
    answered: a.answered + b.answered,
    leaders: a.leaders + b.leaders,
    twice: a.twice + b.twice,
  };
}
