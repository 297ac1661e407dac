/** A worker thread of the archive's simulation. It posts one report for each of its seeds. */
import { parentPort, workerData } from "node:worker_threads";
import { BacklogRun } from "./archive-backlog.ts";
import type { ArchiveCluster } from "./archive-cluster.ts";
import { LinksRun } from "./archive-links.ts";
import type { ArchiveState } from "./archive-rare-states.ts";
import { ArchiveRun } from "./archive-run.ts";

export interface SeedReport {
  readonly seed: number;
  readonly rare: readonly (readonly [ArchiveState, number])[];
  readonly failures: readonly { readonly error: Error; readonly lines: readonly string[] }[];
}

async function runSeed(seed: number): Promise<SeedReport> {
  const failures = [];
  const noteFailureOf = (run: ArchiveCluster) => (error: Error) => {
    failures.push({ error, lines: run.lines });
  };
  const bursts = new ArchiveRun(String(seed));
  await bursts.runBursts().catch(noteFailureOf(bursts));
  const backlog = new BacklogRun(String(seed));
  await backlog.run().catch(noteFailureOf(backlog));
  const links = new LinksRun(String(seed));
  await links.run().catch(noteFailureOf(links));
  const faults = new ArchiveRun(String(seed));
  await faults.run().catch(noteFailureOf(faults));
  const rare = [bursts, backlog, links, faults].flatMap(({ sometimes }) => [...sometimes.counts]);
  return { seed, rare, failures };
}

for (const seed of workerData as readonly number[]) parentPort.postMessage(await runSeed(seed));
