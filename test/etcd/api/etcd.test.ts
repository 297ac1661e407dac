/** The etcd v3 API of a real node, through gRPC, the JSON gateway and an etcd client library. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { Etcd3 } from "etcd3";
import { Election } from "../../../src/etcd/proto/election_pb.ts";
import { KV, Lease, Maintenance, Watch } from "../../../src/etcd/proto/etcd_pb.ts";
import { Lock } from "../../../src/etcd/proto/lock_pb.ts";
import { must } from "../../../src/lib/assert.ts";
import { call } from "../../support/client.ts";
import { Cluster } from "../../support/cluster.ts";
import { until } from "../../support/until.ts";
import { runSteps } from "./run-steps.ts";
import { RpcClient } from "./rpc-client.ts";

let cluster: Cluster;
let url: string;
let client: RpcClient;
beforeAll(async () => {
  cluster = await Cluster.start({ size: 1 });
  url = cluster.members[0]?.url ?? "";
  // A new cluster needs about a second to confirm that all members support these commands.
  const body = JSON.stringify({ key: "eA==", ignore_lease: true });
  const isKnown = async () => (await fetch(`${url}/v3/kv/put`, { method: "POST", body })).status;
  await until("a read of x fails with 400", async () => (await isKnown()) === 400);
});
afterAll(() => cluster[Symbol.asyncDispose]());
beforeEach(() => {
  client = new RpcClient(url);
});
afterEach(() => client.close());

const bytes = (text: string) => Buffer.from(text);
/** The node's stderr, where Node.js would warn about leaked listeners. */
const warnings = () => cluster.members[0]?.process.stderr;
const ALL = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) };

test("an empty database reports a nonzero size, because etcdctl divides by it", async () => {
  const status = await client.call(Maintenance.method.status, {});
  expect(status).toMatchObject({ header: { revision: 1n }, dbSize: 1n, dbSizeInUse: 1n });
  const hash = await client.call(Maintenance.method.hashKV, {});
  expect(hash).toMatchObject({ compactRevision: -1n, hashRevision: 1n });
});

// This test depends on absolute revisions, so it must run before any other write.
test("responses match those recorded from etcd, including revisions", async () => {
  const recorded: unknown = JSON.parse(
    readFileSync(join(import.meta.dirname, "recorded.json"), "utf8"),
  );
  expect(await runSteps(url)).toEqual(recorded);
});

describe("one store for both APIs", () => {
  test("a key written through HTTP is visible through gRPC with the same revision", async () => {
    await call(`${url}/keys/color/`, { method: "POST", body: { value: "blue" } });
    const found = await client.call(KV.method.range, { key: bytes("color") });
    const { headers } = await call(`${url}/keys/color/`);
    expect(found).toMatchObject({ kvs: [{ value: bytes("blue"), version: 1n }] });
    const [kv] = "kvs" in found ? found.kvs : [];
    expect(String(kv?.modRevision)).toBe(headers["quorate-revision"]);
  });

  test("a key with a ttl has a lease", async () => {
    await call(`${url}/v1/kv/short`, { method: "PUT", body: { value: "x", ttl: 60 } });
    const found = await client.call(KV.method.range, { key: bytes("short") });
    const lease = "kvs" in found ? (found.kvs[0]?.lease ?? 0n) : 0n;
    const left = await client.call(Lease.method.leaseTimeToLive, { ID: lease, keys: true });
    expect(left).toMatchObject({ grantedTTL: 60n, keys: [bytes("short")] });
  });
});

