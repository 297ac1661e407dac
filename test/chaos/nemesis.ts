/** Defines nemeses (fault injectors), and schedules them so that their faults overlap. */
import type { Field } from "./field.ts";
import { ProcessorShare } from "./machine.ts";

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
  /** Injects the fault, waits, and then heals it. */
  strike(field: Field): Promise<void>;
}

/** An injected fault, with times relative to the start of the schedule. */
export interface Strike {
  readonly name: string;
  readonly fromMs: number;
  readonly toMs: number;
}

/** Injects faults in sequence, with pauses. Without them there would rarely be a quorum. */
interface Runner {
  readonly track: Track;
  readonly calmMs: readonly [number, number];
}

const RUNNERS: readonly Runner[] = [
  { track: "node", calmMs: [2_500, 5_000] },
  { track: "node", calmMs: [6_000, 12_000] },
  { track: "network", calmMs: [2_500, 5_500] },
  // A replayed heartbeat of the current term counts as contact with the leader. Without pauses
  // longer than an election, a dead leader would appear alive forever.
  { track: "replay", calmMs: [2_500, 5_000] },
];

/** On a slow machine, the schedule may run this many times as long to inject every fault. */
const PATIENCE = 5;
/** The largest factor by which CPU contention lengthens the pauses. */
const SLOWNESS_MAX = 4;

/**
 * Injects faults for at least `seconds`, and until every nemesis has run. Calls `onFault` after
 * each fault, and resolves after the last.
 */
export async function storm(
  field: Field,
  nemeses: readonly Nemesis[],
  { seconds, onStrike }: { seconds: number; onStrike: (strike: Strike) => void },
): Promise<void> {
  const startedAt = performance.now();
  const now = () => performance.now() - startedAt;
  const waiting = new Set(nemeses);
  const endIfDone = () => {
    if (now() >= seconds * 1_000 && waiting.size === 0) field.stop();
  };
  const timers = [
    setTimeout(endIfDone, seconds * 1_000),
    setTimeout(() => field.stop(), PATIENCE * seconds * 1_000),
  ];
  const draw = decksOf(field, nemeses);
  const share = new ProcessorShare();
  const run = async ({ track, calmMs }: Runner): Promise<void> => {
    for (;;) {
      // Nodes start more slowly on a busy machine, and need longer pauses to form a quorum.
      const slowness = Math.min(1 / share.now, SLOWNESS_MAX);
      const [minMs, maxMs] = calmMs;
      await field.hold(Math.round(minMs * slowness), Math.round(maxMs * slowness));
      const nemesis = field.isOver ? null : draw(track);
      if (nemesis === null) return;
      const fromMs = now();
      await nemesis.strike(field);
      onStrike({ name: nemesis.name, fromMs, toMs: now() });
      waiting.delete(nemesis);
      endIfDone();
    }
  };
  const runners = await Promise.allSettled(
    RUNNERS.map((runner) =>
      run(runner).catch((error: unknown) => {
        field.stop();
        throw error;
      }),
    ),
  );
  for (const timer of timers) clearTimeout(timer);
  for (const runner of runners) if (runner.status === "rejected") throw runner.reason;
}

/** Returns the nemeses of a track in random order, using each before any is repeated. */
function decksOf(field: Field, nemeses: readonly Nemesis[]): (track: Track) => Nemesis | null {
  const decks = new Map<Track, Nemesis[]>();
  return (track) => {
    let deck = decks.get(track) ?? [];
    if (deck.length === 0) {
      deck = field.shuffled(nemeses.filter((nemesis) => nemesis.track === track));
    }
    const next = deck.pop() ?? null;
    decks.set(track, deck);
    return next;
  };
}
