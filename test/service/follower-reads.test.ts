/** Reads at a follower, with Raft's clock stopped: a read that waits for a timer never ends. */
import { expect, onTestFinished, test, vi } from "vitest";
import { keyFor, Lab, linearizable, putOf, within } from "./lab.ts";

async function start(names = ["n1", "n2", "n3"]) {
  const lab = await Lab.start(names);
  onTestFinished(() => lab.close());
  const follower = await lab.follower();
  const leader = await lab.leader();
  lab.stopClock();
  const writeAndRead = async (value, consistency = "linearizable") => {
    await leader.service.write(putOf("k", value), within());
    const call = { ...linearizable(), consistency };
    const read = await follower.service.reads.get(keyFor("k"), null, call);
    expect(Buffer.from(read.found.value).toString()).toBe(value);
    expect(read.consistency).toBe("linearizable");
  };
  return { lab, leader, follower, writeAndRead };
}

test.each(["linearizable", "lease"])("a %s read needs no heartbeat", async (consistency) => {
  const { lab, writeAndRead } = await start();
  lab.isLost = ({ type }) => type === "heartbeat" || type === "commit";
  await writeAndRead("v", consistency);
});

test("a request without a confirmation gets a round of heartbeats", async () => {
  const { leader, follower, writeAndRead } = await start();
  vi.spyOn(follower.node.forwardedReads, "request").mockReturnValue({ mayLease: false });
  const { seq } = leader.core.reads;
  await writeAndRead("v");
  expect(leader.core.reads.seq).toBeGreaterThan(seq);
});

test.each([3, 5])("reads after writes do not wait for the slowest of %i disks", async (count) => {
  const { lab, follower, writeAndRead } = await start(
    Array.from({ length: count }, (_, at) => `n${at + 1}`),
  );
  await writeAndRead("first");
  lab.isLost = ({ from, type }) => from === follower.id && type === "appended";
  const { messages } = follower.core.options.window;
  for (let at = 0; at < 2 * messages; at++) await writeAndRead(`v${at}`);
});

test("a quarantined node neither sends nor accepts a confirmation", async () => {
  const { leader, follower } = await start();
  const request = follower.node.forwardedReads.request(false);
  expect(leader.node.forwardedReads.confirm(follower.id, request)).toBeGreaterThan(0);
  follower.node.retire();
  expect(follower.node.forwardedReads.request(false).confirmation).toBeUndefined();
  leader.node.retire();
  expect(leader.node.forwardedReads.confirm(follower.id, request)).toBeNull();
});