describe("a watch", () => {
  test("reports each change with its previous value, and can be cancelled", async () => {
    const watch = client.open(Watch.method.watch);
    const createRequest = { key: bytes("w/"), rangeEnd: bytes("w0"), prevKv: true };
    watch.send({ requestUnion: { case: "createRequest", value: createRequest } });
    expect(await watch.response(0)).toMatchObject({ created: true, watchId: 0n });
    await client.call(KV.method.put, { key: bytes("w/1"), value: bytes("a") });
    await client.call(KV.method.put, { key: bytes("w/1"), value: bytes("b") });
    await client.call(KV.method.deleteRange, { key: bytes("w/1") });
    const events = () => watch.received.flatMap((each) => each.events);
    await until("three events arrive", () => events().length === 3);
    expect(events().map(({ type, kv, prevKv }) => [type, text(kv), text(prevKv)])).toEqual([
      [0, "a", null],
      [0, "b", "a"],
      [1, "", "b"],
    ]);
    watch.send({ requestUnion: { case: "cancelRequest", value: { watchId: 0n } } });
    await until("the watch is canceled", () => watch.received.at(-1)?.canceled === true);
  });

  test("reports stream progress after all earlier events", async () => {
    const watch = client.open(Watch.method.watch);
    for (const key of ["p", "q"]) {
      watch.send({ requestUnion: { case: "createRequest", value: { key: bytes(key) } } });
    }
    await watch.response(1);
    const put = await client.call(KV.method.put, { key: bytes("p"), value: bytes("1") });
    watch.send({ requestUnion: { case: "progressRequest", value: {} } });
    await until("a progress event arrives", () => watch.received.at(-1)?.watchId === -1n);
    const revision = "header" in put ? (put.header?.revision ?? 0n) : 0n;
    expect(watch.received.at(-1)?.header?.revision).toBeGreaterThanOrEqual(revision);
    expect(watch.received.flatMap(({ events }) => events)).toHaveLength(1);
  });

  test("never reports progress beyond the slowest watch on its stream", async () => {
    const value = Buffer.alloc(100_000);
    const put = () => client.call(KV.method.put, { key: bytes("r"), value });
    const { revision: startRevision } = headerOf(await put());
    await Promise.all(Array.from({ length: 100 }, put));
    const watch = client.open(Watch.method.watch);
    for (const createRequest of [{ key: bytes("s") }, { key: bytes("r"), startRevision }]) {
      watch.send({ requestUnion: { case: "createRequest", value: createRequest } });
    }
    watch.send({ requestUnion: { case: "progressRequest", value: {} } });
    const isProgress = ({ watchId }: { watchId: bigint }) => watchId === -1n;
    await until("a progress event arrives", () => watch.received.some(isProgress));
    const before = watch.received.slice(0, watch.received.findIndex(isProgress));
    expect(before.flatMap(({ events }) => events)).toHaveLength(101);
  });

  test("sends periodic progress notifications while idle, if requested", async () => {
    const watch = client.open(Watch.method.watch);
    const createRequest = { key: bytes("idle"), progressNotify: true };
    watch.send({ requestUnion: { case: "createRequest", value: createRequest } });
    await watch.response(0);
    const { revision } = headerOf(await client.call(KV.method.put, { key: bytes("busy") }));
    const told = await until("a progress event arrives", () => watch.received[1] ?? null);
    expect(told).toMatchObject({ watchId: 0n, events: [], header: { revision } });
  });

  test("created during a progress request gets its events before the progress report", async () => {
    const { revision } = headerOf(await client.call(KV.method.put, { key: bytes("early") }));
    const createRequest = (key: string, startRevision: bigint) =>
      ({
        requestUnion: { case: "createRequest", value: { key: bytes(key), startRevision } },
      }) as const;
    const order = await until("the watch is created before the progress response", async () => {
      const watch = client.open(Watch.method.watch);
      // Sends both requests in one write, so that the second watch is created before the first
      // reports progress.
      watch.stream.cork();
      watch.send(createRequest("nothing", 0n));
      watch.send({ requestUnion: { case: "progressRequest", value: {} } });
      watch.send(createRequest("early", revision));
      watch.stream.uncork();
      await watch.response(3);
      const seen = watch.received.map(({ created, events }) => [created, events.length]);
      // A busy node may respond to the progress request before it reads the next one.
      return seen[1][0] ? seen : null;
    });
    expect(order).toEqual([
      [true, 0],
      [true, 0],
      [false, 1],
      [false, 0],
    ]);
  });

  test("from a compacted revision is cancelled with the compaction revision", async () => {
    const { revision } = headerOf(await client.call(KV.method.put, { key: bytes("old") }));
    await client.call(KV.method.put, { key: bytes("old") });
    await client.call(KV.method.compact, { revision: revision + 1n });
    const watch = client.open(Watch.method.watch);
    const createRequest = { key: bytes("old"), startRevision: revision };
    watch.send({ requestUnion: { case: "createRequest", value: createRequest } });
    expect(await watch.response(1)).toMatchObject({
      canceled: true,
      compactRevision: revision + 1n,
    });
  });
});

