/** All that runs beside the load of single keys, and what is to be said of it at the end. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { Agent } from "undici";
import type { Prng } from "../support/prng.ts";
import { BankWork } from "./bank-work.ts";
import type { OnDisk } from "./changes.ts";
import { CountWork } from "./count-work.ts";
import { EtcdWork } from "./etcd-work.ts";
import { LeaseWork } from "./lease-work.ts";
import { LockWork } from "./lock-work.ts";
import { type Acknowledged, contradictions, untold } from "./watch-checks.ts";
import { WatchWork } from "./watch-work.ts";
import type { Feat, Workload } from "./workload.ts";

export interface WorkloadsOptions {
  /** Where the nodes serve clients. */
  readonly urls: readonly string[];
  readonly random: Prng;
}

/** Each client has one request under way at most. */
const CONNECTIONS = 32;

/** Begins on an empty store that serves. */
export class Workloads {
  readonly #requests = new Agent({ connections: CONNECTIONS, pipelining: 1 });
  /** Streams wait for as long as nothing happens. */
  readonly #streams = new Agent({ bodyTimeout: 0, pipelining: 0 });
  readonly #all: readonly Workload[];
  readonly #watches: WatchWork;

  constructor({ urls, random }: WorkloadsOptions) {
    this.#watches = new WatchWork({ urls, random, agent: this.#streams });
    const ground = { urls, random, agent: this.#requests };
    this.#all = [
      new BankWork(ground),
      new CountWork(ground),
      new LeaseWork(ground),
      new LockWork(ground),
      new EtcdWork(ground),
    ];
  }

  /** What was done, one line for each. */
  get feats(): readonly Feat[] {
    return [...this.#all.flatMap(({ feats }) => feats), ...this.#watches.feats];
  }

  /** Ends all that writes, while all nodes serve. After that nothing changes any more. */
  async finish(): Promise<void> {
    await Promise.all(this.#all.map((workload) => workload.finish()));
    await this.#requests.destroy();
  }

  /** Ends the watches, when they were told of everything up to `revision`: the last change. */
  async finishWatches(revision: number): Promise<void> {
    await this.#watches.finish(revision);
    await this.#streams.destroy();
  }

  /**
   * Everything that is wrong, in words. Null for what the disks say: they were not read.
   * `acknowledged`: what other writers were told.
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
      ...neverDone(this.feats),
      ...this.#watches.problems(onDisk?.since ?? 0).map((problem) => `watches: ${problem}`),
      ...contradictions(history, changes, since).map((problem) => `watches: ${problem}`),
      ...untold(acknowledged, history).map((problem) => `watches: ${problem}`),
      ...this.#all.flatMap((workload) =>
        workload.problems(history).map((problem) => `${workload.name}: ${problem}`),
      ),
    ];
  }

  /** Writes all changes, as watchers were told them, into a folder. */
  keep(folder: string): void {
    const lines = this.#watches.history.map((change) => `${JSON.stringify(change)}\n`);
    writeFileSync(join(folder, "changes.jsonl"), lines.join(""));
  }
}

/** A run proves nothing about an operation that never succeeded. */
export function neverDone(feats: readonly Feat[]): readonly string[] {
  const missing = feats.filter(({ count, isRequired }) => isRequired && count === 0);
  return missing.map(({ name }) => `no ${name}`);
}
