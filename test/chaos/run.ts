/** One chaos run: injects faults into a cluster under load, and then runs all checks. */
import { setTimeout as sleep } from "node:timers/promises";
import { Prng } from "../support/prng.ts";
import { differences, quiet, type Standing } from "./agreement.ts";
import { Arena } from "./arena.ts";
import { lies, recover, settled, type Truth, truthOf } from "./audit.ts";
import { Field } from "./field.ts";
import { floodNemeses } from "./floods.ts";
import { judge, keep } from "./judge.ts";
import { changesOf, type OnDisk } from "./changes.ts";
import { Load } from "./load.ts";
import { type Nemesis, type Strike, storm } from "./nemesis.ts";
import { networkNemeses } from "./network-nemeses.ts";
import { stranger } from "./stranger.ts";
import { ProcessorShare } from "./machine.ts";
import { nodeNemeses } from "./node-nemeses.ts";
import type { Tally } from "./recorder.ts";
import { disorder } from "./order.ts";
import { Replayer } from "./replayer.ts";
import { type Peaks, Vitals } from "./vitals.ts";
import { Workloads } from "./workloads.ts";

export interface ChaosOptions {
  readonly seconds: number;
  readonly nodes: number;
  readonly seed: string;
  /** The faults to inject; null means all that the machine supports. */
  readonly only: readonly string[] | null;
  /** Receives periodic progress messages. */
  readonly tell: (line: string) => void;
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
  readonly standing: Standing;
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
const CALM_MS = 2_000;
/** On a busy machine, requests can time out without any fault. */
const CALM_TRIES = 30;
/** The interval between progress messages. */
const TELL_MS = 15_000;
/** The number of keys that are compared across all nodes. */
const COMPARED_MAX = 500;

/** Rejects if the harness or the machine fails, or if a node does not come back. */
export async function runChaos(options: ChaosOptions): Promise<ChaosReport> {
  const arena = await Arena.open(options.nodes);
  try {
    return await new ChaosRun(arena, options).run();
  } finally {
    await arena.close();
  }
}

class ChaosRun {
  readonly #arena: Arena;
  readonly #options: ChaosOptions;
  readonly #random: Prng;
  readonly #load: Load;
  readonly #workloads: Workloads;
  readonly #replayers: readonly Replayer[];
  readonly #problems: string[] = [];
  readonly #timeline: Strike[] = [];
  readonly #share = new ProcessorShare();

  constructor(arena: Arena, options: ChaosOptions) {
    this.#arena = arena;
    this.#options = options;
    this.#random = new Prng(options.seed);
    this.#replayers = arena.nodes.map((node) => {
      const { proxy } = node.member;
      if (proxy === null) throw new Error(`${node.name} has no proxy`);
      return new Replayer(proxy, this.#random);
    });
    const rate = Math.min(RATE_MAX, OPERATIONS_MAX / options.seconds);
    this.#load = new Load({ urls: arena.urls, clients: CLIENTS, rate, random: this.#random });
    const random = new Prng(`${options.seed}, workloads`);
    this.#workloads = new Workloads({ urls: arena.urls, random });
  }

