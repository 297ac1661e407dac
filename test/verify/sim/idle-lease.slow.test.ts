/** The bounds on a lease that is not renewed, in simulated time. */
import { describe, expect, test } from "vitest";
import { Prng } from "../../support/prng.ts";
import { sized } from "../../support/sized.ts";
import { FAULTS, IdleLease } from "./idle-lease.ts";

describe("an idle lease ends on time", () => {
  test.each(FAULTS)("after: %s", async (fault) => {
    const faults = fault.includes("followers") ? [fault, fault, fault] : [fault];
    await expect(new IdleLease(fault).run(faults)).resolves.toBeUndefined();
  });

  const seeds = Array.from({ length: sized(1, 30) }, (_, at) => `lease-${at}`);
  test.each(seeds)("after random faults (seed %s)", async (seed) => {
    const random = new Prng(seed);
    const faults = Array.from({ length: 4 }, () => random.pick(FAULTS));
    await expect(new IdleLease(seed).run(faults)).resolves.toBeUndefined();
  });
});
