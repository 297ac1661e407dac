/** Damages the disk of one node, and checks that the node recovers with the help of its peers. */
import { expect } from "vitest";
import { must } from "../../../src/lib/assert.ts";
import { Prng } from "../../support/prng.ts";
import { expectNoDamage } from "./verify.ts";
import { type Acknowledged, type Files, populatedCluster, RepairCluster } from "./cluster.ts";

const usual = populatedCluster();
const [first, ...others] = usual.disks;
/** The undamaged files of n1. */
export const intactFiles = must(first ?? null, "three");

/** Starts the cluster with a damaged disk for n1, and checks that n1 fully recovers. */
export function expectRecovery(seed: string, damaged: Files): void {
  const cluster = new RepairCluster(seed, [damaged, ...others]);
  cluster.startAll();
  cluster.waitFor("all nodes have converged", () => cluster.isConverged);
  expectAll(cluster, usual.acknowledged);
  // Stop n3, so that the next write needs the recovered node.
  cluster.node("n3").stop("power");
  const more = new Map([...usual.acknowledged, ["key1", "one more"]]);
  expect(cluster.write("key1", "one more"), cluster.lines.join("\n")).toBe(true);
  cluster.node("n3").start();
  cluster.waitFor("all nodes have converged", () => cluster.isConverged);
  expectAll(cluster, more);
  const n1 = cluster.node("n1");
  const { scrub } = must(n1.life, "the node is not running");
  cluster.waitFor("a scrub round is complete", () => scrub.counters().rounds > 0);
  expectNoDamage(n1);
}

function expectAll(cluster: RepairCluster, acknowledged: Acknowledged): void {
  for (const node of cluster.nodes) {
    for (const [key, value] of acknowledged) {
      const found = cluster.read(node, key);
      if (found !== value) throw new Error(`${node.id}: ${key} is ${found}, not ${value}`);
    }
  }
}

function flipped(name: string, at: number, bit: number): Files {
  const bytes = must(intactFiles.get(name) ?? null, "a file").slice();
  bytes[at] = (bytes[at] ?? 0) ^ (1 << bit);
  return new Map([...intactFiles, [name, bytes]]);
}

/** Flips a bit in each of `count` bytes, chosen by a fixed seed. Returns how many were tried. */
export function testBitFlips(count: number): number {
  const places = [...intactFiles].flatMap(([name, bytes]) =>
    Array.from({ length: bytes.length }, (_, at) => ({ name, at })),
  );
  const random = new Prng("every byte");
  shuffle(places, random);
  const chosen = places.slice(0, count);
  for (const { name, at } of chosen) {
    const bit = random.below(8);
    try {
      expectRecovery(`${name}/${at}`, flipped(name, at, bit));
    } catch (cause) {
      throw new Error(`bit ${bit} of byte ${at} of ${name}`, { cause });
    }
  }
  return chosen.length;
}

function shuffle<T>(list: T[], random: Prng): void {
  for (let last = list.length - 1; last > 0; last--) {
    const at = random.below(last + 1);
    [list[last], list[at]] = [list[at] as T, list[last] as T];
  }
}
