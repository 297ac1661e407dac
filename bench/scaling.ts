/**
 * `make bench NAME=scaling`: checks how cost grows with size. Each case builds N items and then
 * uses each of them, at N and at 10 N. CPU time and memory may grow as n log n. A linear scan per
 * item shows as a factor near 100. Arguments select cases by a part of their names.
 */
import { memoryInUse } from "../test/support/memory-in-use.ts";
import { median } from "./median.ts";
import { CASES, type ScalingCase } from "./scaling-cases.ts";

/** Allows for the additional cache misses and GC work of larger structures. */
const TOLERANCE = 2;
/** Less memory than this is noise. */
const BYTES_MIN = 256 * 1024;

interface Cost {
  readonly ms: number;
  readonly bytes: number;
}

const held: unknown[] = [];

function costOf({ run }: ScalingCase, count: number): Cost {
  const before = memoryInUse();
  const start = process.threadCpuUsage();
  held.push(run(count));
  const { user, system } = process.threadCpuUsage(start);
  const bytes = Math.max(0, memoryInUse() - before);
  held.pop();
  return { ms: (user + system) / 1_000, bytes };
}

function medianOf(runs: number, measure: () => Cost): Cost {
  const costs = Array.from({ length: runs }, measure);
  return { ms: median(costs.map(({ ms }) => ms)), bytes: median(costs.map(({ bytes }) => bytes)) };
}

function printRow([name = "", ...cells]: readonly string[]): void {
  console.log(name.padEnd(26) + cells.map((cell) => cell.padStart(10)).join(""));
}

const wanted = process.argv.slice(2);
printRow(["", "N", "ms at N", "at 10 N", "/ n log n", "MB at N", "at 10 N", "/ n log n"]);
for (const each of CASES) {
  const { name, count } = each;
  if (wanted.length > 0 && !wanted.some((part) => name.includes(part))) continue;
  // Warm up the JIT compiler. V8 keeps the compiled code while the result stays reachable.
  held.push(each.run(3 * count));
  const large = costOf(each, 10 * count);
  const small = medianOf(3, () => costOf(each, count));
  const allowed = (10 * Math.log(10 * count)) / Math.log(count);
  const cpu = large.ms / small.ms / allowed;
  const memory = large.bytes / Math.max(small.bytes, BYTES_MIN) / allowed;
  const isTooSteep = Math.max(cpu, memory) > TOLERANCE;
  if (isTooSteep) process.exitCode = 1;
  printRow([
    name,
    String(count),
    ...[small, large].map(({ ms }) => ms.toFixed(0)),
    cpu.toFixed(2),
    ...[small, large].map(({ bytes }) => (bytes / 1e6).toFixed(1)),
    memory.toFixed(2),
    ...(isTooSteep ? ["TOO STEEP"] : []),
  ]);
}
