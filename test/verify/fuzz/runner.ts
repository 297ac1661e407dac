/**
 * Runs fuzz targets on mutated inputs, checks the invariants common to all targets, and minimizes
 * failing inputs.
 */
import { assert } from "../../../src/lib/assert.ts";
import { cpuTimeMs } from "../../../src/server/process/event-loop-monitor.ts";
import { collect } from "../../support/memory-in-use.ts";
import { Prng } from "../../support/prng.ts";
import { Mutator } from "./mutator.ts";
import type { Target } from "./target.ts";

const BATCH = 200;
const REDUCTION_TRIES = 20_000;
const SHOWN_BYTES = 1_000;
const MIB = 1024 * 1024;

export interface Tally {
  readonly name: string;
  readonly inputs: number;
  readonly accepted: number;
  /** The CPU time of the slowest input, for reports only. */
  readonly slowestMs: number;
}

export interface FuzzOptions {
  readonly seed: string;
  /** Each turn gives every target one batch of inputs. */
  readonly turns?: number;
  /** A time limit for the command line. Tests use `turns` instead. */
  readonly seconds?: number;
}

/** A failure, with its minimized input. */
export class Finding extends Error {
  override readonly name = "Finding";

  constructor(target: string, seed: string, input: Uint8Array, cause: unknown) {
    const hex = Buffer.from(input.subarray(0, SHOWN_BYTES)).toString("hex");
    super(`${target}, seed ${seed}: ${textOf(cause)}; ${input.length} bytes: ${hex}`, { cause });
  }
}

/** Fuzzes one target with one seed. */
export class Fuzz {
  readonly target: Target;
  readonly seed: string;
  private readonly mutator: Mutator;
  private inputs = 0;
  private accepted = 0;
  private slowestMs = 0;

  constructor(target: Target, seed: string) {
    this.target = target;
    this.seed = seed;
    this.mutator = new Mutator(new Prng(`${seed}/${target.name}`));
  }

  get tally(): Tally {
    const { inputs, accepted, slowestMs } = this;
    return { name: this.target.name, inputs, accepted, slowestMs };
  }

  /** Runs a batch of inputs, and throws a Finding for the first one that fails. */
  batch(): void {
    for (let left = BATCH; left > 0; left--) {
      const input = this.target.next(this.mutator);
      const failure = this.failureOf(input);
      if (failure !== null) {
        const reduced = reduce(input, (smaller) => this.failureOf(smaller) === failure);
        throw new Finding(this.target.name, this.seed, reduced, failure);
      }
    }
    assertPrototypesAreClean();
  }

  /** Runs one input. Returns the error text, or null if the input passes. */
  private failureOf(input: Uint8Array): string | null {
    this.inputs += 1;
    try {
      const startedAt = cpuTimeMs();
      if (this.target.run(input)) this.accepted += 1;
      this.slowestMs = Math.max(this.slowestMs, cpuTimeMs() - startedAt);
      return null;
    } catch (error) {
      return textOf(error);
    }
  }
}

/**
 * Runs one batch per target in each turn until a limit is reached, and calls `onTurn` after each
 * turn. Throws a Finding on a failure, or an AssertionError on a memory leak.
 */
export function fuzzAll(
  targets: readonly Target[],
  { seed, turns = Infinity, seconds = Infinity }: FuzzOptions,
  onTurn: (tallies: readonly Tally[]) => void = () => {},
): readonly Tally[] {
  const endsAt = performance.now() + seconds * 1_000;
  const runs = targets.map((target) => new Fuzz(target, seed));
  const heap = new LeakDetector();
  const tallies = () => runs.map(({ tally }) => tally);
  for (let turn = 0; turn < turns && performance.now() < endsAt; turn++) {
    for (const run of runs) run.batch();
    heap.tick();
    onTurn(tallies());
  }
  heap.end();
  return tallies();
}

/** Removes parts of an input while it still fails, with a bounded number of attempts. */
export function reduce(input: Uint8Array, fails: (smaller: Uint8Array) => boolean): Uint8Array {
  let left = REDUCTION_TRIES;
  let smallest = input;
  for (let size = input.length >> 1; size >= 1; size >>= 1) {
    for (let at = 0; at < smallest.length && left > 0; left--) {
      const smaller = Uint8Array.from([
        ...smallest.subarray(0, at),
        ...smallest.subarray(at + size),
      ]);
      if (fails(smaller)) smallest = smaller;
      else at += size;
    }
  }
  return smallest;
}

/** Checks that no input has caused prototype pollution. */
export function assertPrototypesAreClean(): void {
  for (const prototype of [Object.prototype, Array.prototype, Uint8Array.prototype]) {
    assert(Object.keys(prototype).length === 0, "a prototype was changed");
  }
  assert(!("x" in {}) && !("a" in {}), "Object.prototype was polluted");
}

/** Detects leaks by comparing memory use after garbage collection with a warmed-up baseline. */
export class LeakDetector {
  private static readonly growthMaxBytes = 24 * MIB;
  private static readonly warmUpTurns = 5;
  private turns = 0;
  private baseline = 0;

  tick(): void {
    this.turns += 1;
    if (this.turns === LeakDetector.warmUpTurns) this.baseline = heapInUse();
  }

  /** Throws AssertionError if memory use has grown too far above the baseline. */
  end(): void {
    if (this.turns <= LeakDetector.warmUpTurns) return;
    const growth = heapInUse() - this.baseline;
    const mib = () => `${(growth / MIB).toFixed(1)} MiB more are in use than before`;
    assert(growth < LeakDetector.growthMaxBytes, mib);
  }
}

function heapInUse(): number {
  collect();
  // Unreachable array buffers are freed only by the second collection.
  collect();
  const { heapUsed, external } = process.memoryUsage();
  return heapUsed + external;
}

function textOf(error: unknown): string {
  return error instanceof Error ? `${error.name}: ${error.message}` : String(error);
}
