/** `quorate lock` ends its program before the lock expires, but not for a brief outage. */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeEach, expect, test } from "vitest";
import { faultyLink } from "../support/faulty-link.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { until } from "../support/until.ts";
import { CliFixture } from "./fixture.ts";

const cli = await CliFixture.start({ size: 3 });
const { cluster } = cli;
afterAll(() => cli.end());
beforeEach(async () => {
  for (const member of cluster.members) if (!member.isRunning) member.start();
  await cluster.ready();
});

/** Starts a holder whose link to the cluster then fails. The script gets a file as `$0`. */
async function cutOffHolder(name: string, script: string, flags: readonly string[] = []) {
  const state = { isCut: false };
  const link = await faultyLink((await cluster.leader()).url, () =>
    state.isCut ? "refuse" : undefined,
  );
  const log = join(temporaryFolder(), "log");
  const program = ["sh", "-c", script, log];
  const holder = cli.start(["lock", name, "-e", link.url, ...flags, "--", ...program]);
  await until("the program runs", () => existsSync(log));
  state.isCut = true;
  return { holder, log, state, read: () => readFileSync(log, "utf8") };
}

const WORK = "while printf a >>$0; do sleep 0.05; done";
/** Writes `a` until it is killed or the test ends, and `T` at each SIGTERM. */
const STUBBORN = `trap 'printf T >>$0' TERM; ${WORK}`;

test("a program gets SIGTERM, time to clean up, and SIGKILL before the next holder", async () => {
  const { holder, log, read } = await cutOffHolder("cut", STUBBORN);
  const next = cli.run(["lock", "cut", "--", "sh", "-c", "printf B >>$0; sleep 0.5", log]);
  expect([(await holder.ended).code, (await next).code]).toEqual([5, 0]);
  expect(read()).toMatch(/^a+Ta+B$/);
});

test("--grace lets a program outlive its lock", async () => {
  const { log, read } = await cutOffHolder("grace", STUBBORN, ["--ttl", "3s", "--grace", "1m"]);
  await cli.run(["lock", "grace", "--", "sh", "-c", "printf B >>$0", log]);
  await expect.poll(read).toMatch(/^a+Ta+Ba+$/);
});

test("a program that was stopped counts as failed, also if the lock is renewed", async () => {
  const script = `trap 'echo told; read go <$0.go; exit 0' TERM; mkfifo $0.go; ${WORK}`;
  const { holder, log, state } = await cutOffHolder("late", script, ["--grace", "1m"]);
  await holder.printed("told");
  state.isCut = false;
  writeFileSync(`${log}.go`, "\n");
  expect(await holder.ended).toMatchObject({
    code: 5,
    stderr: expect.stringMatching(/^quorate: the lock "late" may be lost: .*partial work$/m),
  });
});

test("the command ends with its lock, without a long attempt to release it", async () => {
  const { holder } = await cutOffHolder("ends", WORK, ["--ttl", "3s"]);
  expect(await holder.ended).toMatchObject({
    code: 5,
    stderr: expect.not.stringContaining("released"),
  });
});

const OUTAGES = {
  "a killed leader": async () => (await cluster.leader()).kill(),
  "a frozen leader": async () => (await cluster.leader()).process.signal("SIGSTOP"),
  "a rolling restart": async () => {
    for (const member of [await cluster.leader(), ...(await cluster.followers())]) {
      await member.stop();
      member.start();
      await cluster.ready();
    }
  },
};

test.for(Object.keys(OUTAGES))("the defaults outlast %s", { timeout: 120_000 }, async (name) => {
  const leader = await cluster.leader();
  const followers = await cluster.followers();
  const orders = [
    [leader, ...followers],
    [...followers, leader],
  ];
  const stop = join(temporaryFolder(), "stop");
  const script = `echo held; until [ -e ${stop} ]; do sleep 0.1; done`;
  const holders = orders.map((members, at) => {
    const endpoints = members.map(({ url }) => url).join(",");
    return cli.start(["lock", `${name} ${at}`, "-e", endpoints, "--", "sh", "-c", script]);
  });
  for (const holder of holders) await holder.printed("held");
  // The worst moment is just before a renewal, which is due after a third of the TTL.
  await sleep(2_800);
  await OUTAGES[name]();
  await sleep(10_000);
  if (leader.isRunning) leader.process.signal("SIGCONT");
  writeFileSync(stop, "");
  for (const holder of holders) expect(await holder.ended).toMatchObject({ code: 0, stderr: "" });
});
