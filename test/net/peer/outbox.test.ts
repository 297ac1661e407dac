/** The outbox's limits and drop policy, and the backoff. */
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { Prng } from "../../support/prng.ts";
import type { Message } from "../../../src/core/raft/message.ts";
import type { Index, Term } from "../../../src/core/raft/types.ts";
import { Backoff } from "../../../src/net/peer/sending/backoff.ts";
import { messageBytes } from "../../../src/net/peer/wire/codec.ts";
import { Outbox } from "../../../src/net/peer/sending/outbox.ts";
import { MESSAGES_COUNT_MAX } from "../../../src/net/peer/wire/protocol.ts";
import { appendOf, heartbeatOf, n1, n2 } from "./arbitrary.ts";

const roomy = { messages: 1000, bytes: 1_000_000 };
const append = (prev: number, bytes = 10) => appendOf(prev, [new Uint8Array(bytes)]);
const commit = (index: number, term = 7): Message => {
  return { from: n1, to: n2, term: term as Term, type: "commit", commit: index as Index };
};
const vote = (granted: boolean): Message => {
  return { from: n1, to: n2, term: 7 as Term, type: "voteResponse", granted };
};

function filled(limits: typeof roomy, messages: readonly Message[]): Outbox {
  const outbox = new Outbox(limits);
  for (const message of messages) outbox.push(message);
  return outbox;
}

describe("outbox", () => {
  test("keeps messages in order", () => {
    const messages = [append(1), vote(true), append(2), heartbeatOf(1, 1)];
    expect(filled(roomy, messages).take(1_000_000)).toEqual(messages);
  });

  test("limits the size of a batch, but sends an oversized message alone", () => {
    const size = messageBytes(append(1));
    const outbox = filled(roomy, [append(1), append(2), append(3), append(4, 5000), append(5)]);
    expect(outbox.take(2 * size)).toEqual([append(1), append(2)]);
    expect(outbox.take(2 * size)).toEqual([append(3)]);
    expect(outbox.take(2 * size)).toEqual([append(4, 5000)]);
    expect(outbox.take(2 * size)).toEqual([append(5)]);
    expect(outbox.take(2 * size)).toEqual([]);
  });

  test("limits the number of messages in a batch", () => {
    const limits = { messages: 10_000, bytes: 10_000_000 };
    const votes = Array.from({ length: MESSAGES_COUNT_MAX + 1 }, () => vote(false));
    expect(filled(limits, votes).take(10_000_000)).toHaveLength(MESSAGES_COUNT_MAX);
  });

  test("drops the oldest append when there are too many messages", () => {
    const outbox = filled({ ...roomy, messages: 3 }, [vote(true), append(1), append(2), append(3)]);
    expect(outbox.dropped).toBe(1);
    expect(outbox.take(1_000_000)).toEqual([vote(true), append(2), append(3)]);
  });

  test("drops an empty append before one with entries", () => {
    const outbox = filled({ ...roomy, messages: 2 }, [append(1), appendOf(2, []), append(2)]);
    expect(outbox.take(1_000_000)).toEqual([append(1), append(2)]);
  });

  test("drops appends until the size is within the limit", () => {
    const bytes = messageBytes(append(1, 900)) + messageBytes(vote(true));
    const messages = [append(1, 400), append(2, 400), vote(true), append(3, 900)];
    const outbox = filled({ ...roomy, bytes }, messages);
    expect(outbox.dropped).toBe(2);
    expect(outbox.take(1_000_000)).toEqual([vote(true), append(3, 900)]);
  });

  test("drops the oldest message when there is no append", () => {
    const outbox = filled({ ...roomy, messages: 2 }, [vote(true), heartbeatOf(1, 1), vote(false)]);
    expect(outbox.take(1_000_000)).toEqual([heartbeatOf(1, 1), vote(false)]);
  });

  test("keeps a single message that exceeds the size limit", () => {
    expect(filled({ ...roomy, bytes: 10 }, [append(1)]).take(1)).toEqual([append(1)]);
  });

  test("frees capacity when a batch is taken", () => {
    const outbox = filled({ messages: 2, bytes: 300 }, [append(1), append(2)]);
    outbox.take(1_000_000);
    outbox.push(append(3));
    outbox.push(append(4));
    expect(outbox.dropped).toBe(0);
    expect(outbox.length).toBe(2);
  });

  test("replaces a queued heartbeat of the same term in place", () => {
    const messages = [heartbeatOf(1, 1), append(1), heartbeatOf(2, 2), heartbeatOf(3, 3)];
    expect(filled(roomy, messages).take(1_000_000)).toEqual([heartbeatOf(3, 3), append(1)]);
  });

  test("replaces a queued commit message, and moves it behind the appends", () => {
    const messages = [commit(1), append(1), commit(2), commit(3)];
    expect(filled(roomy, messages).take(1_000_000)).toEqual([append(1), commit(3)]);
  });

  test("does not replace messages of another term", () => {
    const messages = [heartbeatOf(1, 1, 6), commit(1, 6), heartbeatOf(2, 2, 7), commit(2, 7)];
    const outbox = filled(roomy, messages);
    expect(outbox.take(1_000_000)).toEqual(messages);
    expect(outbox.dropped).toBe(0);
  });
});

test.each([
  ["shortest", () => 0, [5, 10, 20, 40, 50, 50]],
  ["longest", (bound: number) => bound - 1, [10, 20, 40, 80, 100, 100]],
])("the %s backoff doubles up to its limit, and can be reset", async (_, below, delays) => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const backoff = new Backoff({ minMs: 10, maxMs: 100, random: { below } });
  const nextDelay = async () => {
    const start = Date.now();
    const waited = backoff.wait(new AbortController().signal);
    vi.advanceTimersToNextTimer();
    await waited;
    return Date.now() - start;
  };
  for (const delay of delays) expect(await nextDelay()).toBe(delay);
  backoff.reset();
  expect(await nextDelay()).toBe(delays[0]);
});

test("the backoff delay ends early if its signal is aborted", async () => {
  const backoff = new Backoff({ minMs: 40, maxMs: 40, random: new Prng("x") });
  const start = performance.now();
  await backoff.wait(new AbortController().signal);
  expect(performance.now() - start).toBeGreaterThan(19);

  const endless = new Backoff({ minMs: 1e9, maxMs: 1e9, random: new Prng("x") });
  const stop = new AbortController();
  const waited = endless.wait(stop.signal);
  stop.abort();
  await expect(waited).resolves.toBeUndefined();
});
