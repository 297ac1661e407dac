/** A partitioned node fails etcd calls, so that clients move to another node. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { CallAccess } from "../../../src/etcd/api/access.ts";
import { Election } from "../../../src/etcd/proto/election_pb.ts";
import { KV, Lease, Maintenance, Watch } from "../../../src/etcd/proto/etcd_pb.ts";
import { Health } from "../../../src/etcd/proto/health_pb.ts";
import { Lock } from "../../../src/etcd/proto/lock_pb.ts";
import { eventually } from "../../support/until.ts";
import { type EtcdSite, startEtcdFollower } from "./etcd-site.ts";
import { RpcClient } from "./rpc-client.ts";

const REQUIRED = { hasleader: "true" };
const NO_LEADER = { code: 14, message: "etcdserver: no leader" };
const key = Buffer.from("k");
const createRequest = { requestUnion: { case: "createRequest", value: { key } } } as const;

let site: EtcdSite;
let client: RpcClient;

beforeAll(async () => {
  site = await startEtcdFollower();
  client = new RpcClient(site.url);
});

afterAll(async () => {
  client.close();
  await site.close();
});

function post(path: string, body: object, headers: Record<string, string>) {
  return fetch(`${site.url}/v3/${path}`, { method: "POST", body: JSON.stringify(body), headers });
}

function begin(method, request, headers = {}) {
  const call = client.open(method, headers).send(request);
  call.stream.end();
  return call;
}

test("a follower that can reach the leader but receives nothing from it is not ready", async () => {
  const readiness = async () => (await site.site.send("/readyz/linearizable_read")).text;
  expect(await readiness()).toBe("ok\n");
  site.lab.isLost = ({ to }) => to === site.node.id;
  await eventually(() => expect(site.service.raftStatus().lastContactMs).toBeGreaterThan(50));
  expect(await readiness()).toMatch(/^\[-\]linearizable_read failed: /);
  site.lab.isLost = () => false;
  await site.lab.leader();
});

test("a partition fails pending keep-alives and require-leader calls, but no others", async () => {
  const name = Buffer.from("lock");
  await client.call(Lock.method.lock, { name });
  const lock = begin(Lock.method.lock, { name }, REQUIRED);
  const observe = begin(Election.method.observe, { name }, REQUIRED);
  const watch = begin(Watch.method.watch, createRequest, REQUIRED);
  const leaderOptional = begin(Watch.method.watch, createRequest);
  const idle = client.open(Lease.method.leaseKeepAlive, REQUIRED).send({ ID: 1n });
  const busy = client.open(Lease.method.leaseKeepAlive, REQUIRED).send({ ID: 1n });
  const byGateway = await post(
    "watch",
    { create_request: { key: "aw==" } },
    {
      "grpc-metadata-hasleader": "true",
    },
  );
  await Promise.all([observe, watch, leaderOptional, idle, busy].map((call) => call.response(0)));
  // The second lock request is waiting once its watch exists.
  await eventually(() => expect(site.service.watches.count).toBe(5));

  site.lab.cut(site.node.id);
  busy.send({ ID: 1n });
  expect(await busy.ended()).toEqual({ code: 14, message: "etcdserver: leader changed" });
  for (const call of [lock, observe, watch, idle]) expect(await call.ended()).toEqual(NO_LEADER);
  const lines = (await byGateway.text()).trim().split("\n");
  expect(JSON.parse(lines.at(-1) ?? "")).toEqual({ error: NO_LEADER });
  await eventually(() => expect(site.service.watches.count).toBe(1));
  expect(leaderOptional.status).toBeNull();
});

test("every method rejects a require-leader call before its first request", async () => {
  for (const { method } of site.methods.values()) {
    expect(await client.open(method, REQUIRED).ended(), method.name).toEqual(NO_LEADER);
  }
  const response = await post("kv/put", {}, { "grpc-metadata-hasleader": "true" });
  expect([response.status, await response.json()]).toEqual([503, NO_LEADER]);
});

test("serializable reads and Status work, and Status reports the missing leader", async () => {
  const range = await client.call(KV.method.range, { key, serializable: true });
  expect(range).toMatchObject({ count: 0n });
  const status = await client.call(Maintenance.method.status, {});
  expect(status).toMatchObject({ leader: 0n, errors: [NO_LEADER.message] });
});

test("the server caps long timeouts, and a read fails early enough for a retry", async () => {
  const access = new CallAccess(site.site.gate);
  expect(access.waitMs(KV.method.put, 60_000)).toBe(5_000 + 2 * site.service.electionMs);
  expect(access.waitMs(KV.method.put, 4_000)).toBe(4_000);
  expect(access.waitMs(KV.method.range, 4_000)).toBe(2_000);
  const read = begin(KV.method.range, { key }, { "grpc-timeout": "40m" });
  expect(await read.ended()).toEqual(NO_LEADER);
});

test("the gateway ends a call at its deadline", async () => {
  const response = await post("kv/put", { key: "aw==" }, { "grpc-timeout": "20m" });
  expect(response.status).toBe(504);
  expect(await response.json()).toEqual({ code: 4, message: "context deadline exceeded" });
});

test("liveness probes pass, and readiness probes fail", async () => {
  const get = async (path: string) => {
    const { status, text } = await site.site.send(path);
    return [status, text];
  };
  expect(await get("/health")).toEqual([503, '{"health":"false","reason":"RAFT NO LEADER"}']);
  expect(await get("/readyz/linearizable_read")).toEqual([
    503,
    "[-]linearizable_read failed: etcdserver: no leader\n\n",
  ]);
  expect((await get("/readyz"))[0]).toBe(503);
  for (const path of ["/health?serializable=true", "/livez", "/readyz?exclude=linearizable_read"]) {
    expect((await get(path))[0], path).toBe(200);
  }
  expect(await client.call(Health.method.check, {})).toMatchObject({ status: 1 });
});
