/** One round of power cut cycles on one cluster, followed by an audit of its disks. */
import { cpSync, existsSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Prng } from "../../support/prng.ts";
import { waitForConvergence } from "./convergence.ts";
import { divergences, falseOutcomes, recover, type Recovered, readStoredHistory } from "./audit.ts";
import type { ChaosNode } from "./chaos-node.ts";
import { saveArtifacts } from "./checkers.ts";
import { orderViolations } from "./serializability-checks.ts";
import { PowerCluster } from "./power-cluster.ts";
import { PowerWriters } from "./power-writers.ts";

/** The cluster's size, and which nodes lose power. */
export interface PowerMode {
  readonly name: string;
  readonly nodes: number;
  readonly cut: "one" | "all";
}

export interface RoundOptions {
  readonly mode: PowerMode;
  /** Determines the victims, the timing and the values. */
  readonly seed: string;
  readonly cycles: number;
  /** Called after each cycle, with its duration. */
  readonly onCycle: (ms: number) => void;
  /** Ends the round after the current cycle. */
  readonly signal: AbortSignal;
  /** Aborted by Ctrl-C, which also reaches the child processes, so later problems are ignored. */
  readonly interrupted: AbortSignal;
}

export interface RoundResult {
  /** The number of power cuts, including those during a startup. */
  readonly cuts: number;
  readonly acknowledged: number;
  readonly unknown: number;
  readonly notApplied: number;
  readonly torn: number;
  readonly snapshots: number;
  /** The violations found. */
  readonly problems: readonly string[];
  /** The folder with the data directories of a failed round; null if it passed. */
  readonly kept: string | null;
}

/** The longest time from a cycle's first acknowledged write to the power cut. */
const WRITE_MS = 100;
/** The chance of a second power cut during the restart. */
const SECOND_CUT_PERCENT = 15;
/** The approximate duration of a restart. */
const START_MS = 400;

/** Rejects only if the cluster cannot be created or its volumes cannot be removed. */
export async function runRound(options: RoundOptions): Promise<RoundResult> {
  const chaosCluster = await PowerCluster.open(options.mode.nodes);
  const writers = new PowerWriters(chaosCluster.urls, options.seed);
  try {
    return await new PowerRound(chaosCluster, writers, options).run();
  } finally {
    await writers.close();
    await chaosCluster.close();
  }
}

class PowerRound {
  readonly #chaosCluster: PowerCluster;
  readonly #writers: PowerWriters;
  readonly #options: RoundOptions;
  readonly #random: Prng;
  readonly #problems: string[] = [];
  #cuts = 0;

  constructor(chaosCluster: PowerCluster, writers: PowerWriters, options: RoundOptions) {
    this.#chaosCluster = chaosCluster;
    this.#writers = writers;
    this.#options = options;
    this.#random = new Prng(options.seed);
  }

  async run(): Promise<RoundResult> {
    const { cycles, onCycle, signal } = this.#options;
    for (let cycle = 1; cycle <= cycles && !signal.aborted && this.#isFine; cycle++) {
      const startedAt = performance.now();
      await this.#guard(`cycle ${cycle}`, () => this.#cycle(cycle));
      onCycle(performance.now() - startedAt);
    }
    await this.#writers.stop();
    if (this.#isFine) await this.#guard("in the end", () => this.#audit());
    const kept = this.#isFine ? null : await this.#saveArtifacts();
    const { operations } = this.#writers.recorder;
    const writes = operations.filter(({ op }) => op === "put");
    const count = (outcome: string) => writes.filter((each) => each.outcome === outcome).length;
    return {
      cuts: this.#cuts,
      acknowledged: count("ok"),
      unknown: count("unknown"),
      notApplied: count("failed"),
      ...this.#chaosCluster.counts(),
      problems: this.#problems,
      kept,
    };
  }

  get #isFine(): boolean {
    return this.#problems.length === 0;
  }

  /** Runs a step, and records both the problems that it returns and any exception. */
  async #guard(what: string, step: () => Promise<readonly string[]>): Promise<void> {
    const found = await step().catch((error: unknown) => [String(error)]);
    if (this.#options.interrupted.aborted) return;
    const all = [...this.#chaosCluster.unexpectedMessages(), ...this.#writers.problems, ...found];
    this.#problems.push(...all.map((problem) => `${what}: ${problem}`));
  }

  /** Runs one cycle. Returns the violations that the reads after the restart show. */
  async #cycle(cycle: number): Promise<readonly string[]> {
    const { cut, nodes: size } = this.#options.mode;
    const { nodes } = this.#chaosCluster;
    const victims = cut === "all" ? nodes : [this.#random.pick(nodes)];
    await this.#writers.start(cycle);
    await sleep(this.#random.below(WRITE_MS));
    await this.#cut(victims);
    // If some nodes still have power, the clients keep writing to them.
    if (victims.length === size) await this.#writers.stop();
    await this.#chaosCluster.restorePower(victims);
    if (this.#random.chance(SECOND_CUT_PERCENT)) {
      await sleep(this.#random.below(START_MS));
      await this.#cut(victims);
      await this.#chaosCluster.restorePower(victims);
    }
    await this.#chaosCluster.ready();
    await this.#writers.stop();
    const { url } = this.#random.pick(victims);
    return [...(await this.#writers.contradictions(url)), ...this.#chaosCluster.damaged()];
  }

  async #cut(victims: readonly ChaosNode[]): Promise<void> {
    this.#cuts += 1;
    await this.#chaosCluster.cutPower(victims);
  }

  /**
   * Stops all nodes, and verifies every write of the round on each disk. Returns the violations.
   */
  async #audit(): Promise<readonly string[]> {
    const { nodes } = this.#chaosCluster;
    const { recorder, keys } = this.#writers;
    const { log } = await waitForConvergence(nodes);
    for (const node of nodes) await node.waitForCleanup();
    await Promise.all(nodes.map((node) => node.stop()));
    const problems: string[] = [];
    const states: Recovered[] = [];
    for (const { name, dataDir } of nodes) {
      const state = await recover(dataDir, log.applied);
      states.push(state);
      const { store, notes } = state;
      const storedHistory = readStoredHistory(store, keys);
      // Compacted history could not be checked.
      if (storedHistory.since > 1)
        problems.push(`${name} has compacted up to ${storedHistory.since}`);
      const { operations } = recorder;
      const wrong = [
        ...notes,
        ...falseOutcomes(operations, storedHistory),
        ...orderViolations(operations, storedHistory),
      ];
      problems.push(...wrong.map((problem) => `${name}: ${problem}`));
    }
    return [...problems, ...divergences(states)];
  }

  /** Copies the logs and data directories before the volumes are removed. Returns the folder. */
  async #saveArtifacts(): Promise<string> {
    const { nodes } = this.#chaosCluster;
    await Promise.all(nodes.map((node) => node.kill()));
    const seed = this.#options.seed.replace(/\W+/g, "-");
    const folder = saveArtifacts(this.#writers.recorder.operations, nodes, { seed, timeline: [] });
    for (const { name, dataDir } of nodes) {
      if (!existsSync(dataDir)) continue;
      // The sockets that lock a directory cannot be copied.
      const filter = (path: string) => !path.endsWith(".sock");
      try {
        cpSync(dataDir, join(folder, name), { recursive: true, filter });
      } catch (error) {
        // A volume without power is unreadable, and that error must not hide the earlier problems.
        this.#problems.push(`${name} cannot be copied: ${String(error)}`);
      }
    }
    return folder;
  }
}
