/** The upload of a full backup beside overwrites. */
import { buffer } from "node:stream/consumers";
import { expect, onTestFinished, test, vi } from "vitest";
import { uploadBackup } from "../../src/backup/writing/backup-upload.ts";
import { nodeClock } from "../../src/lib/clock.nodejs.ts";
import { Lab, linearizable, putOf, within } from "../service/lab.ts";

/** Overwrites more than a backup may keep, before or after the target has read the state. */
async function uploadWithBurst(when, isCompacted = true) {
  const lab = await Lab.start(["n1"]);
  onTestFinished(() => lab.close());
  const { service } = await lab.leader();
  const objection = vi.fn(() => null);
  const write = async (_name, source, signal) => {
    if (when === "after") await buffer(source);
    for (const value of "abc") await service.write(putOf("k", value.repeat(1_000)), within(60_000));
    const { revision } = await service.write(putOf("other", ""), within(60_000));
    if (isCompacted) await service.write({ type: "compact", revision }, within(60_000));
    objection.mockClear();
    await expect.poll(() => signal.aborted || objection.mock.calls.length > 0).toBe(true);
    signal.throwIfAborted();
  };
  return uploadBackup({
    backup: await service.backups.begin(linearizable(60_000)),
    target: { write, storedBytes: (bytes) => bytes },
    clock: nodeClock,
    signal: new AbortController().signal,
    replacedBytesMax: 1_000,
    prepare: async () => {},
    isConfirmed: () => true,
    objection,
  });
}

test("a burst aborts a backup that still holds the state", async () => {
  await expect(uploadWithBurst("before")).rejects.toThrow("too slow for the current write rate");
});

test("a burst does not abort a backup that has read the state", async () => {
  expect(await uploadWithBurst("after")).toBeGreaterThan(0);
});

test("a burst that the history keeps anyway does not abort a backup", async () => {
  await expect(uploadWithBurst("before", false)).resolves.toBe(0);
});
