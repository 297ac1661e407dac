/** A worker thread of the archive's simulation. It posts one report for each of its seeds. */
import { parentPort, workerData } from "node:worker_threads";
import { BacklogRun } from "./archive-backlog.ts";
import type { ArchiveCluster } from "./archive-cluster.ts";
import { LinksRun } from "./archive-links.ts";
import { type ArchiveResult, ArchiveRun } from "./archive-run.ts";

export interface SeedReport {
  readonly seed: number;
  readonly counts: Partial<ArchiveResult>;
  readonly failures: readonly { readonly error: Error; readonly lines: readonly string[] }[];
}

async function runSeed(seed: number): Promise<SeedReport> {
  const failures = [];
  const noteFailureOf = (run: ArchiveCluster) => (error: Error) => {
    failures.push({ error, lines: run.lines });
    return {};
  };
  const bursts = new ArchiveRun(String(seed));
  await bursts.runBursts().catch(noteFailureOf(bursts));
  const backlog = new BacklogRun(String(seed));
  await backlog.run().catch(noteFailureOf(backlog));
  const links = new LinksRun(String(seed));
  await links.run().catch(noteFailureOf(links));
  const faults = new ArchiveRun(String(seed));
  const counts = await faults.run().catch(noteFailureOf(faults));
  return { seed, counts, failures };
}

for (const seed of workerData as readonly number[]) parentPort.postMessage(await runSeed(seed));
