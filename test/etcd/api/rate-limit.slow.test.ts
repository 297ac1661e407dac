/** The limit on a client's requests delays what a client of etcd would not repeat. */
import { once } from "node:events";
import { createInterface } from "node:readline";
import { describe, expect, onTestFinished, test } from "vitest";
import { REPEATS_MAX } from "../../../src/etcd/api/repeated-renewals.ts";
import { Auth, KV, Lease, Watch } from "../../../src/etcd/proto/etcd_pb.ts";
import { Code } from "../../../src/net/grpc/status.ts";
import { RequestRateLimit } from "../../../src/service/request-rate-limit.ts";
import { ManualClock } from "../../core/watch/fixtures.ts";
import { within } from "../../service/lab.ts";
import { until } from "../../support/until.ts";
import { startEtcdSite } from "./etcd-site.ts";
import { RpcClient } from "./rpc-client.ts";

const PER_SECOND = 10;
const INTERVAL_MS = 1_000 / PER_SECOND;
const IDS = Array.from({ length: 30 }, (_, at) => at + 1);
const KEY = Buffer.from("key");

/** Only the limit runs on the manual clock. */
async function start() {
  const site = await startEtcdSite();
  const clock = new ManualClock();
  Object.assign(site.service, { requestLimit: new RequestRateLimit(PER_SECOND, clock) });
  onTestFinished(() => site.close());
  const connect = (address?: string) => {
    const client = new RpcClient(site.url, address);
    onTestFinished(() => client.close());
    return client;
  };
  /** Lets time pass until the condition holds, and resolves to the time of the limit. */
  const advanceUntil = async (isDone: () => boolean) => {
    await until("the delayed messages are handled", () => {
      if (isDone()) return true;
      clock.pass(INTERVAL_MS);
      return false;
    });
    return clock.now();
  };
  return { site, clock, connect, advanceUntil, startedAt: clock.now() };
}

type Started = Awaited<ReturnType<typeof start>>;

function grpcStream(method, messageOf, ids = IDS) {
  return ({ connect }: Started) => {
    const call = connect().open(method);
    for (const id of ids) call.send(messageOf(BigInt(id)));
    return () => call.received.map(({ ID, watchId }) => Number(ID ?? watchId));
  };
}

function gatewayStream(path, messageOf, { staysOpen, ids = IDS }) {
  return ({ site }: Started) => {
    const request = site.request("POST", `/v3/${path}`);
    onTestFinished(() => void request.destroy());
    const body = ids.map((id) => JSON.stringify(messageOf(id))).join("");
    if (staysOpen) request.write(body);
    else request.end(body);
    const answered: number[] = [];
    request.on("response", (response) => {
      const lines = createInterface(response).on("error", () => {});
      lines.on("line", (line) => {
        const { result } = JSON.parse(line);
        answered.push(Number(result?.ID ?? result?.watch_id));
      });
    });
    return () => answered;
  };
}

const renewal = (ID) => ({ ID });
const creation = (watchId, key = KEY) => ({
  requestUnion: { case: "createRequest", value: { key, watchId } },
});
const jsonCreation = (id) => ({ create_request: { key: btoa("key"), watch_id: id } });

const STREAMS = {
  "a gRPC watch": grpcStream(Watch.method.watch, creation),
  "a gRPC keep-alive": grpcStream(Lease.method.leaseKeepAlive, renewal),
  "an open gateway watch": gatewayStream("watch", jsonCreation, { staysOpen: true }),
  "a complete gateway watch": gatewayStream("watch", jsonCreation, { staysOpen: false }),
  "an open gateway keep-alive": gatewayStream("lease/keepalive", renewal, { staysOpen: true }),
  "a complete gateway keep-alive": gatewayStream("lease/keepalive", renewal, { staysOpen: false }),
};

test.for(Object.keys(STREAMS))(
  "the messages of %s are delayed, and keep their order",
  async (name) => {
    const started = await start();
    const answered = STREAMS[name](started);
    await until("the burst is answered", () => answered().length >= PER_SECOND);
    expect(answered()).toEqual(IDS.slice(0, PER_SECOND));
    const endedAt = await started.advanceUntil(() => answered().length >= IDS.length);
    expect(answered()).toEqual(IDS);
    const delayed = IDS.length - PER_SECOND;
    expect(endedAt - started.startedAt).toBeGreaterThanOrEqual(delayed * INTERVAL_MS);
  },
);

test("the first messages of many streams are delayed too", async () => {
  const { connect, advanceUntil } = await start();
  const client = connect();
  const calls = IDS.map(() => client.open(Watch.method.watch).send(creation(1n)));
  await advanceUntil(() => calls.every(({ received, status }) => received.length > 0 || status));
  for (const call of calls) {
    expect(call).toMatchObject({ status: null, received: [{ created: true, canceled: false }] });
  }
});

test("the sign-ins that precede resumed streams are delayed too", async () => {
  const { site, connect, advanceUntil } = await start();
  await site.service.users.enable("secret", within(60_000));
  const client = connect();
  const results = [];
  for (const _ of IDS) {
    const signIn = client.call(Auth.method.authenticate, { name: "root", password: "secret" });
    void signIn.then((result) => results.push(result));
  }
  await advanceUntil(() => results.length === IDS.length);
  expect(results).toMatchObject(IDS.map(() => ({ token: expect.any(String) })));
});

