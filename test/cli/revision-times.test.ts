/** The times that `quorate history` asks for, and how it formats them. */
import { expect, test } from "vitest";
import { timeReader, TIMES_MAX } from "../../src/cli/history/revision-times.ts";
import type { Caller } from "../../src/client/transport/caller.ts";
import { formatTime, oncePerSecond } from "../../src/lib/time.nodejs.ts";

/** Each revision is written in its own second. The time of revision 1 is unknown. */
const timeOf = (revision: number) => (revision === 1 ? null : revision * 1_000);

function readerUpTo(last: number) {
  const requests: number[][] = [];
  const call = async ({ path }: { path: string }) => {
    const revisions = path.replace(/.*=/, "").split(",").map(Number);
    requests.push(revisions);
    const times = revisions.map((revision) => {
      const time = timeOf(revision);
      return { revision, time: time === null ? null : formatTime(time) };
    });
    return { times };
  };
  return { requests, read: timeReader({ call } as unknown as Caller, last) };
}

test.each([
  { changesEach: 1, step: 1, requestCount: 2 },
  { changesEach: 100, step: 1, requestCount: 2 },
  { changesEach: 7, step: 1_000, requestCount: 11 },
])(
  "600 revisions, $step apart, with $changesEach changes each need $requestCount requests",
  async ({ changesEach, step, requestCount }) => {
    const changes = Array.from({ length: 600 * changesEach }, (_, at) => {
      return 1 + step * Math.floor(at / changesEach);
    });
    const last = 1 + step * 599;
    const { read, requests } = readerUpTo(last);
    while (changes.length > 0) {
      const batch = changes.splice(0, TIMES_MAX);
      expect(await read(batch)).toEqual(batch.map(timeOf));
    }
    expect(requests).toHaveLength(requestCount);
    for (const request of requests) expect(request.length).toBeLessThanOrEqual(TIMES_MAX);
    expect(Math.max(...requests.flat())).toBe(last);
  },
);

test("a short history asks only for its own revisions", async () => {
  const { read, requests } = readerUpTo(1_000);
  expect(await read([5, 5, 9])).toEqual([5_000, 5_000, 9_000]);
  expect(requests).toEqual([[5, 9]]);
});

test("a time is formatted again whenever its second differs from the previous one", () => {
  const times = [0, 999, 1_000, 1_999, 500];
  expect(times.map(oncePerSecond(formatTime))).toEqual(times.map(formatTime));
});
