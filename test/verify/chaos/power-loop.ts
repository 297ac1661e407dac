/** Runs repeated power cuts of a single node, of one node in three, and of all three. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type PowerMode, type RoundResult, runRound } from "./power-round.ts";
import { volumesMissing } from "./volume.ts";

export interface PowerOptions {
  /** The total over all modes. */
  readonly cycles: number;
  readonly seed: string;
  /** The names of the modes to run; null means all. */
  readonly only: readonly string[] | null;
  /** Called after each cycle. */
  readonly onCycle: (tally: PowerTally) => void;
  /** Ends the run after the current cycles, whose problems are then ignored. */
  readonly interrupted: AbortSignal;
}

/** The progress so far. */
export interface PowerTally {
  readonly cycles: number;
  readonly seconds: number;
}

interface ModeTally extends Omit<RoundResult, "problems" | "kept"> {
  readonly cycles: number;
  /** The mean duration of a cycle, with several clusters running concurrently. */
  readonly cycleMs: number;
}

export interface PowerReport extends PowerTally {
  readonly seed: string;
  /** The number of acknowledged writes, each verified on every disk. */
  readonly acknowledged: number;
  readonly modes: Readonly<Record<string, ModeTally>>;
  /** The violations found. The run passed if there are none. */
  readonly problems: readonly string[];
  /** The folders with the data of failed rounds. */
  readonly kept: readonly string[];
}

interface Round {
  readonly mode: PowerMode;
  readonly cycles: number;
  readonly seed: string;
}

/** A cycle of three nodes takes several times as long as one of a single node. */
const MODES: readonly (PowerMode & { readonly share: number })[] = [
  { name: "one node", nodes: 1, cut: "one", share: 3 },
  { name: "one of three", nodes: 3, cut: "one", share: 1 },
  { name: "all of three", nodes: 3, cut: "all", share: 1 },
];
/** Each round uses a new cluster, so that the state stays small and restarts stay fast. */
const ROUND_CYCLES = 25;
/** A cycle mostly waits for elections and the disk, so several rounds run at once. */
const CONCURRENT_ROUNDS = 3;
const PROBLEM_LENGTH = 400;

/** Returns why this machine cannot simulate power cuts, or null if it can. */
export async function powerMissing(): Promise<string | null> {
  if (process.getuid?.() !== 0) return "power cuts need root, to mount file systems of their own";
  const scratch = mkdtempSync(join(tmpdir(), "quorate-power-"));
  try {
    const missing = await volumesMissing(scratch);
    return missing === null ? null : `power cuts need loop devices and ext4: ${missing}`;
  } finally {
    rmSync(scratch, { recursive: true });
  }
}

/** Runs the cycles, and stops at the first problem. */
export async function runPowerCuts(options: PowerOptions): Promise<PowerReport> {
  const compiled = mkdtempSync(join(tmpdir(), "quorate-power-"));
  const before = process.env[COMPILE_CACHE];
  process.env[COMPILE_CACHE] = compiled;
  try {
    return await new PowerLoop(options).run();
  } finally {
    if (before === undefined) delete process.env[COMPILE_CACHE];
    else process.env[COMPILE_CACHE] = before;
    rmSync(compiled, { recursive: true });
  }
}

/** Without the cache, half of each start is spent stripping types from the same sources. */
const COMPILE_CACHE = "NODE_COMPILE_CACHE";

class PowerLoop {
  readonly #options: PowerOptions;
  readonly #rounds: Round[];
  readonly #times = new Map<string, number[]>();
  readonly #results: { readonly name: string; readonly result: RoundResult }[] = [];
  readonly #problems: string[] = [];
  readonly #failed = new AbortController();
  readonly #signal: AbortSignal;
  readonly #startedAt = performance.now();

  constructor(options: PowerOptions) {
    this.#options = options;
    this.#rounds = plan(options);
    this.#signal = AbortSignal.any([options.interrupted, this.#failed.signal]);
  }

