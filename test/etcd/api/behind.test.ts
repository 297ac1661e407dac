/** Calls of the etcd API on a node that is behind its leader. */
import { expect, onTestFinished, test, vi } from "vitest";
import { Lease, Watch } from "../../../src/etcd/proto/etcd_pb.ts";
import { Lock } from "../../../src/etcd/proto/lock_pb.ts";
import { Code } from "../../../src/net/grpc/status.ts";
import { until } from "../../support/until.ts";
import { startEtcdSite } from "./etcd-site.ts";
import { RpcClient } from "./rpc-client.ts";

const NO_LEADER = { code: Code.unavailable, message: "etcdserver: no leader" };
const REQUIRE_LEADER = { hasleader: "true" };

async function start() {
  const site = await startEtcdSite();
  const client = new RpcClient(site.url);
  onTestFinished(() => site.close());
  onTestFinished(() => client.close());
  for (const ID of [1n, 2n]) await client.call(Lease.method.leaseGrant, { ID, TTL: 600n });
  const { lag, locks } = site.service;
  const fallBehind = () => vi.spyOn(lag, "level", "get").mockReturnValue("behind");
  return { client, lag, queues: locks.queues, fallBehind };
}

test("a new watch is refused only if it requires a leader", async () => {
  const { client, fallBehind } = await start();
  fallBehind();
  const request = { requestUnion: { case: "createRequest", value: { key: Buffer.from("k") } } };
  const watch = (headers) => client.open(Watch.method.watch, headers).send(request);
  expect(await watch(REQUIRE_LEADER).ended()).toEqual(NO_LEADER);
  expect(await watch({}).response(0)).toMatchObject({ created: true, canceled: false });
});

test("a keep-alive does not get the error that makes etcd's client drop leases", async () => {
  const { client, fallBehind } = await start();
  fallBehind();
  const renewals = client.open(Lease.method.leaseKeepAlive, REQUIRE_LEADER).send({ ID: 1n });
  expect(await renewals.response(0)).toMatchObject({ TTL: 600n });
});

test("a lock waiter fails, and its key is deleted", async () => {
  const { client, lag, queues, fallBehind } = await start();
  const whenReached = vi.spyOn(lag, "whenReached");
  const lock = (lease) => client.call(Lock.method.lock, { name: Buffer.from("job"), lease });
  await lock(1n);
  const waiting = lock(2n);
  const [, notify] = await until("the call waits", () => whenReached.mock.lastCall ?? null);
  fallBehind();
  notify();
  expect(await waiting).toEqual(NO_LEADER);
  await until("the key is deleted", () => !queues.has("job/2"));
});

test("a new lock request is refused before it adds a key", async () => {
  const { client, lag, queues } = await start();
  vi.spyOn(lag, "level", "get").mockReturnValue("behindLeader");
  const request = { name: Buffer.from("job"), lease: 1n };
  expect(await client.call(Lock.method.lock, request)).toEqual(NO_LEADER);
  expect(queues.has("job/1")).toBe(false);
});
