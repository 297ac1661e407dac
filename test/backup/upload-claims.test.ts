/** Which of two members may upload the next part. */
import { expect, test } from "vitest";
import { UploadClaims } from "../../src/backup/writing/upload-claims.ts";

const TAIL = { lastLabel: "one.label", backupNames: "one.label 1" };
const INTERVAL_MS = 1_000;

function start(queueBytesMax = 4_000) {
  let now = 0;
  const members = ["n1", "n2"].map((id, at) => {
    const peerClaims = async () => {
      await Promise.resolve();
      return [members[1 - at].announced].filter(Boolean);
    };
    return new UploadClaims({
      source: { id, rank: () => at, peerClaims },
      settings: { partMs: INTERVAL_MS, queueBytesMax },
      clock: { now: () => now },
    });
  });
  const pass = async (intervals: number) => void (now += intervals * INTERVAL_MS);
  return { first: members[0], second: members[1], pass };
}

const fail = (member) =>
  member.upload(1_000, () => Promise.reject(new Error("full"))).catch(() => {});

test("one of two members that ask at the same moment uploads", async () => {
  const { first, second } = start();
  const results = await Promise.all([second.acquire(TAIL, 1), first.acquire(TAIL, 1)]);
  expect(results).toEqual([false, true]);
});

test("a claim holds only in its own location and generation", async () => {
  const { first, second } = start();
  await second.acquire(TAIL, 1);
  expect(await first.acquire(TAIL, 1)).toBe(false);
  expect(await first.acquire(TAIL, 2)).toBe(true);
  expect(await first.acquire({ lastLabel: "two.label", backupNames: "two.label" }, 1)).toBe(true);
});

test("a claim lasts longer on a slow link, but still expires", async () => {
  const { first, second, pass } = start();
  await first.acquire(TAIL, 1);
  await first.upload(1_000, () => pass(10));
  void first.upload(1_000, () => new Promise(() => {}));
  await pass(20);
  expect(await second.acquire(TAIL, 1)).toBe(false);
  await pass(20);
  expect(await second.acquire(TAIL, 1)).toBe(true);
});

test("one slow upload does not extend the claim for a tiny part", async () => {
  const { first, second, pass } = start();
  await first.acquire(TAIL, 1);
  await first.upload(10, () => pass(7));
  void first.upload(10, () => new Promise(() => {}));
  await pass(3);
  expect(await second.acquire(TAIL, 1)).toBe(true);
});

test("a member waits for only one attempt of a failing peer", async () => {
  const { first, second, pass } = start();
  for (const mayUpload of [false, true]) {
    await fail(first);
    await first.acquire(TAIL, 1);
    expect(await second.acquire(TAIL, 1)).toBe(mayUpload);
    await pass(1);
  }
});

test("parts grow on a fast link, and shrink after a failure", async () => {
  const { first, pass } = start();
  await first.upload(1_000, () => pass(0.1));
  expect(first.partBytes).toBe(4_000);
  await fail(first);
  expect(first.partBytes).toBe(1_000);
});

test("parts begin small, and reach their full size even if every request is slow", async () => {
  const { first, pass } = start(2 ** 28);
  for (const mebibytes of [1, 4, 16, 16]) {
    expect(first.partBytes).toBe(mebibytes * 2 ** 20);
    await first.upload(first.partBytes, () => pass(5));
  }
});

test("a small slow upload does not multiply the claim for a large part that hangs", async () => {
  const { first, second, pass } = start();
  await first.acquire(TAIL, 1);
  await first.upload(10, () => pass(2));
  void first.upload(1_000, () => new Promise(() => {}));
  await pass(30);
  expect(await second.acquire(TAIL, 1)).toBe(true);
});

test("a faster member takes over, and the slower one yields after its part", async () => {
  const { first, second } = start();
  await first.acquire(TAIL, 1);
  expect(await second.acquire(TAIL, 1, true)).toBe(true);
  expect(await second.acquire(TAIL, 1)).toBe(true);
  expect(await first.acquire(TAIL, 1)).toBe(false);
});