  async run(): Promise<PowerReport> {
    await Promise.all(Array.from({ length: CONCURRENT_ROUNDS }, () => this.#work()));
    const names = [...this.#times.keys()].sort();
    const modes = Object.fromEntries(names.map((name) => [name, this.#modeTally(name)]));
    return {
      seed: this.#options.seed,
      ...this.#tally(),
      acknowledged: Object.values(modes).reduce((sum, { acknowledged }) => sum + acknowledged, 0),
      modes,
      problems: this.#problems,
      kept: this.#results.flatMap(({ result: { kept } }) => (kept === null ? [] : [kept])),
    };
  }

  /** Runs one round after another, until none is left or one has failed. */
  async #work(): Promise<void> {
    for (;;) {
      const round = this.#signal.aborted ? undefined : this.#rounds.shift();
      if (round === undefined) return;
      await this.#round(round);
    }
  }

  async #round({ mode, cycles, seed }: Round): Promise<void> {
    const { name } = mode;
    const times = this.#times.get(name) ?? [];
    this.#times.set(name, times);
    const onCycle = (ms: number) => {
      times.push(ms);
      this.#options.onCycle(this.#tally());
    };
    const what = `${name}, seed ${seed}`;
    const { interrupted } = this.#options;
    const signal = this.#signal;
    try {
      const result = await runRound({ mode, cycles, seed, onCycle, signal, interrupted });
      this.#results.push({ name, result });
      this.#fail(what, result.problems);
    } catch (error) {
      this.#fail(what, [error]);
    }
  }

  /** Ends the run, if there are any problems. */
  #fail(what: string, problems: readonly unknown[]): void {
    if (problems.length === 0 || this.#options.interrupted.aborted) return;
    this.#failed.abort();
    this.#problems.push(...problems.map((problem) => truncate(`${what}, ${String(problem)}`)));
  }

  #tally(): PowerTally {
    const cycles = [...this.#times.values()].reduce((sum, { length }) => sum + length, 0);
    return { cycles, seconds: Math.round(performance.now() - this.#startedAt) / 1_000 };
  }

  #modeTally(name: string): ModeTally {
    const times = this.#times.get(name) ?? [];
    const results = this.#results.filter((each) => each.name === name);
    const sum = (field: keyof Omit<RoundResult, "problems" | "kept">) =>
      results.reduce((total, { result }) => total + result[field], 0);
    return {
      cycles: times.length,
      cycleMs: Math.round(times.reduce((total, ms) => total + ms, 0) / times.length),
      cuts: sum("cuts"),
      acknowledged: sum("acknowledged"),
      unknown: sum("unknown"),
      notApplied: sum("notApplied"),
      torn: sum("torn"),
      snapshots: sum("snapshots"),
    };
  }
}

/** Divides the cycles into rounds, alternating between the modes. */
function plan({ cycles, seed, only }: PowerOptions): Round[] {
  const modes = MODES.filter(({ name }) => only?.includes(name) ?? true);
  const shares = modes.reduce((sum, { share }) => sum + share, 0);
  const [first, ...others] = modes;
  if (first === undefined) throw new Error(`use ${MODES.map(({ name }) => name).join(", ")}`);
  const small = others.map((mode) => ({ mode, left: Math.floor((cycles * mode.share) / shares) }));
  const rest = cycles - small.reduce((sum, { left }) => sum + left, 0);
  const rounds: Round[] = [];
  let todo = [...small, { mode: first, left: rest }].filter(({ left }) => left > 0);
  while (todo.length > 0) {
    for (const { mode, left } of todo) {
      const count = Math.min(left, ROUND_CYCLES);
      rounds.push({ mode, cycles: count, seed: `${seed}/${rounds.length + 1}` });
    }
    todo = todo
      .map(({ mode, left }) => ({ mode, left: left - ROUND_CYCLES }))
      .filter(({ left }) => left > 0);
  }
  return rounds;
}

/** Shortens a message, as values and the output of failed commands can be long. */
function truncate(text: string): string {
  const line = text.replace(/\s+/g, " ");
  if (line.length <= PROBLEM_LENGTH) return line;
  return `${line.slice(0, PROBLEM_LENGTH / 2)} … ${line.slice(-PROBLEM_LENGTH / 2)}`;
}
