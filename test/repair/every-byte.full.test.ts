/** More flipped bits than in every-byte.test.ts. `REPAIR_BYTES=Infinity` tries every byte. */
import { expect, test } from "vitest";
import { flippedBitsHeal } from "./healing.ts";

const BYTES = Number(process.env["REPAIR_BYTES"] ?? 2_200);

test(`a flipped bit in any of ${BYTES} bytes heals`, { timeout: 3_600_000 }, () => {
  expect(flippedBitsHeal(BYTES)).toBeGreaterThan(0);
});