  async run(): Promise<ChaosReport> {
    const { seed, nodes, only } = this.#options;
    const { recorder } = this.#load;
    const vitals = new Vitals(this.#arena.nodes);
    const onNodes = nodeNemeses(this.#arena.volumesMissing);
    const all = [...networkNemeses, stranger, ...floodNemeses, ...onNodes];
    const wanted = all.filter(({ name }) => only?.includes(name) ?? true);
    const startedAt = performance.now();
    await this.#rage(wanted);
    const strikes = count(this.#timeline.map(({ name }) => name));
    const { tell } = this.#options;
    tell("the storm is over: all nodes must come back, and serve");
    const share = this.#share.now;
    try {
      await this.#calm();
    } catch (error) {
      const folder = this.#keep();
      const why = this.#arena.nodes.flatMap(({ problems }) => problems).join("\n");
      const text = `${(error as Error).message}; the logs are in ${folder}\n${why}`;
      throw new Error(text, { cause: error });
    }
    const seconds = (performance.now() - startedAt) / 1_000;
    await this.#load.stop();
    await this.#workloads.finish();
    const { ok, refused, unknown } = recorder.tally;
    const operationsPerSecond = (ok + refused + unknown) / seconds;
    const peaks = await vitals.stop();
    this.#problems.push(...vitals.problems);
    for (const { name, missing } of wanted) {
      if (missing === null && strikes[name] === undefined) this.#problems.push(`never: ${name}`);
    }
    const standing = await this.#agree();
    tell("all nodes agree; reading what is on their disks");
    const { truth, onDisk } = await this.#audit(standing);
    const { feats } = this.#workloads;
    const { acknowledged } = recorder;
    this.#problems.push(...this.#workloads.problems({ onDisk, acknowledged }));
    tell(`looking for one order of ${recorder.operations.length} operations`);
    const verdicts = judge(recorder.operations, settled(recorder.operations, truth));
    for (const [checker, verdict] of Object.entries(verdicts)) {
      if (verdict !== "ok") this.#problems.push(`${checker}: ${verdict}`);
    }
    const warnings = this.#arena.nodes.flatMap((node) => node.warnings);
    return {
      seed,
      nodes,
      seconds: Math.round(seconds),
      problems: this.#problems,
      operations: recorder.tally,
      operationsPerSecond: Math.round(operationsPerSecond),
      keys: this.#load.keys.length,
      feats: Object.fromEntries(feats.map(({ name, count: times }) => [name, times])),
      strikes,
      leftOut: Object.fromEntries(
        wanted.flatMap(({ name, missing }) => (missing === null ? [] : [[name, missing]])),
      ),
      replayed: count(this.#replayers.flatMap(({ replayed }) => replayed)),
      oldestReplayMs: Math.round(Math.max(...this.#replayers.map(({ oldestMs }) => oldestMs))),
      starts: this.#arena.nodes.reduce((sum, node) => sum + node.starts, 0),
      standing,
      peaks,
      memory: vitals.memory,
      processorPercent: Math.round(100 * share),
      warnings: count(warnings),
      verdicts,
      kept: this.#problems.length === 0 ? null : this.#keep(),
    };
  }

  #keep(): string {
    const { seed } = this.#options;
    const { operations } = this.#load.recorder;
    const folder = keep(operations, this.#arena.nodes, { seed, timeline: this.#timeline });
    this.#workloads.keep(folder);
    return folder;
  }

  /** Injects faults for the duration of the run. */
  async #rage(nemeses: readonly Nemesis[]): Promise<void> {
    const { seconds, tell } = this.#options;
    const field = new Field({
      nodes: this.#arena.nodes,
      replayers: this.#replayers,
      random: this.#random,
    });
    const possible = nemeses.filter(({ missing }) => missing === null);
    const startedAt = performance.now();
    const timer = setInterval(() => {
      const second = Math.round((performance.now() - startedAt) / 1_000);
      tell(`${second} of ${seconds} s: ${this.#progress()}`);
    }, TELL_MS);
    const onStrike = (strike: Strike) => this.#timeline.push(strike);
    try {
      await storm(field, possible, { seconds, onStrike });
    } finally {
      clearInterval(timer);
    }
  }

  #progress(): string {
    const { ok } = this.#load.recorder.tally;
    const problems = this.#arena.nodes.flatMap((node) => node.problems);
    const found = problems.length === 0 ? "nothing wrong" : `${problems.length} problems: `;
    const last = problems.at(-1) ?? "";
    return `${this.#timeline.length} faults, ${ok} operations done, ${found}${last}`;
  }

  /** Waits for all nodes to recover, and then for an interval in which no request fails. */
  async #calm(): Promise<void> {
    for (const node of this.#arena.nodes) node.start();
    await this.#arena.cluster.ready();
    await sleep(CALM_MS / 2);
    const { tally } = this.#load.recorder;
    for (let left = CALM_TRIES; ; left--) {
      const before = { ...tally };
      await sleep(CALM_MS);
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
  async #agree(): Promise<Standing> {
    const { nodes } = this.#arena;
    this.#problems.push(...(await this.#load.readAll()));
    await this.#load.close();
    const standing = await quiet(nodes);
    await this.#workloads.finishWatches(standing.revision);
    const compared = this.#load.keys.slice(-COMPARED_MAX);
    this.#problems.push(...(await differences(nodes, compared)));
    for (const node of nodes) await node.tidy();
    return standing;
  }

  /** Stops all nodes and checks their disks. Returns the history from the first node. */
  async #audit({ log, revision }: Standing): Promise<{ truth: Truth; onDisk: OnDisk }> {
    const { nodes } = this.#arena;
    await Promise.all(nodes.map((node) => node.stop()));
    const digests = new Set<string>();
    const found: { truth: Truth; onDisk: OnDisk }[] = [];
    for (const node of nodes) {
      const left = node.leftovers();
      if (left.length > 0) this.#problems.push(`${node.name} left ${left.join(", ")}`);
      const { store, notes } = await recover(node.dataDir, log.applied);
      for (const note of notes) this.#problems.push(`${node.name} after its stop: ${note}`);
      digests.add(`revision ${store.revision}, digest ${store.digest}`);
      const truth = truthOf(store, this.#load.keys);
      found.push({ truth, onDisk: changesOf(store) });
      const { operations } = this.#load.recorder;
      this.#problems.push(...lies(operations, truth), ...disorder(operations, truth));
    }
    if (digests.size > 1) this.#problems.push(`states differ: ${[...digests].join("; ")}`);
    const expected = `revision ${revision},`;
    if (![...digests].every((digest) => digest.startsWith(expected))) {
      this.#problems.push(`${expected} as served, is not what is on disk: ${[...digests].join()}`);
    }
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
