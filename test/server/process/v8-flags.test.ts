/** A node sets only flags that its V8 version supports. */
import { execFileSync } from "node:child_process";
import { describe, expect, test } from "vitest";
import { gcFlags } from "../../../src/server/process/v8-flags.ts";

const ACCOUNTED = "--external-memory-accounted-in-global-limit";
const MIB = 1024 * 1024;
const heapOf = (used: number, limit = 4096) => ({
  used_heap_size: (used / 2) * MIB,
  external_memory: (used / 2) * MIB,
  heap_size_limit: limit * MIB,
});
const HEAP = heapOf(100);

describe("V8 flags", () => {
  test("the running Node.js accepts all flags", () => {
    const flags = gcFlags(process.versions.v8, HEAP);
    const run = () => execFileSync(process.execPath, [...flags, "--eval", "0"], { stdio: "pipe" });
    expect(run).not.toThrow();
    expect(() => execFileSync(process.execPath, ["--no-such-flag", "--eval", "0"])).toThrow();
  });

  test("the flag that counts byte arrays toward the heap limit is set only before V8 14.8", () => {
    expect(gcFlags("13.6.233.10-node.28", HEAP)).toContain(ACCOUNTED);
    expect(gcFlags("14.6.202.34-node.34", HEAP)).toContain(ACCOUNTED);
    expect(gcFlags("14.8.100.1-node.1", HEAP)).not.toContain(ACCOUNTED);
    expect(gcFlags("15.0.1-node.1", HEAP)).not.toContain(ACCOUNTED);
  });

  test("versions before V8 13.6 get only the heap growth flag", () => {
    expect(gcFlags("12.4.254.21-node.33", heapOf(4096))).toEqual(["--heap-growing-percent=20"]);
    expect(gcFlags("13.5.1-node.1", heapOf(96))).toEqual(["--heap-growing-percent=200"]);
  });

  test("the JS heap and external memory get separate growth limits if buffers dominate", () => {
    const heap = { ...HEAP, used_heap_size: 100 * MIB, external_memory: 2_000 * MIB };
    expect(gcFlags("14.6.202.34-node.34", heap)).toEqual([
      "--heap-growing-percent=96",
      ACCOUNTED,
      "--external-memory-max-growing-factor=1.08",
    ]);
  });

  test("small heaps get a higher growth percentage, unless memory is scarce", () => {
    const growth = (used: number, limit?: number) => gcFlags("14.8.100.1", heapOf(used, limit));
    expect(growth(64)).toEqual(["--heap-growing-percent=150"]);
    expect(growth(64, 24_000)).toEqual(["--heap-growing-percent=150"]);
    expect(growth(1024)).toEqual(["--heap-growing-percent=16"]);
    expect(growth(64, 512)).toEqual(["--heap-growing-percent=25"]);
  });
});
