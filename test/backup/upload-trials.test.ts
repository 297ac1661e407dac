/** When a waiting member measures its own link, and when it finds itself faster than its peers. */
import { expect, test } from "vitest";
import { UploadTrials } from "../../src/backup/writing/upload-trials.ts";

const INTERVAL_MS = 1_000;
const MIB = 2 ** 20;
const ROUND_TRIP_MS = 10;

/** Peers archive a large backlog. Speeds are in MiB for each interval. */
function start() {
  const clock = { ms: 0, now: () => clock.ms };
  const settings = { backupMs: 3_600_000, partMs: INTERVAL_MS, queueBytesMax: 8 * MIB };
  const trials = new UploadTrials({ bytes: 1e12, lastIndex: 1e6 }, { settings, clock });
  let end = { generation: 1, index: 0, offset: 0 };
  const sent = { bytes: 0 };
  /** Resolves to the number of ticks after which this member takes over, or to null. */
  const wait = async (ticks: number, { own, peers, latencyMs = ROUND_TRIP_MS }) => {
    const pass = (ms: number) => {
      clock.ms += ms;
      end = { ...end, offset: end.offset + (peers * MIB * ms) / INTERVAL_MS };
    };
    for (let tick = 1; tick <= ticks; tick++) {
      pass(INTERVAL_MS);
      if (trials.isFaster(end)) return tick;
      trials.noteRefusal(end);
      const bytes = trials.dueBytes(end, latencyMs);
      if (bytes === null) continue;
      sent.bytes += bytes;
      const ms = latencyMs + (bytes / MIB / own) * INTERVAL_MS;
      await trials.run(end, { ...end, offset: end.offset + bytes }, async () => pass(ms));
      if (trials.isFaster(end)) return tick;
      trials.noteRefusal(end);
    }
    return null;
  };
  return { wait, sentShare: () => sent.bytes / end.offset };
}

test.for([0, 0.5])("a fast member replaces peers with a speed of %d", async (peers) => {
  expect(await start().wait(3, { own: 10, peers })).toBe(3);
});

test.for([0.5, 1])("a member at %d times its peers' speed leaves the work to them", async (own) => {
  const { wait, sentShare } = start();
  expect(await wait(200, { own, peers: 1 })).toBeNull();
  expect(sentShare()).toBeLessThan(0.1);
});

test("the past speed of the peers does not hide that they have become slow", async () => {
  const { wait } = start();
  await wait(100, { own: 10, peers: 10 });
  expect(await wait(6, { own: 10, peers: 1 })).not.toBeNull();
});

test("a member notices that its own link has recovered", async () => {
  const { wait } = start();
  await wait(100, { own: 0.1, peers: 0.1 });
  expect(await wait(20, { own: 10, peers: 0.1 })).not.toBeNull();
});

test("latency does not hide a member's bandwidth", async () => {
  expect(await start().wait(20, { own: 100, peers: 1, latencyMs: 300 })).not.toBeNull();
});
