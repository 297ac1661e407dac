/** One chaos run: injects faults into a cluster under load, and then runs all checks. */
import { setTimeout as sleep } from "node:timers/promises";
import { Prng } from "../../support/prng.ts";
import { differences, waitForConvergence, type NodeProgress } from "./convergence.ts";
import { ChaosCluster } from "./chaos-cluster.ts";
import {
  divergences,
  type Recovered,
  falseOutcomes,
  recover,
  withoutUnappliedWrites,
  type StoredHistory,
  readStoredHistory,
} from "./audit.ts";
import { FaultContext } from "./fault-context.ts";
import { floodNemeses } from "./floods.ts";
import { runCheckers, saveArtifacts } from "./checkers.ts";
import { changesOf, type OnDisk } from "./expected-changes.ts";
import { Load } from "./load.ts";
import { type Nemesis, type FaultRecord, runFaultSchedule } from "./nemesis.ts";
import { networkNemeses } from "./network-nemeses.ts";
import { forgedRequests } from "./forged-requests.ts";
import { CpuShare } from "./cpu-share.ts";
import { nodeNemeses } from "./node-nemeses.ts";
import type { Tally } from "./recorder.ts";
import { orderViolations } from "./serializability-checks.ts";
import { Replayer } from "./replayer.ts";
import { type Peaks, ResourceMonitor } from "./resource-monitor.ts";
import { Workloads } from "./workloads.ts";

export interface ChaosOptions {
  readonly seconds: number;
  readonly nodes: number;
  readonly seed: string;
  /** The faults to inject; null means all that the machine supports. */
  readonly only: readonly string[] | null;
  /** Faults to inject besides those. */
  readonly extra?: readonly Nemesis[];
  /** The revision of the store at the start, if it is not new. */
  readonly revision?: number;
  /** Receives periodic progress messages. */
  readonly log: (line: string) => void;
}

export interface ChaosReport {
  readonly seed: string;
  readonly nodes: number;
  readonly seconds: number;
  /** The violations found. The run passed if there are none. */
  readonly problems: readonly string[];
  readonly operations: Tally;
  /** Excludes failed operations, which neither observed nor changed the state. */
  readonly operationsPerSecond: number;
  readonly keys: number;
  /** The operation counts of the other workloads: transfers, leases, locks and watches. */
  readonly feats: Readonly<Record<string, number>>;
  /** How often each fault happened. */
  readonly strikes: Readonly<Record<string, number>>;
  /** The faults that this machine cannot inject, with the reasons. */
  readonly leftOut: Readonly<Record<string, string>>;
  readonly replayed: Readonly<Record<string, number>>;
  readonly oldestReplayMs: number;
  readonly starts: number;
  readonly standing: NodeProgress;
  readonly peaks: Peaks;
  /** Each node's memory use, early and late in the run. */
  readonly memory: Readonly<Record<string, string>>;
  /** The percentage of its runnable time that the client process spent on a CPU. */
  readonly processorPercent: number;
  readonly warnings: Readonly<Record<string, number>>;
  /** The verdict of each history checker. */
  readonly verdicts: Readonly<Record<string, string>>;
  /** The folder with the history of a failed run; null if it passed. */
  readonly kept: string | null;
}

const CLIENTS = 30;
/** Operations per second, for all clients together. */
const RATE_MAX = 1_500;
/** All operations stay in memory until the end, and the checkers add data for each. */
const OPERATIONS_MAX = 1_000_000;
/** After the faults have ended, no request may fail for this long. */
const HEALTHY_MS = 2_000;
/** On a busy machine, requests can time out without any fault. */
const HEALTHY_ATTEMPTS = 30;
/** The interval between progress messages. */
const PROGRESS_INTERVAL_MS = 15_000;
/** The number of keys that are compared across all nodes. */
const COMPARED_MAX = 500;

/** Rejects if the harness or the machine fails, or if a node does not come back. */
export async function runChaos(options: ChaosOptions): Promise<ChaosReport> {
  const chaosCluster = await ChaosCluster.open(options.nodes);
  try {
    return await new ChaosRun(chaosCluster, options).run();
  } finally {
    await chaosCluster.close();
  }
}

/** The load starts on construction. `run` leaves the nodes stopped. */
export class ChaosRun {
  readonly #chaosCluster: ChaosCluster;
  readonly #options: ChaosOptions;
  readonly #random: Prng;
  readonly #load: Load;
  readonly #workloads: Workloads;
  readonly #replayers: readonly Replayer[];
  readonly #problems: string[] = [];
  readonly #timeline: FaultRecord[] = [];
  readonly #share = new CpuShare();

