/** Corrupts the memory of one node. That node is quarantined, and the others keep serving. */
import { appendFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { call, get, keyUrl, put } from "../support/client.ts";
import { Cluster, type Member } from "../support/cluster.ts";
import { until } from "../support/until.ts";

const VALUE = "flipped-value";
const VERSION = "flipped-version";
const LINE = /state differs from the majority's .*o rebuild/;

let cluster: Cluster;
beforeEach(async () => {
  cluster = await Cluster.start({ imports: ["test/integration/flipped-bit.ts"] });
});
afterEach(() => cluster[Symbol.asyncDispose]());

/** The result of a stale read, which does not involve other nodes. */
async function staleRead(member: Member): Promise<{ status: number; code: unknown }> {
  const { status, body } = await call(`${keyUrl(member, "any")}?consistency=stale`);
  return { status, code: body["code"] };
}

/** Waits until the node refuses to serve. */
async function waitForQuarantine(member: Member): Promise<void> {
  // The port is closed while the node starts.
  const isCorrupt = async () => {
    const answer = await staleRead(member).catch(() => null);
    return answer?.code === "CORRUPT";
  };
  await until(`${member.name} is quarantined`, isCorrupt);
}

function othersThan(member: Member): readonly Member[] {
  return cluster.members.filter((other) => other !== member);
}

async function expectQuarantined(member: Member): Promise<void> {
  expect(await staleRead(member)).toEqual({ status: 503, code: "CORRUPT" });
  const write = await call(keyUrl(member, "any"), { method: "POST", body: { value: "v" } });
  expect(write).toMatchObject({ status: 503, body: { code: "CORRUPT", outcome: "not_applied" } });
  expect(String(write.body["error"])).toMatch(LINE);
  expect(await member.isReady()).toBe(false);
  const ready = await fetch(`${member.url}/readyz?verbose`);
  expect(await ready.text()).toMatch(/^\[-\] same-state: this node's state differs/m);
  // A node that has just started reports no role until it has caught up.
  await until("the node is a follower", async () => (await member.status())?.role === "follower");
  const errors = () => member.process.messages("error");
  await until("the divergence is logged", () => errors().some((line) => LINE.test(line)));
}

async function expectServing(members: readonly Member[]): Promise<void> {
  for (const member of members) {
    await until(`${member.name} is ready`, () => member.isReady());
    await put(member, "after", member.name);
    expect(await get(member, "after")).toBe(member.name);
    expect(member.process.messages("error")).toEqual([]);
  }
}

test("a follower with a corrupted value is quarantined even if the cluster is idle", async () => {
  const [victim, other] = await cluster.followers();
  if (victim === undefined || other === undefined) throw new Error("no followers");
  await put(other, VALUE, "a");
  expect(await get(victim, VALUE)).toBe("a");

  victim.process.signal("SIGUSR2");
  await waitForQuarantine(victim);
  await expectQuarantined(victim);
  await expectServing(othersThan(victim));
  expect(await get(other, VALUE)).toBe("a");
});

test("a corrupted leader steps down and is quarantined, and the others serve", async () => {
  const victim = await cluster.leader();
  await put(victim, VALUE, "a");

  victim.process.signal("SIGUSR2");
  await waitForQuarantine(victim);
  await expectQuarantined(victim);
  const others = othersThan(victim);
  await expectServing(others);
  expect(others).toContain(await cluster.leader());
  for (const member of others) expect(await get(member, VALUE)).toBe("a");
});

test("a follower that applies a write differently is quarantined under load", async () => {
  const [victim, other] = await cluster.followers();
  if (victim === undefined || other === undefined) throw new Error("no followers");
  await put(other, VERSION, "a");
  await get(victim, VERSION);
  let isOver = false;
  const load = (async () => {
    for (let i = 0; !isOver; i++) await put(other, `load/${i % 100}`, String(i));
  })();

  victim.process.signal("SIGUSR2");
  await put(other, VERSION, "b");
  await waitForQuarantine(victim);
  isOver = true;
  await load;
  await expectQuarantined(victim);
  await expectServing(othersThan(victim));
});

test("quarantine survives a restart, and ends when the data directory is wiped", async () => {
  const [victim, other] = await cluster.followers();
  if (victim === undefined || other === undefined) throw new Error("no followers");
  await put(other, VALUE, "a");
  await get(victim, VALUE);
  victim.process.signal("SIGUSR2");
  await waitForQuarantine(victim);
  await victim.process.waitForLog(/the quarantine is saved on disk/);

  await victim.kill();
  victim.start();
  await waitForQuarantine(victim);
  await expectQuarantined(victim);
  await victim.stop();

  // The quarantine holds even if its file is damaged.
  appendFileSync(join(victim.dataDir, "quarantine.txt"), new Uint8Array([0, 255, 10]));
  victim.start();
  await waitForQuarantine(victim);
  await victim.kill();

  victim.wipe();
  victim.start();
  await cluster.ready();
  expect(await get(victim, VALUE)).toBe("a");
  expect((await staleRead(victim)).status).toBe(200);
});

test("if no majority agrees on a state hash, divergence is logged without quarantine", async () => {
  const leader = await cluster.leader();
  const [victim, third] = await cluster.followers();
  if (victim === undefined || third === undefined) throw new Error("no followers");
  await put(leader, VALUE, "a");
  await get(victim, VALUE);
  await third.kill();

  victim.process.signal("SIGUSR2");
  await leader.process.waitForLog(/the members' states differ, and none has a majority/);
  for (const member of [leader, victim]) expect((await staleRead(member)).status).toBe(200);

  third.start();
  await waitForQuarantine(victim);
  await until("the third node is ready", () => third.isReady());
  expect((await staleRead(leader)).status).toBe(200);
});