test("while messages wait, only their own client's new requests are refused", async () => {
  const started = await start();
  const answered = STREAMS["a gRPC watch"](started);
  await until("the burst is answered", () => answered().length >= PER_SECOND);
  const read = (address?: string) => started.connect(address).call(KV.method.range, { key: KEY });
  started.clock.pass(INTERVAL_MS);
  expect(await read()).toMatchObject({ code: Code.resourceExhausted });
  const [response] = await once(started.site.request("GET", "/v1/kv/key").end(), "response");
  expect(response.resume().statusCode).toBe(429);
  expect(await read("127.0.0.2")).toMatchObject({ kvs: [] });
  await started.advanceUntil(() => answered().length === IDS.length);
  started.clock.pass(INTERVAL_MS);
  expect(await read()).toMatchObject({ kvs: [] });
});

test("a large message of a stream counts as several requests", async () => {
  const { connect, advanceUntil, startedAt } = await start();
  const call = connect().open(Watch.method.watch);
  call.send(creation(1n, Buffer.alloc(20 * 64 * 1024, "k"))).send(creation(2n));
  await call.response(0);
  const endedAt = await advanceUntil(() => call.received.length === 2);
  expect(endedAt - startedAt).toBeGreaterThanOrEqual((22 - PER_SECOND) * INTERVAL_MS);
});

test("a client that keeps sending is held back, and its cancelled stream frees all", async () => {
  const { site, connect } = await start();
  const { memory, open } = site.site.requests;
  const call = connect().open(Watch.method.watch);
  const key = Buffer.alloc(8_000, "k");
  for (let id = 1n; id <= 2_000n; id++) call.send(creation(id, key));
  await call.response(PER_SECOND - 1);
  // Each of these calls gives the first client a round trip in which to send more.
  for (let at = 2; at < 12; at++) await connect(`127.0.0.${at}`).call(KV.method.range, { key });
  expect(call.status).toBeNull();
  expect(call.stream.writableLength).toBeGreaterThan(10_000_000);
  expect(memory.bytes).toBeLessThan(4_000_000);
  call.stream.destroy();
  await until("the stream is released", () => open.taken === 0);
  expect(memory.bytes).toBe(0);
});

/** Grants a lease for each of `IDS`, without using up the limit. */
async function grantLeases({ site }: Started) {
  const grants = IDS.map((id) => ({ type: "grant", id, ttlMs: 3_600_000 }) as const);
  await Promise.all(grants.map((grant) => site.service.write(grant, within(60_000))));
}

const REPEATS = {
  "follow each renewal": IDS.flatMap((id) => Array(10).fill(id)),
  "follow all renewals": Array(10).fill(IDS).flat(),
  "are for the leases that still wait": IDS.flatMap((_, at) => IDS.slice(at)),
};
const KEEP_ALIVES = {
  gRPC: (ids) => grpcStream(Lease.method.leaseKeepAlive, renewal, ids),
  "the gateway": (ids) => gatewayStream("lease/keepalive", renewal, { staysOpen: true, ids }),
};

describe.for(Object.keys(KEEP_ALIVES))("through %s", (transport) => {
  test.for(Object.keys(REPEATS))("repeats that %s take no turns", async (name) => {
    const started = await start();
    await grantLeases(started);
    const ids = REPEATS[name];
    const answered = KEEP_ALIVES[transport](ids)(started);
    for (const [turn, id] of IDS.entries()) {
      if (turn >= PER_SECOND) started.clock.pass(INTERVAL_MS + 1);
      await until(`lease ${id} is renewed`, () => answered().includes(id));
    }
    await until("the repeats are answered", () => answered().length === ids.length);
    expect(answered()).toEqual(ids);
  });
});

test("a repeat takes no turn while another stream of its client waits", async () => {
  const started = await start();
  await grantLeases(started);
  const call = started.connect().open(Lease.method.leaseKeepAlive).send(renewal(1n));
  await call.response(0);
  const watches = STREAMS["a gRPC watch"](started);
  await until("the burst is used up", () => watches().length === PER_SECOND - 1);
  expect(await call.send(renewal(1n)).response(1)).toMatchObject({ ID: 1n, TTL: 3_600n });
  expect(watches()).toHaveLength(PER_SECOND - 1);
});

test("a repeat reports that its lease was revoked after the first renewal", async () => {
  const started = await start();
  await grantLeases(started);
  const call = started.connect().open(Lease.method.leaseKeepAlive).send(renewal(1n));
  await call.response(0);
  await started.site.service.write({ type: "revoke", id: 1 }, within(60_000));
  expect(await call.send(renewal(1n)).response(1)).toMatchObject({ ID: 1n, TTL: 0n });
});

test("a flood of repeats uses up the limit, and its cancelled stream frees all", async () => {
  const started = await start();
  await grantLeases(started);
  const { memory, open } = started.site.site.requests;
  const call = started.connect().open(Lease.method.leaseKeepAlive);
  for (let count = 0; count < 2_000; count++) call.send(renewal(1n));
  await call.response(REPEATS_MAX + PER_SECOND - 1);
  const read = await started.connect().call(KV.method.range, { key: KEY });
  expect(read).toMatchObject({ code: Code.resourceExhausted });
  expect(call.received.length).toBeLessThanOrEqual(PER_SECOND * (1 + REPEATS_MAX));
  expect(call.status).toBeNull();
  call.stream.destroy();
  await until("the stream is released", () => open.taken === 0);
  expect(memory.bytes).toBe(0);
});
