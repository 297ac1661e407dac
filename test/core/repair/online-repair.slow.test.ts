/**
 * Damages files under a running node. The node must detect that, and rewrite them from memory while
 * it keeps serving.
 */
import { describe, expect, test } from "vitest";
import { must } from "../../../src/lib/assert.ts";
import type { Random } from "../../../src/lib/random.ts";
import { segmentName } from "../../../src/core/storage/segment.ts";
import { Prng } from "../../support/prng.ts";
import { DamageError } from "../../../src/core/storage/storage-error.ts";
import { openRig } from "../storage/fixtures.ts";
import { coreOf, type SimNode } from "../../verify/sim/sim-node.ts";
import { sized } from "../../support/sized.ts";
import { expectNoDamage } from "./verify.ts";
import { filesOf, RepairCluster } from "./cluster.ts";

const BYTES = sized(6, 24);
const loseAll: Random = { below: (bound) => bound - 1 };
const loseNothing: Random = { below: () => 0 };

/** Slightly less than the pause between two scrub rounds. */
const PAUSE_MS = 59_500;

/** A cluster with some writes, in which every node is about to start a scrub round. */
function running(seed: string): RepairCluster {
  const cluster = new RepairCluster(seed);
  cluster.startAll();
  for (let i = 0; i < 20; i++) cluster.write(`key${i % 4}`, `value ${i}`);
  cluster.waitFor("all nodes have converged", () => cluster.isConverged);
  const isOnce = ({ life }: SimNode) => life?.scrub.counters().rounds === 1;
  cluster.waitFor("each node has scrubbed once", () => cluster.nodes.every(isOnce));
  const { now } = cluster.events;
  cluster.runUntil(() => cluster.events.now > now + PAUSE_MS, PAUSE_MS);
  for (const node of cluster.nodes) node.hasFlipped = true;
  return cluster;
}

function flip({ disk }: SimNode, name: string, at: number): void {
  const bytes = disk.read(name);
  bytes[at] = (bytes[at] ?? 0) ^ 0x20;
  disk.corrupt(name, bytes);
}

function damagesOf(node: SimNode): number {
  return must(node.life, "the node is not running").scrub.counters().damages;
}

/** Runs until the damage is found and repaired, and another scrub round has completed. */
function awaitRepair(cluster: RepairCluster, node: SimNode): void {
  cluster.waitFor("the damage is found", () => damagesOf(node) > 0);
  const { scrub } = must(node.life, "the node has stopped");
  const { rounds } = scrub.counters();
  cluster.waitFor("another scrub round is complete", () => scrub.counters().rounds > rounds);
  expect(scrub.counters().damages).toBe(1);
  expect(cluster.lines.filter((line) => line.includes('"type":"healed"')).length).toBe(1);
  expectNoDamage(node);
}

test(`a running leader or follower repairs a random damaged byte, ${BYTES} times`, () => {
  const random = new Prng("while it runs");
  for (let tried = 0; tried < BYTES; tried++) {
    const cluster = running(String(tried));
    const node = random.pick(cluster.nodes);
    const files = [...filesOf(node.disk)].filter(([name]) => /^(wal|snapshot)-/.test(name));
    const [name, bytes] = random.pick(files);
    // The next write would overwrite damage in the filler after the last batch.
    const segment = node.life.wal.durable.find(({ sequence }) => segmentName(sequence) === name);
    const at = random.below(segment?.bytes ?? bytes.length);
    flip(node, name, at);
    try {
      expect(cluster.write("key1", "written meanwhile")).toBe(true);
      awaitRepair(cluster, node);
      cluster.waitFor("all nodes have converged", () => cluster.isConverged);
      expect(cluster.nodes.map((each) => cluster.read(each, "key1"))).toEqual(
        cluster.nodes.map(() => "written meanwhile"),
      );
      expectCleanRestart(cluster, node);
    } catch (cause) {
      throw new Error(`byte ${at} of ${name} of ${node.id}, ${tried}`, { cause });
    }
  }
});

/** Checks that the node restarts with its full log, without recovering from peers. */
function expectCleanRestart(cluster: RepairCluster, node: SimNode): void {
  const { lastIndex } = coreOf(node).log;
  node.stop("power");
  node.start();
  cluster.waitFor("the node is up", () => node.isUp);
  expect(coreOf(node).recovering).toBe(null);
  expect(coreOf(node).log.lastIndex).toBeGreaterThanOrEqual(lastIndex);
  cluster.waitFor("all nodes have converged", () => cluster.isConverged);
}

describe("a crash during repair never loses acknowledged data undetected", () => {
  test.each(["oldest segment", "newest segment", "newest snapshot", "older snapshot"])(
    "with damage in the %s",
    (what) => {
      const cluster = running(`a crash, ${what}`);
      const node = cluster.node("n2");
      const kind = what.endsWith("segment") ? "wal" : "snapshot";
      const names = node.disk.list().filter((name) => new RegExp(`^${kind}-.*[gp]$`).test(name));
      const name = must((/^(older|oldest)/.test(what) ? names[0] : names.at(-1)) ?? null, "some");
      flip(node, name, node.disk.read(name).length - 30);
      cluster.waitFor("the damage is found", () => damagesOf(node) > 0);
      const outcomes = { damaged: 0, whole: 0 };
      let writes = 0;
      let submittedAt = 0;
      const isOver = () => {
        for (const lose of [loseAll, loseNothing]) outcomes[afterCrash(node, lose)] += 1;
        if (cluster.events.now > submittedAt) cluster.submit("key3", `meanwhile ${writes++}`);
        submittedAt = cluster.events.now;
        return cluster.lines.some((line) => line.includes('"type":"healed"'));
      };
      cluster.waitFor("the damage is repaired", isOver);
      // The repair must hold, whichever removals a crash undoes.
      for (let i = 0; i < 200; i++) {
        if (i % 7 === 0) cluster.submit("key3", `afterwards ${i}`);
        cluster.events.step();
        for (const lose of [loseAll, loseNothing]) expect(afterCrash(node, lose)).toBe("whole");
      }
      expect(outcomes.whole).toBeGreaterThan(0);
      if (kind === "wal") expect(outcomes.damaged).toBeGreaterThan(0);
      expect(writes).toBeGreaterThan(1);
      expectNoDamage(node);
    },
  );
});

function afterCrash(node: SimNode, lose: Random): "damaged" | "whole" {
  const { log, term, termIsDurable } = coreOf(node);
  const disk = node.disk.fork(() => {});
  disk.powerCut(lose);
  try {
    const { saved } = openRig(disk).storage;
    expect((saved.entries.at(-1) ?? saved.base).index).toBeGreaterThanOrEqual(log.durable);
    if (termIsDurable) expect(saved.hardState.term).toBe(term);
    return "whole";
  } catch (error) {
    if (error instanceof DamageError) return "damaged";
    throw error;
  }
}