test("only the current election leader can proclaim or resign", async () => {
  const { campaign, leader, proclaim, resign } = Election.method;
  const name = bytes("election");
  await client.call(Lease.method.leaseGrant, { ID: 78n, TTL: 60n });
  const won = await client.call(campaign, { name, lease: 78n, value: bytes("a") });
  const own = must("leader" in won ? won.leader : null, "it has won");
  const again = await client.call(campaign, { name, lease: 78n, value: bytes("b") });
  expect(again).toMatchObject({ leader: { rev: own.rev } });
  const older = { ...own, rev: own.rev - 1n };
  const proclaimed = await client.call(proclaim, { leader: older, value: bytes("c") });
  expect(proclaimed).toMatchObject({ message: "election: not leader" });
  await client.call(resign, { leader: older });
  expect(await client.call(leader, { name })).toMatchObject({ kv: { value: bytes("b") } });
  await client.call(resign, { leader: own });
  expect(await client.call(leader, { name })).toMatchObject({ message: "election: no leader" });
});

describe("a watch from a past revision", () => {
  const past = { key: bytes("past/"), rangeEnd: bytes("past0") };
  let first: bigint;
  let removed: bigint;
  beforeAll(async () => {
    const setup = new RpcClient(url);
    const value = Buffer.alloc(500_000);
    const put = (at: number) => setup.call(KV.method.put, { key: bytes(`past/${at}`), value });
    first = headerOf(await put(0)).revision;
    for (let at = 1; at < 8; at++) await put(at);
    removed = headerOf(await setup.call(KV.method.deleteRange, past)).revision;
    for (let at = 0; at < 8; at++) await put(at);
    setup.close();
  });

  test("receives several large revisions in one response", async () => {
    const watch = client.open(Watch.method.watch);
    const createRequest = { ...past, startRevision: first };
    watch.send({ requestUnion: { case: "createRequest", value: createRequest } });
    const { events, fragment } = await watch.response(1);
    expect(events).toHaveLength(6);
    expect(fragment).toBe(false);
  });

  test("receives large responses in fragments if requested", async () => {
    const watch = client.open(Watch.method.watch);
    const createRequest = { ...past, startRevision: first, fragment: true };
    watch.send({ requestUnion: { case: "createRequest", value: createRequest } });
    const responses = [await watch.response(1), await watch.response(2)];
    expect(responses.map(({ events }) => events.length)).toEqual([4, 2]);
    expect(responses.map(({ fragment }) => fragment)).toEqual([true, false]);
  });

  test("gets a response's fragments without interleaving, as clientv3 requires", async () => {
    const watch = client.open(Watch.method.watch);
    const about = { ...past, fragment: true };
    watch.stream.cork();
    for (const createRequest of [{ ...about, startRevision: removed, prevKv: true }, about]) {
      const value = { startRevision: first, ...createRequest };
      watch.send({ requestUnion: { case: "createRequest", value } });
    }
    watch.stream.uncork();
    const events = () => watch.received.flatMap((each) => each.events);
    await until("all events arrive", () => events().length === 8 + 8 + 8 + 8 + 8);
    const { received } = watch;
    expect(received.filter(({ fragment }) => fragment).length).toBeGreaterThan(1);
    for (const [at, { fragment, watchId }] of received.entries()) {
      if (fragment) expect(received[at + 1]?.watchId).toBe(watchId);
    }
  });
});

test("HashKV at the compacted revision reports the previous compaction, as in etcd", async () => {
  const put = async () => headerOf(await client.call(KV.method.put, { key: bytes("h") })).revision;
  const [before, revision] = [await put(), await put()];
  for (const each of [before, revision]) await client.call(KV.method.compact, { revision: each });
  const later = await put();
  const hashAt = (at: bigint) => client.call(Maintenance.method.hashKV, { revision: at });
  expect(await hashAt(revision)).toMatchObject({ compactRevision: before, hashRevision: revision });
  expect(await hashAt(0n)).toMatchObject({ compactRevision: revision, hashRevision: later });
});

