/** Exceptions in request timers and callbacks, which run outside any request scope. */
import { expect, onTestFinished, test, vi } from "vitest";
import { readIndexCalls } from "../../../src/service/leader/leader-calls.ts";
import { LeaderWatch } from "../../../src/service/leader/leader-watch.ts";
import { Guard } from "../../../src/lib/guard.ts";
import { nodeClock } from "../../../src/lib/clock.nodejs.ts";
import { Scheduler } from "../../../src/lib/scheduler.ts";
import { eventually } from "../../support/until.ts";
import { Lab, linearizable, putOf, within } from "../../service/lab.ts";

const BUG = new Error("an injected bug");

function bug(): never {
  throw BUG;
}

function guarded() {
  const reported: unknown[] = [];
  const guard = new Guard({ failStop: bug, report: (error) => reported.push(error) });
  return { guard, reported };
}

test("an exception in a retry fails only that write or read", async () => {
  const lab = await Lab.start(["n1"]);
  onTestFinished(() => lab.close());
  const { node, service } = await lab.leader();
  vi.spyOn(node, "submit")
    .mockImplementationOnce((_, taken) => taken("not_leader"))
    .mockImplementationOnce(bug);
  await expect(service.write(putOf("k", "v"), within())).rejects.toBe(BUG);
  expect(service.load.writesInFlight).toBe(0);
  vi.spyOn(node, "readIndex")
    .mockImplementationOnce((done) => done(null, "quorum"))
    .mockImplementationOnce(bug);
  await expect(service.reads.get("k", null, linearizable())).rejects.toBe(BUG);
  expect(await service.write(putOf("k", "v"), within())).toMatchObject({ revision: 2 });
});

test("an exception in a timer, task or listener is reported, and the others run", async () => {
  const { guard, reported } = guarded();
  const scheduler = new Scheduler(nodeClock, undefined, guard);
  const leaders = new LeaderWatch("n1", guard);
  for (let left = 2; left > 0; left--) {
    scheduler.clock.after(0, bug);
    scheduler.clock.defer(bug);
    scheduler.defer("a slice", bug);
    leaders.listen(() => bug());
  }
  leaders.update({ term: 1, role: "follower", leader: "n2" });
  await eventually(() => expect(reported).toEqual(Array(8).fill(BUG)));
});

test("a call to the leader that throws is reported, and does not block the next", async () => {
  const { guard, reported } = guarded();
  const leaders = new LeaderWatch("n1");
  leaders.update({ term: 1, role: "follower", leader: "n2" });
  const readIndex = vi.fn(async () => ({ type: "confirmed", index: 7 }));
  readIndex.mockImplementationOnce(bug);
  const reads = { request: (mayLease) => ({ mayLease }), onResponse: () => {} };
  const calls = readIndexCalls({ calls: { readIndex }, leaders, clock: nodeClock, guard }, reads);
  calls.submit("quorum", () => {});
  await eventually(() => expect(reported).toEqual([BUG]));
  expect(await new Promise((done) => calls.submit("quorum", done))).toMatchObject({ index: 7 });
});
