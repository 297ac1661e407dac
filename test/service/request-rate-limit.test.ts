/** The order in which the limit on a client's requests admits those that wait. */
import { setImmediate as turn } from "node:timers/promises";
import { expect, test, vi } from "vitest";
import { RequestRateLimit } from "../../src/service/request-rate-limit.ts";
import { ManualClock } from "../core/watch/fixtures.ts";

const ACTOR = { author: null, client: "10.0.0.1" };

/** The client may make one request a second, and has just made one. */
function start() {
  const clock = new ManualClock();
  const limit = new RequestRateLimit(1, clock);
  limit.take(ACTOR, 0);
  const admitted: string[] = [];
  /** Returns a function that cancels the request. */
  const wait = (name: string) => {
    const closers = new Set<() => void>();
    const onClose = (run: () => void) => {
      closers.add(run);
      return () => void closers.delete(run);
    };
    Promise.resolve(limit.takeInTurn(ACTOR, { onClose })).then(
      () => admitted.push(name),
      () => {},
    );
    return () => {
      for (const run of closers) run();
    };
  };
  const after = async (ms: number) => {
    clock.pass(ms);
    await turn();
    return admitted.join("");
  };
  return { clock, limit, wait, after };
}

test("waiting requests are admitted in their order, at the rate of the limit", async () => {
  const { wait, after } = start();
  for (const name of "abc") wait(name);
  expect(await after(1_000)).toBe("");
  expect(await after(1)).toBe("a");
  expect(await after(1_000)).toBe("ab");
  expect(await after(1_000)).toBe("abc");
});

test("no request passes a waiting one, even if the timer is late", async () => {
  const { clock, limit, wait, after } = start();
  wait("a");
  const late = vi.spyOn(clock, "now").mockReturnValue(clock.now() + 1_000);
  expect(() => limit.take(ACTOR, 0)).toThrow(
    expect.objectContaining({ code: "TOO_MANY_REQUESTS", details: { retry_after_ms: 1_000 } }),
  );
  wait("b");
  late.mockRestore();
  expect(await after(1_001)).toBe("a");
});

test("a cancelled request does not count", async () => {
  const { limit, wait, after } = start();
  wait("a")();
  wait("b");
  const cancel = wait("c");
  expect(await after(1_001)).toBe("b");
  cancel();
  expect(await after(1_000)).toBe("b");
  expect(() => limit.take(ACTOR, 0)).not.toThrow();
});
