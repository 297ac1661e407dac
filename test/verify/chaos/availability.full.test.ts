/** Writes resume after the leader fails, and a paused follower causes no needless election. */
import { afterEach, beforeEach, expect, test } from "vitest";
import { Cluster, type Member } from "../../support/cluster.ts";
import { until } from "../../support/until.ts";
import { Writers } from "../../support/writers.ts";

const KILLS = 10;
const PAUSES = 4;
const PAUSE_MS = 1_000;

let cluster: Cluster;
let writers: Writers;
beforeEach(async () => {
  cluster = await Cluster.start();
  writers = new Writers(cluster.members, 16);
  await writers.more(200);
});
afterEach(async () => {
  await writers.stop();
  await cluster[Symbol.asyncDispose]();
});

async function termOf(member: Member): Promise<number> {
  const status = await until(`${member.name} responds`, () => member.status());
  return status.term;
}

test("no acknowledged write is lost when the leader is killed ten times", async () => {
  for (let i = 0; i < KILLS; i++) {
    const leader = await cluster.leader();
    const killedAt = performance.now();
    await leader.kill();
    const isAfter = ({ at }: { at: number }) => at > killedAt + 1;
    await until("writes are acknowledged again", () => writers.acknowledged.some(isAfter));
    await writers.more(100);
    leader.start();
    await until("the killed node is ready", () => leader.isReady());
  }
  await writers.stop();
  for (const member of cluster.members) expect(await writers.missing(member)).toEqual([]);
});

test("pausing a follower for a second causes no election", async () => {
  const leader = await cluster.leader();
  const term = await termOf(leader);
  for (let i = 0; i < PAUSES; i++) {
    for (const follower of await cluster.followers()) {
      follower.process.signal("SIGSTOP");
      const pausedAt = performance.now();
      await until("the pause has elapsed", () => performance.now() - pausedAt > PAUSE_MS);
      follower.process.signal("SIGCONT");
      const isFollowing = async () => (await follower.status())?.leader === leader.name;
      await until(`${follower.name} follows`, isFollowing);
    }
    await writers.more(50);
  }
  expect((await cluster.leader()).name).toBe(leader.name);
  expect(await termOf(leader)).toBe(term);
});
