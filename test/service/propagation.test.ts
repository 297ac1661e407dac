/** How long a permission change waits for the other members. */
import { setImmediate as nextTurn } from "node:timers/promises";
import { expect, test } from "vitest";
import { UNGUARDED } from "../../src/lib/guard.ts";
import type { Millis } from "../../src/lib/clock.ts";
import { nodeClock } from "../../src/lib/clock.nodejs.ts";
import { configurationOf } from "../../src/core/raft/membership.ts";
import { asIndex, type NodeId } from "../../src/core/raft/types.ts";
import { Propagation, SHORT_PROPAGATION_MS } from "../../src/service/auth/propagation.ts";
import { PeerCallError } from "../../src/net/peer/sending/peer-link.ts";

const CATCH_UP_MS = 7_000;
const [n1, n2] = ["n1", "n2"] as [NodeId, NodeId];

/** `change` takes n2's response, and resolves to the simulated time that the change waited. */
function twoMembers() {
  const timers = new Set<{ readonly ms: number; readonly run: () => void }>();
  let reply = Promise.withResolvers<boolean>();
  const configuration = configurationOf({ voters: [n1], learners: [n2] });
  const propagation = new Propagation({
    guard: UNGUARDED,
    timeouts: { catchUpMs: CATCH_UP_MS },
    node: { currentMembers: () => ({ configuration, index: asIndex(0), isCommitted: true }) },
    leaders: { self: n1 },
    calls: { catchUp: () => reply.promise },
    clock: {
      ...nodeClock,
      now: () => 0 as Millis,
      after(ms, run) {
        const timer = { ms, run };
        timers.add(timer);
        return () => void timers.delete(timer);
      },
    },
  });
  const change = async (response: true | "silent" | "refused", deadline = 60_000) => {
    timers.clear();
    reply = Promise.withResolvers();
    const done = propagation.complete(deadline as Millis);
    if (response === true) reply.resolve(true);
    if (response === "refused") reply.reject(new PeerCallError(n2, "refused", { sent: false }));
    await nextTurn();
    const [first] = [...timers].toSorted((a, b) => a.ms - b.ms);
    first?.run();
    await done;
    reply.reject(new PeerCallError(n2, "timed out", { sent: true }));
    await nextTurn();
    return first?.ms ?? 0;
  };
  return { change };
}

test("only the first auth change waits the full timeout for an unresponsive member", async () => {
  const { change } = twoMembers();
  expect(await change("silent")).toBe(CATCH_UP_MS);
  expect(await change("silent")).toBe(SHORT_PROPAGATION_MS);
  expect(await change(true)).toBe(0);
  expect(await change("silent")).toBe(CATCH_UP_MS);
});

test("an auth change waits only briefly for a member that refuses the call", async () => {
  expect(await twoMembers().change("refused")).toBe(SHORT_PROPAGATION_MS);
});

test("the wait for other members ends before the request's deadline", async () => {
  expect(await twoMembers().change("silent", 1_000)).toBe(500);
});
