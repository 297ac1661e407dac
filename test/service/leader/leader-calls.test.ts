/** How many calls to the leader run at once, and which requests share one. */
import { expect, test } from "vitest";
import { readIndexCalls } from "../../../src/service/leader/leader-calls.ts";
import { LeaderWatch } from "../../../src/service/leader/leader-watch.ts";
import { Guard } from "../../../src/lib/guard.ts";
import { EventQueue } from "../../verify/sim/events.ts";

/** A follower on a simulated clock, whose leader responds only when the test says so. */
function follower() {
  const events = new EventQueue();
  const clock = {
    now: () => events.now,
    after: (ms, run) => events.after(ms, run),
    defer: (run) => events.after(0, run),
  };
  const fail = (error) => expect.fail(String(error));
  const guard = new Guard({ failStop: fail, report: fail });
  const leaders = new LeaderWatch("n1");
  leaders.update({ term: 1, role: "follower", leader: "n2" });
  const sent = [];
  const call = (_leader, request) =>
    new Promise((respond) => sent.push({ at: events.now, request, respond }));
  const reads = { request: () => ({ builtAt: events.now }), onResponse: () => {} };
  const calls = readIndexCalls({ calls: { readIndex: call }, leaders, clock, guard }, reads);
  const replies = [];
  const submitAt = (times, request) => {
    for (const ms of times) events.after(ms, () => calls.submit(request, (it) => replies.push(it)));
    while (events.step());
  };
  return { calls, sent, replies, submitAt };
}

test("a ReadIndex request neither waits for an earlier call nor reuses its result", async () => {
  const { sent, replies, submitAt } = follower();
  submitAt([0, 0.5, 1, 10], "quorum");
  expect(sent.map(({ at }) => at)).toEqual([0, 2, 10]);
  expect(sent.map(({ request }) => request.builtAt)).toEqual([0, 2, 10]);
  for (const [index, { respond }] of sent.entries()) respond({ type: "confirmed", index });
  await expect.poll(() => replies.map(({ index }) => index)).toEqual([0, 1, 1, 2]);
});

test("a response does not serve a read that is still queued", async () => {
  const { calls, sent, replies, submitAt } = follower();
  submitAt([0], "quorum");
  calls.submit("quorum", (reply) => replies.push(reply));
  sent[0].respond({ type: "confirmed", index: 1 });
  await expect.poll(() => sent).toHaveLength(2);
  expect(replies).toHaveLength(1);
});
