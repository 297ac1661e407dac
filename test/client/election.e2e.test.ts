/** Leader election through the client: campaigns, resignation and observers. */
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from "vitest";
import type { Leader } from "../../src/client/index.ts";
import { until } from "../support/until.ts";
import { sized } from "../support/sized.ts";
import {
  abortTimeOf,
  behindProxy,
  clientOf,
  clusterAndClient,
  deadUrls,
  failureOf,
  nowAfterDueTimers,
  LONG_TIMEOUT,
} from "./fixtures.ts";

let fixture: Awaited<ReturnType<typeof clusterAndClient>>;
let count = 0;
let name: string;

beforeAll(async () => {
  fixture = await clusterAndClient({ size: sized(1, 3) });
});
beforeEach(() => {
  name = `e/${++count}`;
});
afterAll(() => fixture.end());

/** Observes an election, and records each leader in order. */
async function leadersOf(election: string) {
  const seen: (Leader | null)[] = [];
  const observed = await fixture.client.election(election).observe();
  onTestFinished(() => observed.close());
  const reading = (async () => {
    for await (const leader of observed) seen.push(leader);
  })();
  return { observed, seen, reading };
}

function untilQueued(length: number): Promise<unknown> {
  const queue = { prefix: `locks/${encodeURIComponent(name)}/` };
  return until(
    "all candidates are queued",
    async () => (await fixture.client.count(queue)) === length,
  );
}

test("the next candidate leads after a resignation, and observers see each leader", async () => {
  const { client } = fixture;
  const { observed, seen, reading } = await leadersOf(name);
  expect(observed.value).toBeNull();
  const sees = (candidate: string) =>
    until(`${candidate} is seen`, () => seen.at(-1)?.candidate === candidate);
  const alice = await client.election(name).campaign("alice");
  await sees("alice");
  const waiting = client.election(name).campaign("bob");
  await untilQueued(2);
  await alice.resign();
  const bob = await waiting;
  expect(bob.token).toBeGreaterThan(alice.token);
  expect(await client.txn({ compare: [bob.guard] })).toMatchObject({ succeeded: true });
  expect(await client.txn({ compare: [alice.guard] })).toMatchObject({ succeeded: false });
  await sees("bob");
  await bob[Symbol.asyncDispose]();
  await until("there is no leader", () => seen.at(-1) === null);
  observed.close();
  await reading;
  // Joining the queue must not notify observers. There may be a null between two leaders.
  const candidates = seen.flatMap((leader) => leader?.candidate ?? []);
  expect(candidates).toEqual(["alice", "bob"]);
});

test("a partitioned leader's signal aborts before another candidate leads", async () => {
  const { proxy, endpoint } = await behindProxy(fixture.cluster.members[0]);
  const alice = await clientOf({ endpoints: [endpoint] })
    .election(name)
    .campaign("alice", { ttlMs: 2_000 });
  const aborted = abortTimeOf(alice);
  const waiting = fixture.client.election(name).campaign("bob");
  proxy.dropRequests("");
  await waiting;
  const ledAt = await nowAfterDueTimers();
  expect(await aborted).toBeLessThan(ledAt);
  expect(() => alice.throwIfLost()).toThrow(/LOCK_LOST|may be lost/);
});

test("a campaign retries during an outage, but fails if the client never connected", async () => {
  const [dead = ""] = await deadUrls(1);
  const unreachable = clientOf({ endpoints: [dead], timeoutMs: 1_000 });
  const failure = await failureOf(unreachable.election(name).campaign("alice"));
  expect(failure).toMatchObject({ code: "UNREACHABLE" });

  const { proxy, endpoint } = await behindProxy(fixture.cluster.members[0]);
  const election = clientOf({ endpoints: [endpoint], timeoutMs: 1_000 }).election(name);
  await (await election.campaign("alice")).resign(LONG_TIMEOUT);
  const port = Number(new URL(endpoint).port);
  proxy.close();
  let hasEnded = false;
  const campaign = election.campaign("alice").finally(() => (hasEnded = true));
  const gaveUpAt = performance.now() + 2_500; // Waits for more than twice the client's timeout.
  await until("the call timeout has passed", () => performance.now() > gaveUpAt);
  expect(hasEnded).toBe(false);
  await proxy.listen(port);
  await (await campaign).resign(LONG_TIMEOUT);
});

test("a queued candidate keeps campaigning through an outage, and then wins", async () => {
  const { client } = fixture;
  const alice = await client.election(name).campaign("alice");
  const { proxy, endpoint } = await behindProxy(fixture.cluster.members[0]);
  const standby = clientOf({ endpoints: [endpoint], timeoutMs: 1_000 });
  let hasEnded = false;
  const campaign = standby.election(name).campaign("bob");
  void Promise.allSettled([campaign]).then(() => (hasEnded = true));
  await untilQueued(2);
  proxy.close();
  const gaveUpAt = performance.now() + 2_000;
  await until("the call timeout has passed", () => performance.now() > gaveUpAt);
  expect(hasEnded).toBe(false);
  await proxy.listen(Number(new URL(endpoint).port));
  await alice.resign();
  await (await campaign).resign(LONG_TIMEOUT);
});

test("observers do not report a dead candidate at the head of the queue as leader", async () => {
  const { client } = fixture;
  const alice = await client.election(name).campaign("alice");
  const early = await leadersOf(name);
  const deadKey = `locks/${encodeURIComponent(name)}/dead`;
  await client.put(deadKey, "dead", { ttlMs: 600_000 });
  const waiting = client.election(name).campaign("bob");
  await untilQueued(3);
  await alice.resign();
  await until("there is no leader", () => early.observed.value === null);
  const late = await leadersOf(name);
  expect(late.observed.value).toBeNull();
  await client.delete(deadKey);
  const bob = await waiting;
  await until("both observers see a leader", () =>
    [early, late].every(({ seen }) => seen.at(-1) !== null),
  );
  expect(early.seen.map((leader) => leader?.candidate)).toEqual(["alice", undefined, "bob"]);
  expect(late.seen.map((leader) => leader?.candidate)).toEqual([undefined, "bob"]);
  await bob.resign();
});

test("an aborted campaign rejects with the signal's reason", async () => {
  const leading = await fixture.client.election(name).campaign("alice");
  const stop = new AbortController();
  const reason = new Error("enough");
  const waiting = fixture.client.election(name).campaign("bob", { signal: stop.signal });
  stop.abort(reason);
  await expect(waiting).rejects.toBe(reason);
  await leading.resign();
});
