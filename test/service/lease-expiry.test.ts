/** Lease expiry on the leader. */
import { expect, onTestFinished, test } from "vitest";
import { eventually } from "../support/until.ts";
import { keyFor, Lab, putOf, within } from "./lab.ts";

test("leases do not expire during a CORRUPT alarm, and expire once it is disarmed", async () => {
  const lab = await Lab.start(["n1"]);
  onTestFinished(() => lab.close());
  const { service, store } = await lab.leader();
  const alarm = { kind: "corrupt", member: "1", neededBytes: 0 } as const;
  lab.stopClock();
  await service.write({ ...putOf("k", "v"), lease: { kind: "ttl", ttlMs: 100 } }, within());
  await service.alarms.change({ ...alarm, isOn: true }, within());
  lab.resumeClock();
  const overdueAt = store.clusterTime + 1_000;
  await eventually(() => expect(store.clusterTime).toBeGreaterThan(overdueAt));
  expect(store.get(keyFor("k"))).not.toBeNull();
  await service.alarms.change({ ...alarm, isOn: false }, within());
  await eventually(() => expect(store.get(keyFor("k"))).toBeNull());
});
