/** A stall of the machine is not held against a node, and nothing else is excused. */
import { expect, test } from "vitest";
import { Stalls } from "../stalls.ts";
import { longTurnsIn } from "./long-turns.ts";

/** A machine that was sampled each 50 ms, with this steal time of two processors each time. */
function machine(...stolenMs: readonly (readonly [number, number])[]): Stalls {
  const stalls = new Stalls();
  const line = (cpu: string, ms: number) => `cpu${cpu} 900 8 700 6000 50 0 40 ${ms / 10} 0 0\n`;
  for (const [at, [first, second]] of stolenMs.entries()) {
    const stat = `${line(" ", first + second)}${line("0", first)}${line("1", second)}intr 7 0\n`;
    stalls.sample(stat, 10_000 + 50 * at);
  }
  return stalls;
}

function held(ms: number, at: number) {
  const msg = `the event loop was held for ${ms} ms by apply: heartbeats and clients waited`;
  return { level: "warn", time: new Date(at).toISOString(), msg };
}

const stalled = machine([500, 500], [500, 600], [500, 600]);

test("a long turn is explained by a stall just before its line", () => {
  expect(longTurnsIn([held(103, 10_200), held(149, 10_200)], stalled)).toEqual([]);
});

test.each([
  ["is long without the stall, too", held(150, 10_200), stalled],
  ["came before the stall", held(50, 9_990), stalled],
  ["came long after the stall", held(50, 10_600), stalled],
  ["met only short waits", held(50, 10_200), machine([0, 0], [20, 20], [40, 40], [60, 60])],
  ["was on a machine that tells nothing", held(50, 10_200), machine()],
])("a long turn counts if it %s", (_what, line, stalls) => {
  expect(longTurnsIn([line], stalls)).toEqual([line.msg]);
});
