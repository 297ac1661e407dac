/** The memory limits of a node's components. */
import { expect, test } from "vitest";
import { maxClientConnections, memoryAllowances } from "../../../src/server/config/memory.ts";

const MIB = 1024 * 1024;

test.each([512, 640, 1_024, 4_096, 65_536])(
  "the memory limits of all consumers add up to at most %i MiB",
  (mib) => {
    const sum = Object.values(memoryAllowances(mib * MIB)).reduce((a, b) => a + b);
    expect(sum).toBeLessThanOrEqual(mib * MIB);
  },
);

test("requests get an eighth of the memory, between 80 and 512 MiB", () => {
  const requests = [256, 1_024, 65_536].map((mib) => memoryAllowances(mib * MIB).requests / MIB);
  expect(requests).toEqual([80, 128, 512]);
});

test("the connection limit scales with the available memory", () => {
  expect(19_000 * maxClientConnections(256 * MIB)).toBeLessThan(128 * MIB);
  expect((maxClientConnections(512 * MIB) * 10) / 11).toBeGreaterThan(10_000);
  expect(maxClientConnections(32 * MIB)).toBe(1_024);
});