  constructor(chaosCluster: ChaosCluster, options: ChaosOptions) {
    this.#chaosCluster = chaosCluster;
    this.#options = options;
    this.#random = new Prng(options.seed);
    this.#replayers = chaosCluster.nodes.map((node) => {
      const { proxy } = node.member;
      if (proxy === null) throw new Error(`${node.name} has no proxy`);
      return new Replayer(proxy, this.#random);
    });
    const rate = Math.min(RATE_MAX, OPERATIONS_MAX / options.seconds);
    this.#load = new Load({
      urls: chaosCluster.urls,
      clients: CLIENTS,
      rate,
      random: this.#random,
    });
    const random = new Prng(`${options.seed}, workloads`);
    this.#workloads = new Workloads({
      urls: chaosCluster.urls,
      random,
      revision: options.revision,
    });
  }

  async run(): Promise<ChaosReport> {
    const { seed, nodes, only, extra = [] } = this.#options;
    const { recorder } = this.#load;
    const resourceUsage = new ResourceMonitor(this.#chaosCluster.nodes);
    const onNodes = nodeNemeses(this.#chaosCluster.volumesMissing);
    const all = [...networkNemeses, forgedRequests, ...floodNemeses, ...onNodes];
    const wanted = all.filter(({ name }) => only?.includes(name) ?? true).concat(extra);
    const startedAt = performance.now();
    await this.#injectFaults(wanted);
    const strikes = count(this.#timeline.map(({ name }) => name));
    const { log } = this.#options;
    log("the storm is over: all nodes must come back, and serve");
    const share = this.#share.now;
    try {
      await this.#awaitRecovery();
    } catch (error) {
      const folder = this.#saveArtifacts();
      const reason = this.#chaosCluster.nodes.flatMap(({ problems }) => problems).join("\n");
      const text = `${(error as Error).message}; the logs are in ${folder}\n${reason}`;
      throw new Error(text, { cause: error });
    }
    const seconds = (performance.now() - startedAt) / 1_000;
    await this.#load.stop();
    await this.#workloads.finish();
    const { ok, refused, unknown } = recorder.tally;
    const operationsPerSecond = (ok + refused + unknown) / seconds;
    const peaks = await resourceUsage.stop();
    this.#problems.push(...resourceUsage.problems);
    for (const { name, missing } of wanted) {
      if (missing === null && strikes[name] === undefined) this.#problems.push(`never: ${name}`);
    }
    const standing = await this.#checkAgreement();
    log("all nodes agree; reading what is on their disks");
    const { storedHistory, onDisk } = await this.#audit(standing);
    const { operationCounts } = this.#workloads;
    const { acknowledged } = recorder;
    this.#problems.push(...this.#workloads.problems({ onDisk, acknowledged }));
    log(`looking for one order of ${recorder.operations.length} operations`);
    const verdicts = runCheckers(
      recorder.operations,
      withoutUnappliedWrites(recorder.operations, storedHistory),
    );
    for (const [checker, verdict] of Object.entries(verdicts)) {
      if (verdict !== "ok") this.#problems.push(`${checker}: ${verdict}`);
    }
    const warnings = this.#chaosCluster.nodes.flatMap((node) => node.warnings);
    return {
      seed,
      nodes,
      seconds: Math.round(seconds),
      problems: this.#problems,
      operations: recorder.tally,
      operationsPerSecond: Math.round(operationsPerSecond),
      keys: this.#load.keys.length,
      feats: Object.fromEntries(operationCounts.map(({ name, count: times }) => [name, times])),
      strikes,
      leftOut: Object.fromEntries(
        wanted.flatMap(({ name, missing }) => (missing === null ? [] : [[name, missing]])),
      ),
      replayed: count(this.#replayers.flatMap(({ replayed }) => replayed)),
      oldestReplayMs: Math.round(Math.max(...this.#replayers.map(({ oldestMs }) => oldestMs))),
      starts: this.#chaosCluster.nodes.reduce((sum, node) => sum + node.starts, 0),
      standing,
      peaks,
      memory: resourceUsage.memory,
      processorPercent: Math.round(100 * share),
      warnings: count(warnings),
      verdicts,
      kept: this.#problems.length === 0 ? null : this.#saveArtifacts(),
    };
  }

  #saveArtifacts(): string {
    const { seed } = this.#options;
    const { operations } = this.#load.recorder;
    const folder = saveArtifacts(operations, this.#chaosCluster.nodes, {
      seed,
      timeline: this.#timeline,
    });
    this.#workloads.saveArtifacts(folder);
    return folder;
  }

  /** Injects faults for the duration of the run. */
  async #injectFaults(nemeses: readonly Nemesis[]): Promise<void> {
    const { seconds, log } = this.#options;
    const context = new FaultContext({
      nodes: this.#chaosCluster.nodes,
      replayers: this.#replayers,
      random: this.#random,
    });
    const possible = nemeses.filter(({ missing }) => missing === null);
    const startedAt = performance.now();
    const timer = setInterval(() => {
      const second = Math.round((performance.now() - startedAt) / 1_000);
      log(`${second} of ${seconds} s: ${this.#progress()}`);
    }, PROGRESS_INTERVAL_MS);
    const onFault = (fault: FaultRecord) => this.#timeline.push(fault);
    try {
      await runFaultSchedule(context, possible, { seconds, onFault });
    } finally {
      clearInterval(timer);
    }
  }

  #progress(): string {
    const { ok } = this.#load.recorder.tally;
    const problems = this.#chaosCluster.nodes.flatMap((node) => node.problems);
    const found = problems.length === 0 ? "nothing wrong" : `${problems.length} problems: `;
    const last = problems.at(-1) ?? "";
    return `${this.#timeline.length} faults, ${ok} operations done, ${found}${last}`;
  }

  /** Waits for all nodes to recover, and then for an interval in which no request fails. */
  async #awaitRecovery(): Promise<void> {
    for (const node of this.#chaosCluster.nodes) node.start();
    await this.#chaosCluster.cluster.ready();
    await sleep(HEALTHY_MS / 2);
    const { tally } = this.#load.recorder;
    for (let left = HEALTHY_ATTEMPTS; ; left--) {
      const before = { ...tally };
      await sleep(HEALTHY_MS);
      const bad = tally.failed - before.failed + tally.unknown - before.unknown;
      const good = tally.ok - before.ok;
      const isServed = bad === 0 && good > 0;
      if (!isServed && left > 1) continue;
      const what = `after the storm ${good} operations were served, and ${bad} were not`;
      if (!isServed) this.#problems.push(what);
      return;
    }
  }

  /** Checks that every key is readable, and that all nodes hold the same values. */
  async #checkAgreement(): Promise<NodeProgress> {
    const { nodes } = this.#chaosCluster;
    this.#problems.push(...(await this.#load.readAll()));
    await this.#load.close();
    const standing = await waitForConvergence(nodes);
    await this.#workloads.finishWatches(standing.revision);
    const compared = this.#load.keys.slice(-COMPARED_MAX);
    this.#problems.push(...(await differences(nodes, compared)));
    for (const node of nodes) await node.waitForCleanup();
    return standing;
  }

  /** Stops all nodes and checks their disks. Returns the history from the first node. */
  async #audit({
    log,
    revision,
  }: NodeProgress): Promise<{ storedHistory: StoredHistory; onDisk: OnDisk }> {
    const { nodes } = this.#chaosCluster;
    await Promise.all(nodes.map((node) => node.stop()));
    const states: Recovered[] = [];
    const found: { storedHistory: StoredHistory; onDisk: OnDisk }[] = [];
    for (const node of nodes) {
      const left = node.leftovers();
      if (left.length > 0) this.#problems.push(`${node.name} left ${left.join(", ")}`);
      const state = await recover(node.dataDir, log.applied);
      states.push(state);
      const { store, notes } = state;
      for (const note of notes) this.#problems.push(`${node.name} after its stop: ${note}`);
      if (store.revision !== revision) {
        this.#problems.push(`${node.name} served revision ${revision}, and has ${store.revision}`);
      }
      const storedHistory = readStoredHistory(store, this.#load.keys);
      found.push({ storedHistory, onDisk: changesOf(store) });
      const { operations } = this.#load.recorder;
      this.#problems.push(
        ...falseOutcomes(operations, storedHistory),
        ...orderViolations(operations, storedHistory),
      );
    }
    this.#problems.push(...divergences(states));
    for (const node of nodes) this.#problems.push(...node.problems);
    const [first] = found;
    if (first === undefined) throw new Error("no nodes");
    return first;
  }
}

function count(names: readonly string[]): Record<string, number> {
  const counts: Record<string, number> = {};
  for (const name of names) counts[name] = (counts[name] ?? 0) + 1;
  return counts;
}
