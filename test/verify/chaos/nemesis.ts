/** Defines nemeses (fault injectors), and schedules them so that their faults overlap. */
import type { FaultContext } from "./fault-context.ts";
import { CpuShare } from "./cpu-share.ts";

/**
 * Faults on different tracks overlap, and a track runs one fault for each of its runners. Two
 * faults on the `node` track never act on the same node at once.
 */
export type Track = "node" | "network" | "replay";

export interface Nemesis {
  readonly name: string;
  readonly track: Track;
  /** Why this machine cannot inject the fault, or null if it can. */
  readonly missing: string | null;
  /** Whether a run injects it only once, because it keeps the rest of its track waiting. */
  readonly isOnce?: boolean;
  /** Injects the fault, waits, and then heals it. */
  inject(context: FaultContext): Promise<void>;
}

/** An injected fault, with times relative to the start of the schedule. */
export interface FaultRecord {
  readonly name: string;
  readonly fromMs: number;
  readonly toMs: number;
}

/** Injects faults in sequence, with pauses. Without them there would rarely be a quorum. */
interface Runner {
  readonly track: Track;
  readonly pauseMs: readonly [number, number];
}

const RUNNERS: readonly Runner[] = [
  { track: "node", pauseMs: [2_500, 5_000] },
  { track: "node", pauseMs: [6_000, 12_000] },
  { track: "network", pauseMs: [2_500, 5_500] },
  // A replayed heartbeat of the current term counts as contact with the leader. Without pauses
  // longer than an election, a dead leader would appear alive forever.
  { track: "replay", pauseMs: [2_500, 5_000] },
];

/** On a slow machine, the schedule may run this many times as long to inject every fault. */
const OVERTIME_FACTOR = 5;
/** The largest factor by which CPU contention lengthens the pauses. */
const SLOWDOWN_MAX = 4;

/**
 * Injects faults for at least `seconds`, and until every nemesis has run. Calls `onFault` after
 * each fault, and resolves after the last.
 */
export async function runFaultSchedule(
  context: FaultContext,
  nemeses: readonly Nemesis[],
  { seconds, onFault }: { seconds: number; onFault: (fault: FaultRecord) => void },
): Promise<void> {
  const startedAt = performance.now();
  const now = () => performance.now() - startedAt;
  const waiting = new Set(nemeses);
  const endIfDone = () => {
    if (now() >= seconds * 1_000 && waiting.size === 0) context.stop();
  };
  const timers = [
    setTimeout(endIfDone, seconds * 1_000),
    setTimeout(() => context.stop(), OVERTIME_FACTOR * seconds * 1_000),
  ];
  const draw = shuffledCycle(context, nemeses);
  const share = new CpuShare();
  const run = async ({ track, pauseMs }: Runner): Promise<void> => {
    for (;;) {
      // Nodes start more slowly on a busy machine, and need longer pauses to form a quorum.
      const slowdown = Math.min(1 / share.now, SLOWDOWN_MAX);
      const [minMs, maxMs] = pauseMs;
      await context.hold(Math.round(minMs * slowdown), Math.round(maxMs * slowdown));
      const nemesis = context.isOver ? null : draw(track);
      if (nemesis === null) return;
      const fromMs = now();
      await nemesis.inject(context);
      onFault({ name: nemesis.name, fromMs, toMs: now() });
      waiting.delete(nemesis);
      endIfDone();
    }
  };
  const runners = await Promise.allSettled(
    RUNNERS.map((runner) =>
      run(runner).catch((error: unknown) => {
        context.stop();
        throw error;
      }),
    ),
  );
  for (const timer of timers) clearTimeout(timer);
  for (const runner of runners) if (runner.status === "rejected") throw runner.reason;
}

/** Returns the nemeses of a track in random order, using each before any is repeated. */
function shuffledCycle(
  context: FaultContext,
  nemeses: readonly Nemesis[],
): (track: Track) => Nemesis | null {
  const decks = new Map<Track, Nemesis[]>();
  return (track) => {
    let deck = decks.get(track) ?? [];
    if (deck.length === 0) {
      const left = decks.has(track) ? nemeses.filter(({ isOnce }) => !isOnce) : nemeses;
      deck = context.shuffled(left.filter((nemesis) => nemesis.track === track));
    }
    const next = deck.pop() ?? null;
    decks.set(track, deck);
    return next;
  };
}
