/** A lock is handed over in bounded simulated time when its holder and some waiters die. */
import { expect, test } from "vitest";
import { sized } from "../../support/sized.ts";
import { LockHandover } from "./lock-handover.ts";

const seeds = Array.from({ length: sized(6, 100) }, (_, at) => `handover-${at}`);

test.each(seeds)(
  "after a node fails, the surviving waiters get the lock in order (seed %s)",
  async (seed) => {
    await expect(new LockHandover(seed).run()).resolves.toBeUndefined();
  },
);
