/** Runs all workloads beside the single-key load, and collects their results. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { Agent } from "undici";
import type { Prng } from "../../support/prng.ts";
import { ApplicationWorkload } from "./application-workload.ts";
import { BankWorkload } from "./bank-workload.ts";
import type { OnDisk } from "./expected-changes.ts";
import { CounterWorkload } from "./counter-workload.ts";
import { EtcdWorkload } from "./etcd-workload.ts";
import { LeaseWorkload } from "./lease-workload.ts";
import { LockWorkload } from "./lock-workload.ts";
import { type Acknowledged, contradictions, missingEvents } from "./watch-checks.ts";
import { WatchWorkload } from "./watch-workload.ts";
import type { OperationCount, Workload } from "./workload.ts";

export interface WorkloadsOptions {
  /** The nodes' client URLs. */
  readonly urls: readonly string[];
  readonly random: Prng;
  /** The current revision. Default: that of a new store. */
  readonly revision?: number | undefined;
}

/** Each client has at most one request in flight. */
const CONNECTIONS = 32;

/** The workloads start on construction, and need a running cluster without their keys. */
export class Workloads {
  readonly #requests = new Agent({ connections: CONNECTIONS, pipelining: 1 });
  /** Watch streams have no body timeout, because they may be idle. */
  readonly #streams = new Agent({ bodyTimeout: 0, pipelining: 0 });
  readonly #all: readonly Workload[];
  readonly #watches: WatchWorkload;

  constructor({ urls, random, revision = 1 }: WorkloadsOptions) {
    this.#watches = new WatchWorkload({ urls, random, agent: this.#streams }, revision);
    const context = { urls, random, agent: this.#requests };
    this.#all = [
      new BankWorkload(context),
      new CounterWorkload(context),
      new LeaseWorkload(context),
      new LockWorkload(context),
      new EtcdWorkload(context, revision),
      new ApplicationWorkload(context),
    ];
  }

  /** The operation counts of all workloads. */
  get operationCounts(): readonly OperationCount[] {
    return [
      ...this.#all.flatMap(({ operationCounts }) => operationCounts),
      ...this.#watches.operationCounts,
    ];
  }

  /** Stops all writers, after the faults have ended. The store does not change afterwards. */
  async finish(): Promise<void> {
    await Promise.all(this.#all.map((workload) => workload.finish()));
    await this.#requests.destroy();
  }

  /** Stops the watches once they have caught up to `revision`, the final one. */
  async finishWatches(revision: number): Promise<void> {
    await this.#watches.finish(revision);
    await this.#streams.destroy();
  }

  /**
   * Describes every violation. `onDisk` is null if the disks were not read. `acknowledged` holds
   * the writes of the single-key load.
   */
  problems({
    onDisk,
    acknowledged,
  }: {
    readonly onDisk: OnDisk | null;
    readonly acknowledged: readonly Acknowledged[];
  }): readonly string[] {
    const { history } = this.#watches;
    const { since, changes } = onDisk ?? { since: Number.POSITIVE_INFINITY, changes: [] };
    return [
      ...missingOperations(this.operationCounts),
      ...this.#watches.problems(onDisk?.since ?? 0).map((problem) => `watches: ${problem}`),
      ...contradictions(history, changes, since).map((problem) => `watches: ${problem}`),
      ...missingEvents(acknowledged, history).map((problem) => `watches: ${problem}`),
      ...this.#all.flatMap((workload) =>
        workload.problems(history).map((problem) => `${workload.name}: ${problem}`),
      ),
    ];
  }

  /** Writes the watched history into a folder. */
  saveArtifacts(folder: string): void {
    const lines = this.#watches.history.map((change) => `${JSON.stringify(change)}\n`);
    writeFileSync(join(folder, "changes.jsonl"), lines.join(""));
  }
}

/** A run proves nothing about an operation that never succeeded. */
export function missingOperations(operationCounts: readonly OperationCount[]): readonly string[] {
  const missing = operationCounts.filter(({ count, isRequired }) => isRequired && count === 0);
  return missing.map(({ name }) => `no ${name}`);
}
