/** Elections through the client: one process leads, and others know who. */
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from "vitest";
import type { Leader } from "../../src/client/index.ts";
import { until } from "../support/until.ts";
import { sized } from "../support/sized.ts";
import {
  abortOf,
  behindProxy,
  clientOf,
  clusterAndClient,
  deadUrls,
  failureOf,
  nowAfterDueTimers,
  PATIENT,
} from "./faces.ts";

let site: Awaited<ReturnType<typeof clusterAndClient>>;
let count = 0;
let name: string;

beforeAll(async () => {
  site = await clusterAndClient({ size: sized(1, 3) });
});
beforeEach(() => {
  name = `e/${++count}`;
});
afterAll(() => site.end());

/** Who led, in order, from now on. */
async function leadersOf(election: string) {
  const seen: (Leader | null)[] = [];
  const observed = await site.client.election(election).observe();
  onTestFinished(() => observed.close());
  const reading = (async () => {
    for await (const leader of observed) seen.push(leader);
  })();
  return { observed, seen, reading };
}

test("one leads until it resigns, the next one follows, and observers see each", async () => {
  const { client } = site;
  const { observed, seen, reading } = await leadersOf(name);
  expect(observed.value).toBeNull();
  const sees = (candidate: string) =>
    until(`${candidate} is seen`, () => seen.at(-1)?.candidate === candidate);
  const alice = await client.election(name).campaign("alice");
  await sees("alice");
  const waiting = client.election(name).campaign("bob");
  const queue = { prefix: `locks/${encodeURIComponent(name)}/` };
  await until("bob waits", async () => (await client.count(queue)) === 2);
  await alice.resign();
  const bob = await waiting;
  expect(bob.token).toBeGreaterThan(alice.token);
  expect(await client.txn({ compare: [bob.guard] })).toMatchObject({ succeeded: true });
  expect(await client.txn({ compare: [alice.guard] })).toMatchObject({ succeeded: false });
  await sees("bob");
  await bob[Symbol.asyncDispose]();
  await until("nobody leads", () => seen.at(-1) === null);
  observed.close();
  await reading;
  // Not told again when others join the queue. Between two leaders there may be none.
  const candidates = seen.flatMap((leader) => leader?.candidate ?? []);
  expect(candidates).toEqual(["alice", "bob"]);
});

test("a leader that is cut off is told before another one leads", async () => {
  const { proxy, endpoint } = await behindProxy(site.cluster.members[0]);
  const alice = await clientOf({ endpoints: [endpoint] })
    .election(name)
    .campaign("alice", { ttlMs: 2_000 });
  const aborted = abortOf(alice);
  const waiting = site.client.election(name).campaign("bob");
  proxy.loseRequests("");
  await waiting;
  const ledAt = await nowAfterDueTimers();
  expect(await aborted).toBeLessThan(ledAt);
  expect(() => alice.throwIfLost()).toThrow(/LOCK_LOST|may be lost/);
});

test("the first campaign says that no node answers, and later ones outlive that", async () => {
  const [dead = ""] = await deadUrls(1);
  const hopeless = clientOf({ endpoints: [dead], timeoutMs: 1_000 });
  const failure = await failureOf(hopeless.election(name).campaign("alice"));
  expect(failure).toMatchObject({ code: "UNREACHABLE" });

  const { proxy, endpoint } = await behindProxy(site.cluster.members[0]);
  const election = clientOf({ endpoints: [endpoint], timeoutMs: 1_000 }).election(name);
  await (await election.campaign("alice")).resign(PATIENT);
  const port = Number(new URL(endpoint).port);
  proxy.close();
  let hasEnded = false;
  const campaign = election.campaign("alice").finally(() => (hasEnded = true));
  const gaveUpAt = performance.now() + 2_500; // More than twice the time of a call.
  await until("a call would have failed", () => performance.now() > gaveUpAt);
  expect(hasEnded).toBe(false);
  await proxy.listen(port);
  await (await campaign).resign(PATIENT);
});

test("a campaign ends by its signal", async () => {
  const leading = await site.client.election(name).campaign("alice");
  const stop = new AbortController();
  const reason = new Error("enough");
  const waiting = site.client.election(name).campaign("bob", { signal: stop.signal });
  stop.abort(reason);
  await expect(waiting).rejects.toBe(reason);
  await leading.resign();
});
