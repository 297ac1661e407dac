/** A one-minute chaos run with every fault that this machine supports. */
import { expect, test } from "vitest";
import { tableOf } from "./report.ts";
import { runChaos } from "./run.ts";

const SECONDS = 60;
/** A busy machine takes several times as long to inject every fault. */
const TIMEOUT_MS = 10 * 60_000;

test(
  "three nodes pass all consistency checks under overlapping faults",
  async () => {
    const report = await runChaos({
      seconds: SECONDS,
      nodes: 3,
      seed: process.env["SEED"] ?? "a minute",
      only: null,
      log: () => {},
    });
    expect(report.problems, tableOf(report)).toEqual([]);
  },
  TIMEOUT_MS,
);