describe("a call is refused", () => {
  const UNIMPLEMENTED = 12;
  test.each([
    ["/etcdserverpb.KV/Nothing", "unknown method Nothing for service etcdserverpb.KV"],
    ["/none.None/Call", "unknown service none.None"],
  ])("with UNIMPLEMENTED for the unknown path %s", async (path, message) => {
    const { name: _name, ...range } = KV.method.range;
    const [service = "", name = ""] = path.slice(1).split("/");
    const method = { ...range, name, parent: { typeName: service } };
    const status = await client.call(method, {});
    expect(status).toEqual({ code: UNIMPLEMENTED, message });
  });

  test("with an oversized, malformed or unsupported compressed message", async () => {
    const RESOURCE_EXHAUSTED = 8;
    const large = client.open(KV.method.put);
    large.stream.write(Uint8Array.of(0, 0x7f, 0, 0, 0));
    expect(await large.ended()).toMatchObject({ code: RESOURCE_EXHAUSTED });
    const INTERNAL = 13;
    const broken = client.open(KV.method.put);
    broken.stream.end(Uint8Array.of(0, 0, 0, 0, 2, 0xff, 0xff));
    expect(await broken.ended()).toMatchObject({ code: INTERNAL });
    const zipped = client.open(KV.method.put, { "grpc-encoding": "snappy" });
    expect(await zipped.ended()).toMatchObject({ code: UNIMPLEMENTED });
    expect(await client.call(KV.method.range, ALL)).toHaveProperty("count");
  });
});

test("a client can wait for a lock that was acquired before the last compaction", async () => {
  const name = bytes("old");
  const held = await client.call(Lock.method.lock, { name });
  await client.call(KV.method.put, { key: bytes("later") });
  const { revision } = headerOf(await client.call(KV.method.put, { key: bytes("later") }));
  await client.call(KV.method.compact, { revision });
  const next = client.open(Lock.method.lock).send({ name });
  next.stream.end();
  const queue = { key: bytes("old/"), rangeEnd: bytes("old0") };
  await until("the next client waits or fails", async () => {
    const { count } = (await client.call(KV.method.range, queue)) as { count: bigint };
    return count === 2n || next.status !== null;
  });
  await client.call(Lock.method.unlock, { key: (held as { key: Uint8Array }).key });
  expect(await next.ended()).toMatchObject({ code: 0 });
});

test("RangeStream splits a large range into several messages", async () => {
  const value = new Uint8Array(1024 * 1024);
  for (let i = 0; i < 16; i++) {
    await client.call(KV.method.put, { key: bytes(`large/${i}`), value });
  }
  const range = client.open(KV.method.rangeStream);
  range.send({ key: bytes("large/"), rangeEnd: bytes("large0") }).stream.end();
  expect(await range.ended()).toMatchObject({ code: 0 });
  const parts = range.received.map(({ rangeResponse }) => rangeResponse?.kvs.length ?? 0);
  expect(parts.length).toBeGreaterThan(10);
  expect(parts.reduce((sum, count) => sum + count)).toBe(16);
  expect(warnings()).toBe("");
});

test("a snapshot ends with its checksum, as clients expect", async () => {
  const snapshot = client.open(Maintenance.method.snapshot).send({});
  snapshot.stream.end();
  expect(await snapshot.ended()).toMatchObject({ code: 0 });
  const length = snapshot.received.reduce((sum, { blob }) => sum + blob.length, 0);
  expect(length % 512).toBe(32);
  expect(snapshot.received[0]).toMatchObject({ version: "3.7.0" });
  expect(warnings()).toBe("");
});

test("the gateway also serves the legacy /v3beta prefix", async () => {
  const body = JSON.stringify({ key: "eA==" });
  const reply = await fetch(`${url}/v3beta/kv/range`, { method: "POST", body });
  expect(await reply.json()).toHaveProperty("header");
});

test("the npm package etcd3 can read, write, watch and lock", async () => {
  const etcd = new Etcd3({ hosts: url });
  await etcd.put("npm/a").value("1");
  expect(await etcd.get("npm/a").string()).toBe("1");
  const seen: string[] = [];
  const watcher = await etcd.watch().prefix("npm/").create();
  watcher.on("put", ({ value }) => seen.push(value.toString()));
  await etcd.put("npm/b").value("2");
  await until("the event arrives", () => seen.length === 1);
  await watcher.cancel();
  const result = await etcd.lock("npm/lock").do(() => "held");
  expect(result).toBe("held");
  expect(await etcd.getAll().prefix("npm/").strings()).toEqual({ "npm/a": "1", "npm/b": "2" });
  etcd.close();
});

function text(kv: { readonly value: Uint8Array } | undefined): string | null {
  return kv === undefined ? null : Buffer.from(kv.value).toString();
}

function headerOf(response: object): { readonly revision: bigint } {
  return (response as { readonly header: { readonly revision: bigint } }).header;
}
