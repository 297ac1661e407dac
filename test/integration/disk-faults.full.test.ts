/** Injects failing and hanging fsync calls into one node under load. */
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { Cluster, ELECTION_MS, type Member } from "../support/cluster.ts";
import { canInject, FaultInjector } from "./fault-injector.ts";
import { until } from "../support/until.ts";
import { Writers } from "../support/writers.ts";

/** At least as long as any wait, so no condition is met because the hang ended. */
const HANG_MS = 120_000;

describe.skipIf(!canInject())("disk faults injected with strace", () => {
  let cluster: Cluster;
  let writers: Writers;
  beforeEach(async () => {
    cluster = await Cluster.start({ partitionable: true });
    writers = new Writers(cluster.members, 16);
    await writers.more(300);
  });
  afterEach(async () => {
    await writers.stop();
    await cluster[Symbol.asyncDispose]();
  });

  async function expectNoLostWrites(): Promise<void> {
    await writers.stop();
    for (const member of cluster.members) expect(await writers.missing(member)).toEqual([]);
  }

  async function expectExitAndRecovery(member: Member): Promise<void> {
    const injector = await FaultInjector.attach(member.process.pid, "error=EIO");
    const exit = await member.process.exited;
    await injector.detach();
    expect(exit).toMatchObject({ code: 1 });
    const line = /^cannot append to wal-\d+\.log: the disk has failed; /;
    expect(member.process.messages("fatal").filter((said) => line.test(said))).toHaveLength(1);
    await writers.more(300);
    member.start();
    await until(`${member.name} is ready`, () => member.isReady());
    await writers.more(100);
    await expectNoLostWrites();
  }

  test("a leader exits on a failed fsync, and no acknowledged write is lost", async () => {
    await expectExitAndRecovery(await cluster.leader());
  });

  test("a follower exits on a failed fsync, and the others keep serving", async () => {
    const [follower] = await cluster.followers();
    if (follower === undefined) throw new Error("no follower");
    await expectExitAndRecovery(follower);
  });

  test("a leader warns, steps down and stays a follower while its fsync hangs", async () => {
    const leader = await cluster.leader();
    const injector = await FaultInjector.attach(leader.process.pid, `delay_enter=${HANG_MS}000`);
    try {
      const hungAt = performance.now();
      const others = cluster.members.filter((member) => member !== leader);
      await until(
        "the leader steps down",
        async () => (await leader.status())?.role === "follower",
      );
      const roles = () => Promise.all(others.map(async (each) => (await each.status())?.role));
      await until("another node is the leader", async () => (await roles()).includes("leader"));
      expect((await leader.status())?.role).toBe("follower");
      await until("the old leader is not ready", async () => !(await leader.isReady()));
      const warning = /^the disk is not responding: a write has been pending for \d+ s$/;
      const hasWarned = (member: Member) =>
        member.process.messages("warn").some((line) => warning.test(line));
      await until("the old leader warns of its disk", () => hasWarned(leader));
      await writers.more(300);
      // During the hang, the node neither becomes leader again nor causes elections.
      const { term } = await now(others);
      await until("the delay has elapsed", () => performance.now() - hungAt > 8 * ELECTION_MS);
      expect((await now(others)).term).toBe(term);
      expect((await leader.status())?.role).toBe("follower");
    } finally {
      await injector.detach();
    }
    await until("the node is ready again", () => leader.isReady());
    await writers.more(100);
    await expectNoLostWrites();
  });

  test.each(["restarts", "has no link to it"])(
    "the others serve if the leader's disk hangs while a follower %s",
    async (fault) => {
      const leader = await cluster.leader();
      const [follower] = await cluster.followers();
      if (fault === "restarts") await follower.stop();
      else leader.proxy.cut(follower.name);
      const injector = await FaultInjector.attach(leader.process.pid, `delay_enter=${HANG_MS}000`);
      try {
        if (fault === "restarts") follower.start();
        await until("the old leader is not ready", async () => !(await leader.isReady()));
        await until("the follower is ready", () => follower.isReady());
        await writers.more(100);
      } finally {
        await injector.detach();
      }
      cluster.heal();
      await cluster.ready();
      await expectNoLostWrites();
    },
  );

  async function now(members: readonly Member[]): Promise<{ term: number }> {
    const statuses = await Promise.all(members.map((member) => member.status()));
    return { term: Math.max(...statuses.map((status) => status?.term ?? 0)) };
  }
});
