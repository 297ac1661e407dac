/** Reads that rely on the leader lease (`consistency=lease`). */
import { afterEach, describe, expect, test } from "vitest";
import { Lab, type LabNode } from "../service/lab.ts";
import { failureIn, type Reply, Site } from "./site.ts";
import { eventually } from "../support/until.ts";

/** Shorter than the test cluster's election timeout. */
const LEASE_MS = 200;

let lab: Lab;
const sites: Site[] = [];

afterEach(async () => {
  for (const site of sites.splice(0)) await site.close();
  await lab.close();
});

function siteOf(node: LabNode): Site {
  const site = new Site(node.id);
  site.gate.serve(node.service);
  sites.push(site);
  return site;
}

async function start(leaseMs: number): Promise<{ leader: Site; follower: Site; node: LabNode }> {
  lab = await Lab.start(["n1", "n2", "n3"], { leaseMs });
  const node = await lab.leader();
  const leader = siteOf(node);
  await leader.send("/keys/k/", { method: "PUT", body: { value: "v" } });
  const follower = siteOf(await lab.follower());
  // Catch up now: once the clock is stopped, no heartbeat delivers the commit index.
  await follower.send("/keys/k/");
  return { leader, follower, node };
}

const PATHS = ["/keys/k/", "/v1/kv/k", "/v1/kv?prefix=k", "/v1/kv?prefix=k&count_only"];

function leased(site: Site, path = "/keys/k/", timeout = "30s"): Promise<Reply> {
  const sign = path.includes("?") ? "&" : "?";
  return site.send(`${path}${sign}consistency=lease&timeout=${timeout}`);
}

/** Gives the leader a lease that does not expire, however slow the machine is. */
async function holdLease(leader: Site): Promise<void> {
  await eventually(async () => {
    lab.stopClock();
    const mode = modeOf(await leased(leader));
    if (mode !== "200 lease") lab.resumeClock();
    expect(mode).toBe("200 lease");
  });
}

/** Checks the responses to `ask` while the leader has a lease but cannot reach a quorum. */
async function expectWithoutQuorum(
  leader: Site,
  ask: () => Promise<readonly Reply[]>,
  expected: string,
) {
  await holdLease(leader);
  lab.isLost = ({ type }) => type === "heartbeatResponse";
  const replies = await ask();
  expect([...new Set(replies.map(modeOf))]).toEqual([expected]);
}

/** Returns a read's status and reported consistency. */
function modeOf({ status, headers }: Reply): string {
  return `${status} ${headers["quorate-consistency"] ?? ""}`;
}

describe("with a lease", () => {
  test("the leader serves reads without a quorum, and reports consistency lease", async () => {
    const { leader } = await start(LEASE_MS);
    const batch = { method: "POST", body: { keys: ["k"] } } as const;
    const ask = () =>
      Promise.all([
        ...PATHS.map((path) => leased(leader, path)),
        leader.send("/v1/batch/get?consistency=lease", batch),
      ]);
    await expectWithoutQuorum(leader, ask, "200 lease");
    const asked = await leader.send("/keys/k/?timeout=30ms");
    expect(failureIn(asked)).toMatchObject({ status: 504, code: "READ_TIMEOUT" });
  });

  test("a follower gets a read index from the leader's lease", async () => {
    const { leader, follower } = await start(LEASE_MS);
    const ask = async () => {
      lab.calls.length = 0;
      return [await leased(follower)];
    };
    await expectWithoutQuorum(leader, ask, "200 lease");
    expect(lab.calls.map(({ type }) => type)).toEqual(["readIndex"]);
  });

  test("a linearizable read needs a quorum, even when batched with a lease read", async () => {
    const { leader, follower } = await start(LEASE_MS);
    await holdLease(leader);
    const [byLease, plain] = await Promise.all([leased(leader), leader.send("/keys/k/")]);
    expect([byLease, plain].map(modeOf)).toEqual(["200 lease", "200 linearizable"]);
    // Both reads share one request to the leader, which confirms with a quorum for both.
    const both = await Promise.all([leased(follower), follower.send("/keys/k/")]);
    expect(both.map(modeOf)).toEqual(["200 linearizable", "200 linearizable"]);
  });

  test("reads fail after the lease expires", async () => {
    const { leader, node } = await start(LEASE_MS);
    await eventually(async () => expect(modeOf(await leased(leader))).toBe("200 lease"));
    lab.cut(node.id);
    const end = performance.now() + 2 * LEASE_MS;
    await eventually(() => expect(performance.now()).toBeGreaterThan(end));
    const late = await leased(leader, "/keys/k/", "50ms");
    expect([503, 504]).toContain(late.status);
  });

  test("a leader stops using its lease during a leadership transfer", async () => {
    const { leader, node } = await start(LEASE_MS);
    await holdLease(leader);
    // Drop timeoutNow, so that the transfer stays pending.
    lab.isLost = ({ type }) => type === "timeoutNow";
    node.node.transfer(null, () => {});
    const read = await leased(leader);
    expect(modeOf(read)).toBe("200 linearizable");
  });
});

test("without a leader lease, consistency=lease falls back to linearizable", async () => {
  const { leader, follower } = await start(0);
  for (const site of [leader, follower]) {
    for (const path of PATHS) expect(modeOf(await leased(site, path))).toBe("200 linearizable");
  }
});

test("max_stale is rejected except for stale reads", async () => {
  const { leader } = await start(0);
  const reply = await leader.send("/keys/k/?consistency=lease&max_stale=1s");
  expect(failureIn(reply)).toMatchObject({ status: 400, code: "INVALID_PARAM" });
});
