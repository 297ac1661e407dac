/** How a simulated event loop is shared between new connections, established clients and Raft. */
import { expect, test } from "vitest";
import { Scheduler } from "../../src/lib/scheduler.ts";

/** Like libuv, each iteration accepts at most one connection. Each client has one request open. */
function simulate({ queued, clients, untilMs, cores = 1 }) {
  let ms = 0;
  const deferred = [];
  const scheduler = new Scheduler({
    now: () => ms / cores,
    cpuTime: () => ms,
    defer: (run) => deferred.push(run),
  });
  const seen = { accepted: 0, handshakes: 0, slices: 0, raftTurns: 0, iterations: 0, held: 0 };
  const served = Array.from({ length: clients }, () => 0);
  const readable = [...served.keys()];
  const serve = (client) => {
    ms += 0.1;
    served[client] += 1;
    readable.push(client);
  };
  const slice = () => {
    ms += 1;
    seen.slices += 1;
    scheduler.defer("a list", slice);
  };
  for (slice(); ms < untilMs; ms += 0.1, seen.iterations++) {
    if (seen.accepted < queued) {
      seen.accepted += 1;
      scheduler.onArrival();
      scheduler.deferArrival("a handshake", () => seen.handshakes++);
    }
    for (const client of readable.splice(0)) {
      if (scheduler.mayStart("HTTP/1")) serve(client);
      else scheduler.deferStart("a request", () => (seen.held++, serve(client)));
    }
    scheduler.deferUrgent(() => seen.raftTurns++);
    for (const run of deferred.splice(0)) run();
  }
  return { ...seen, leastServed: Math.min(...served) };
}

test.each([1, 0.1])("with %s cores, a busy node accepts many connections in a round", (cores) => {
  const seen = simulate({ queued: 1_000, clients: 150, untilMs: 400, cores });
  expect(seen).toMatchObject({ accepted: 1_000, handshakes: 1_000 });
});

test("endless new connections starve neither clients, long work nor Raft", () => {
  const alone = simulate({ queued: 0, clients: 150, untilMs: 5_000 });
  const seen = simulate({ queued: Infinity, clients: 150, untilMs: 5_000 });
  expect(seen.leastServed).toBeGreaterThan(alone.leastServed / 3);
  expect(seen.slices).toBeGreaterThan(alone.slices / 3);
  expect(seen.raftTurns).toBe(seen.iterations);
});

test("a single new connection holds back no request", () => {
  expect(simulate({ queued: 1, clients: 150, untilMs: 400 }).held).toBe(0);
});
