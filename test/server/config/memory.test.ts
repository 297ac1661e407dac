/** The memory limits of a node's components. */
import { expect, test } from "vitest";
import {
  defaultQuotaBytes,
  maxClientConnections,
  memoryAllowances,
} from "../../../src/server/config/memory.ts";

const MIB = 1024 * 1024;
/** Every MiB up to 4 GiB, and then steps of one percent up to 1.5 TiB. */
const SIZES = [
  ...Array.from({ length: 4_096 - 128 }, (_, at) => (128 + at) * MIB),
  ...Array.from({ length: 600 }, (_, at) => Math.floor(4_096 * MIB * 1.01 ** at)),
];

test.for([
  ["without TLS", false, 24 * 1024],
  ["with TLS", true, 74 * 1024],
] as const)("all consumers fit in the memory at every size, %s", ([, hasTls, measuredBytes]) => {
  const sumAt = (bytes: number) => {
    const connections = measuredBytes * maxClientConnections(hasTls, bytes);
    const parts = { ...memoryAllowances(bytes), connections, moreConnections: 0 };
    return Object.values(parts).reduce((a, b) => a + b);
  };
  expect(SIZES.find((bytes) => sumAt(bytes) >= bytes)).toBeUndefined();
});

test("the default quota is a quarter of the memory beyond 40 MiB, and all of it is allowed", () => {
  expect([32, 64, 128, 256].map((mib) => defaultQuotaBytes(mib * MIB) / MIB)).toEqual([
    4, 6, 22, 54,
  ]);
  expect(SIZES.every((bytes) => memoryAllowances(bytes).data === defaultQuotaBytes(bytes))).toBe(
    true,
  );
});

test("requests get an eighth of the memory, up to 512 MiB", () => {
  const requests = [256, 1_024, 65_536].map((mib) => memoryAllowances(mib * MIB).requests / MIB);
  expect(requests).toEqual([32, 128, 512]);
});

test("on a large machine, no consumer is cut short", () => {
  const wanted = { log: 2_048 * MIB, backup: 256 * MIB, results: 32 * MIB, oldState: 64 * MIB };
  expect(memoryAllowances(8_192 * MIB)).toMatchObject(wanted);
  expect(maxClientConnections(true, 8_192 * MIB)).toBeGreaterThan(12_288);
});

test("a node with too little memory still has working limits", () => {
  expect(memoryAllowances(32 * MIB)).toEqual(memoryAllowances(128 * MIB));
});
