/** History ages with or without writes, on real stores with a simulated clock. */
import { expect, test } from "vitest";
import { encodeCommand } from "../../src/core/kv/commands/command.ts";
import { FORMAT, FORMAT_3 } from "../../src/core/kv/format.ts";
import { KvStore } from "../../src/core/kv/store.ts";
import { Scheduler } from "../../src/lib/scheduler.ts";
import { timeCommand } from "../../src/service/upkeep/wall-clock.ts";
import { startCompaction } from "../../src/service/compaction.ts";
import { chunksOf, put, restored } from "../core/kv/fixtures.ts";
import { ManualClock } from "../core/watch/fixtures.ts";
import { Prng } from "../support/prng.ts";
import { testJobs } from "../support/jobs.ts";

const AGE_MS = 20_000;
const DAY_MS = 86_400_000;
/** Revisions are sampled, and compactions proposed, once a second. */
const SLACK_MS = 3_000;
const retention = { ageMs: AGE_MS, bytesMax: 1e12 };
const periodic = { retention: null, autoCompaction: { mode: "periodic", keep: AGE_MS } };

/** A leader. As in Raft, each term continues cluster time from the last entry. */
class Leader {
  readonly clock = new ManualClock();
  readonly writtenAt = new Map<number, number>();
  store = new KvStore();
  readonly #settings: object;
  #lostMs = 0;
  #stop = () => {};

  constructor(settings: object, format = FORMAT) {
    this.#settings = settings;
    this.store.apply(encodeCommand({ type: "format", format }), 0);
    this.restart();
    this.setWallClock(1e12);
  }

  clusterTime(): number {
    return this.clock.now() - this.#lostMs;
  }

  submit([command]: Uint8Array[]): void {
    expect(this.store.apply(command, this.clusterTime()).ok).toBe(true);
  }

  write(): void {
    this.submit([encodeCommand(put("k", "v"))]);
    this.writtenAt.set(this.store.revision, this.clock.now());
  }

  setWallClock(unixMs: number): void {
    if (this.store.format === FORMAT) this.submit([timeCommand(unixMs)]);
  }

  beginTerm(): void {
    this.#lostMs = this.clock.now() - this.store.clusterTime;
  }

  restart(): void {
    this.#stop();
    this.store = restored(chunksOf(this.store));
    this.beginTerm();
    const parts = { node: this, store: this.store, leaders: { self: "n1", leader: "n1" } };
    const scheduler = new Scheduler(this.clock);
    const jobs = testJobs(this.clock);
    this.#stop = () => jobs.stop();
    startCompaction({ ...parts, scheduler, ...this.#settings } as never, jobs);
  }

  ageOf(revision: number): number | undefined {
    const at = this.writtenAt.get(revision);
    return at === undefined ? undefined : this.clock.now() - at;
  }
}

test.each([
  ["a retention", { retention }, FORMAT, AGE_MS],
  ["a retention without revision times", { retention }, FORMAT_3, AGE_MS],
  ["etcd's period", periodic, FORMAT, 2 * AGE_MS],
])("history ends neither early nor late under %s", (_, settings, format, latestMs) => {
  for (let seed = 0; seed < 10; seed++) {
    const random = new Prng(`age ${seed}`);
    const leader = new Leader(settings, format);
    let startedAt = leader.clock.now();
    for (let step = 0; step < 400; step++) {
      if (random.chance(2 * seed + 1)) while (random.chance(70)) leader.write();
      if (random.chance(10)) leader.beginTerm();
      if (random.chance(2)) leader.setWallClock(1e12 + random.below(DAY_MS));
      if (random.chance(1)) {
        leader.restart();
        startedAt = leader.clock.now();
      }
      leader.clock.pass(1 + random.below(1_500));
      const oldest = Math.max(1, leader.store.compactRevision);
      expect(leader.ageOf(oldest) ?? AGE_MS).toBeGreaterThanOrEqual(AGE_MS);
      const keptMs = Math.min(leader.ageOf(oldest + 1) ?? 0, leader.clock.now() - startedAt);
      expect(keptMs).toBeLessThanOrEqual(latestMs + SLACK_MS);
    }
    leader.clock.pass(latestMs + SLACK_MS);
    const { commands } = leader.store;
    leader.restart();
    leader.clock.pass(5 * AGE_MS);
    expect(leader.store.commands).toBe(commands);
  }
});

test("a restart keeps the age that the history had at the last write", () => {
  const leader = new Leader({ retention });
  for (let round = 0; round < 10; round++) {
    leader.clock.pass(AGE_MS / 4);
    leader.write();
    leader.restart();
  }
  expect(leader.store.revision - leader.store.compactRevision).toBe(5);
});

test("a small history ends after an idle day, with a single entry", () => {
  const leader = new Leader({ retention: { ...retention, keepsSmallHistory: true } });
  leader.write();
  leader.write();
  const { store } = leader;
  const { commands } = store;
  leader.clock.pass(DAY_MS - SLACK_MS);
  expect(store.commands).toBe(commands);
  leader.clock.pass(2 * SLACK_MS);
  expect([store.compactRevision, store.commands]).toEqual([store.revision, commands + 1]);
});
