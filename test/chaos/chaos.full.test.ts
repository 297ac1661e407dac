/** A minute of chaos, with every fault that this machine allows. */
import { expect, test } from "vitest";
import { tableOf } from "./report.ts";
import { runChaos } from "./run.ts";

const SECONDS = 60;
/** A busy machine takes several times as long until every fault has happened. */
const TIMEOUT_MS = 10 * 60_000;

test(
  "three nodes under all faults at once tell no client anything that is not so",
  async () => {
    const report = await runChaos({
      seconds: SECONDS,
      nodes: 3,
      seed: process.env["SEED"] ?? "a minute",
      only: null,
      tell: () => {},
    });
    expect(report.problems, tableOf(report)).toEqual([]);
  },
  TIMEOUT_MS,
);
