/** A stall of the machine is not held against a node, and nothing else is excused. */
import { expect, test } from "vitest";
import { Stalls } from "../stalls.ts";

/** Samples from 10,000 ms on, `gapMs` apart, with this steal time of two processors each time. */
function machine(gapMs: number, ...stolenMs: readonly (readonly [number, number])[]): Stalls {
  const stalls = new Stalls();
  const line = (cpu: string, ms: number) => `cpu${cpu} 900 8 700 6000 50 0 40 ${ms / 10} 0 0\n`;
  for (const [at, [first, second]] of stolenMs.entries()) {
    const stat = `${line(" ", first + second)}${line("0", first)}${line("1", second)}intr 7 0\n`;
    stalls.sample(stat, 10_000 + gapMs * at);
  }
  stalls.sample("", 20_000);
  return stalls;
}

function held(ms: number, from: number) {
  const msg = `the event loop was held for ${ms} ms by apply: heartbeats and clients waited`;
  return { msg, during: [from, from + ms].map((time) => new Date(time).toISOString()) };
}

const stalled = machine(50, [500, 500], [500, 600], [500, 600]);

test.each([103, 149])("a stall of 100 ms explains a turn of %i ms around it", (ms) => {
  expect(stalled.explain(held(ms, 9_940))).toBe(true);
});

test.each([
  ["a turn that is long without it, too", held(150, 9_940), stalled],
  ["a turn before it", held(50, 9_920), stalled],
  ["a turn after it", held(50, 10_050), stalled],
  ["another warning", { msg: "the disk is slow" }, stalled],
  ["a turn among short waits", held(50, 10_000), machine(50, [0, 0], [20, 20], [40, 40])],
  ["a turn between late samples", held(50, 10_000), machine(2_000, [0, 0], [100, 100])],
  ["a turn on a machine that tells nothing", held(50, 10_000), machine(50)],
])("no stall explains %s", (_what, line, stalls) => {
  expect(stalls.explain(line)).toBe(false);
});
