/** Backups from any node, and snapshots on request. */
import { afterEach, describe, expect, test } from "vitest";
import { BACKUPS_MAX } from "../../src/service/backups.ts";
import type { ServiceError } from "../../src/net/request/errors.ts";
import { chunksOf, sums } from "../core/kv/fixtures.ts";
import { collectBackup, contentOf, watchViews } from "./backup-helpers.ts";
import { failure, keyFor, Lab, linearizable, putOf, stale, within } from "./lab.ts";

let lab: Lab;

afterEach(async () => {
  await lab.close();
});

describe("a backup", () => {
  test("of any node has every earlier acknowledged write, and no later one", async () => {
    lab = await Lab.start(["n1", "n2", "n3"]);
    const leader = await lab.leader();
    for (const node of lab.nodes) {
      const value = `before ${node.id}`;
      const { revision } = await leader.service.write(putOf("k", value), within());
      const backup = await node.service.backups.begin(linearizable());
      await leader.service.write(putOf("k", "after"), within());
      await node.service.reads.get(keyFor("k"), null, linearizable());
      const { meta, store } = contentOf(await collectBackup(backup));
      backup.release();
      expect(backup.revision).toBe(revision);
      expect(store.revision).toBe(revision);
      expect(Buffer.from(store.get(keyFor("k"))?.value ?? []).toString()).toBe(value);
      expect(meta.configuration.voters).toEqual(["n1", "n2", "n3"]);
      expect(meta.index).toBeLessThan(node.node.status().applied);
      // Cluster time resumes from this value after a restore, so it must not be in the future.
      expect(meta.time).toBeGreaterThanOrEqual(store.clusterTime);
      // Another node may lead by now.
      const times = lab.nodes.map((one) => one.node.status().clusterTime);
      expect(meta.time).toBeLessThanOrEqual(Math.max(...times));
    }
  });

  test("matches the state at its log index, also directly after a snapshot", async () => {
    lab = await Lab.start(["n1"]);
    const { node, store, service } = await lab.leader();
    await service.write(putOf("k", "v"), within());
    const { index } = await service.backups.save(within());
    const backup = await service.backups.begin(stale());
    const { meta, store: copy } = contentOf(await collectBackup(backup));
    backup.release();
    expect(meta.index).toBe(index);
    expect(node.status().applied).toBe(index);
    expect(sums(chunksOf(copy))).toEqual(sums(chunksOf(store)));
  });

  test("is rejected at the concurrency limit until another backup ends", async () => {
    lab = await Lab.start(["n1"]);
    const { store, service } = await lab.leader();
    const views = watchViews(store);
    const open = [];
    for (let count = 1; count < BACKUPS_MAX; count++)
      open.push(await service.backups.begin(stale()));
    const error = (await failure(service.backups.begin(stale()))) as ServiceError;
    expect(error).toMatchObject({ code: "OVERLOADED", outcome: "not_applied", retryable: true });
    // One client cannot use all slots.
    const another = await service.backups.begin({ ...stale(), client: "another" });
    expect(await failure(service.backups.begin({ ...stale(), client: "third" }))).toMatchObject({
      code: "OVERLOADED",
    });
    another.release();
    const [first] = open;
    first?.release();
    first?.release();
    expect(views.open).toBe(BACKUPS_MAX - 2);
    const next = await service.backups.begin(stale());
    expect(await failure(service.backups.begin(stale()))).toMatchObject({ code: "OVERLOADED" });
    for (const backup of [...open, next]) backup.release();
    expect(views.open).toBe(0);
  });

  test("that fails to start does not occupy a slot", async () => {
    lab = await Lab.start(["n1", "n2", "n3"]);
    const follower = await lab.follower();
    const views = watchViews(follower.store);
    lab.cut(follower.id);
    for (let count = 0; count <= BACKUPS_MAX; count++) {
      const error = (await failure(
        follower.service.backups.begin(linearizable(50)),
      )) as ServiceError;
      expect(error.code).toMatch(/^(READ_TIMEOUT|NO_LEADER)$/);
    }
    expect(views.most).toBe(0);
    const backup = await follower.service.backups.begin(stale());
    backup.release();
  });
});

describe("a requested snapshot", () => {
  test("includes everything applied before, and never runs concurrently with another", async () => {
    lab = await Lab.start(["n1"]);
    const { node, store, service } = await lab.leader();
    const views = watchViews(store);
    for (let round = 0; round < 3; round++) {
      const saved = [];
      for (let count = 0; count < 5; count++) {
        await service.write(putOf(`k${count}`, `${round}`), within());
        const { applied } = node.status();
        saved.push(
          service.backups.save(within()).then(({ index, bytes }) => {
            expect(index).toBeGreaterThanOrEqual(applied);
            expect(bytes).toBeGreaterThan(100);
          }),
        );
      }
      await Promise.all(saved);
    }
    expect(views).toEqual({ open: 0, most: 1 });
  });

  test("reuses the existing snapshot if nothing has changed", async () => {
    lab = await Lab.start(["n1"]);
    const { store, service } = await lab.leader();
    const first = await service.backups.save(within());
    const views = watchViews(store);
    expect(await service.backups.save(within())).toEqual(first);
    expect(views.most).toBe(0);
  });
});
