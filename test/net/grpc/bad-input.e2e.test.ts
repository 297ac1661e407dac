/** Malformed requests get an error status, and change nothing. */
import { gzipSync } from "node:zlib";
import { create, type DescMessage, type MessageInitShape, toBinary } from "@bufbuild/protobuf";
import { afterAll, beforeAll, expect, test } from "vitest";
import { frameOf } from "./frames.ts";
import { Election } from "../../../src/etcd/proto/election_pb.ts";
import { KV, Lease, Maintenance, RangeRequestSchema } from "../../../src/etcd/proto/etcd_pb.ts";
import { Code } from "../../../src/net/grpc/status.ts";
import { Mutator } from "../../verify/fuzz/mutator.ts";
import { Cluster } from "../../support/cluster.ts";
import { until } from "../../support/until.ts";
import { Prng } from "../../support/prng.ts";
import { callHeaders, Flag, RawConnection, Type } from "./raw-http2.ts";
import { type methodOf, RpcClient } from "../../etcd/api/rpc-client.ts";

let cluster: Cluster;
let client: RpcClient;
beforeAll(async () => {
  cluster = await Cluster.start({ size: 1 });
  client = new RpcClient(cluster.members[0]?.url ?? "");
});
afterAll(async () => {
  client.close();
  await cluster[Symbol.asyncDispose]();
});

const bytes = (text: string) => Buffer.from(text);

interface Sample {
  readonly method: Parameters<typeof methodOf<DescMessage, DescMessage>>[0];
  readonly body: Buffer;
}

function sample<In extends DescMessage, Out extends DescMessage>(
  method: Parameters<typeof methodOf<In, Out>>[0],
  message: MessageInitShape<In>,
): Sample {
  return { method, body: frameOf(toBinary(method.input, create(method.input, message))) };
}

async function revision(): Promise<bigint> {
  const found = await client.call(KV.method.range, { key: bytes("any") });
  return "header" in found ? (found.header?.revision ?? 0n) : 0n;
}

const { body: put } = sample(KV.method.put, { key: bytes("bad"), value: bytes("v") });
const compressed = Buffer.concat([Buffer.of(1), put.subarray(1)]);
const tooLarge = Buffer.of(0, 0, 0x20, 0, 1);

test.each([
  ["no request", Buffer.alloc(0), Code.internal],
  ["a truncated length prefix", put.subarray(0, 3), Code.internal],
  ["a message shorter than its prefix declares", put.subarray(0, -1), Code.internal],
  ["a message longer than its prefix declares", Buffer.concat([put, bytes("x")]), Code.internal],
  ["two requests", Buffer.concat([put, put]), Code.internal],
  ["a compressed message without an encoding", compressed, Code.internal],
  ["invalid protobuf", frameOf(Buffer.of(0xff)), Code.internal],
  ["a message over the limit", tooLarge, Code.resourceExhausted],
])("%s is refused, and writes nothing", async (_what, body, code) => {
  const before = await revision();
  const call = client.open(KV.method.put);
  call.stream.end(body);
  expect(await call.ended()).toMatchObject({ code });
  expect(await revision()).toBe(before);
});

test("a compressed request is accepted unless it is invalid or expands too much", async () => {
  const send = async (bytes: Buffer, flag = 1) => {
    const call = client.open(KV.method.range, { "grpc-encoding": "gzip" });
    call.stream.end(Buffer.concat([Buffer.of(flag), frameOf(bytes).subarray(1)]));
    return call.ended();
  };
  const message = toBinary(RangeRequestSchema, create(RangeRequestSchema, { key: bytes("a") }));
  expect(await send(gzipSync(message))).toMatchObject({ code: Code.ok });
  expect(await send(Buffer.from(message), 0)).toMatchObject({ code: Code.ok });
  expect(await send(Buffer.from(message))).toMatchObject({ code: Code.internal });
  const bomb = gzipSync(Buffer.alloc(100_000_000));
  expect(await send(bomb)).toMatchObject({ code: Code.resourceExhausted });
});

/** The tag of a field, then the length 2^17, and that many bytes. */
const largeField = (tag: number, ...content: number[]) =>
  Buffer.concat([Buffer.of(tag, 0x80, 0x80, 8), Buffer.alloc(2 ** 17, Buffer.from(content))]);

test.each([
  ["in a list", KV.method.txn, Buffer.alloc(2 ** 17, Buffer.of(0x12, 0)), "more than"],
  ["in a nested message", KV.method.txn, largeField(0x12, 0x0a, 0), "more than"],
  ["behind a wrong wire type", KV.method.range, largeField(0x1a, 0x0a, 0), "wire type"],
])("too many fields %s are rejected before decoding", async (_, method, message, why) => {
  const call = client.open(method);
  call.stream.end(frameOf(message));
  expect((await call.ended()).message).toContain(why);
});

test("a timeout beyond the timer range does not fire immediately", async () => {
  const call = client.open(KV.method.put, { "grpc-timeout": "99999999H" });
  call.stream.end(put);
  expect(await call.ended()).toMatchObject({ code: Code.ok });
});

test.each([-1n, 0n, 2n ** 63n - 1n])(
  "a leader key with the invalid revision %d is not accepted as election leader",
  async (rev) => {
    const leader = { name: bytes("e"), key: bytes("e/1"), rev };
    const { proclaim, resign } = Election.method;
    expect(await client.call(proclaim, { leader })).toMatchObject({ code: Code.unknown });
    expect(await client.call(resign, { leader })).toHaveProperty("header");
    expect(cluster.members[0]?.process.exit).toBeNull();
  },
);

test("a request that is reset before its end writes nothing", async () => {
  const before = await revision();
  const connection = await RawConnection.open(cluster.members[0]?.url ?? "");
  const NO_ERROR = Buffer.alloc(4);
  const payload = callHeaders("/etcdserverpb.KV/Put");
  [put, put.subarray(0, -1)].forEach((body, at) => {
    const stream = 2 * at + 1;
    connection.send({ type: Type.headers, flags: Flag.endHeaders, stream, payload });
    connection.send({ type: Type.data, stream, payload: body });
    connection.send({ type: Type.resetStream, stream, payload: NO_ERROR });
  });
  // The ping acknowledgement shows that all earlier frames were processed.
  connection.send({ type: Type.ping, payload: Buffer.alloc(8) });
  await until("the ping is acknowledged", () =>
    connection.frames.some(({ type }) => type === Type.ping),
  );
  connection.socket.destroy();
  expect(await revision()).toBe(before);
});

/** Requests that never block, whatever their values. */
const valid: readonly Sample[] = [
  sample(KV.method.put, { key: bytes("m/1"), value: bytes("value"), prevKv: true }),
  sample(KV.method.range, { key: bytes("m/"), rangeEnd: bytes("m0"), limit: 9n }),
  sample(KV.method.rangeStream, { key: bytes("m/"), rangeEnd: bytes("m0"), revision: 1n }),
  sample(KV.method.deleteRange, { key: bytes("m/1"), rangeEnd: bytes("m/5"), prevKv: true }),
  sample(KV.method.txn, {
    compare: [{ key: bytes("m/1"), targetUnion: { case: "version", value: 1n } }],
    success: [{ request: { case: "requestPut", value: { key: bytes("m/2") } } }],
    failure: [{ request: { case: "requestRange", value: { key: bytes("m/3") } } }],
  }),
  sample(Lease.method.leaseGrant, { TTL: 60n, ID: 77n }),
  sample(Lease.method.leaseKeepAlive, { ID: 77n }),
  sample(Lease.method.leaseTimeToLive, { ID: 77n, keys: true }),
  sample(Lease.method.leaseRevoke, { ID: 78n }),
  sample(Maintenance.method.hashKV, { revision: 2n }),
];

const EXPECTED: ReadonlySet<number> = new Set([
  Code.ok,
  Code.invalidArgument,
  Code.notFound,
  Code.resourceExhausted,
  Code.failedPrecondition,
  Code.outOfRange,
  Code.unimplemented,
  Code.internal,
]);

test("corrupted requests each get a status, and failed ones write nothing", async () => {
  const random = new Prng("1");
  const mutator = new Mutator(random);
  const before = await revision();
  let succeeded = 0;
  for (let round = 0; round < 40; round++) {
    const calls = Array.from({ length: 100 }, () => {
      const { method, body } = random.pick(valid);
      const call = client.open(method);
      call.stream.end(mutator.bytes(body, random.pick(valid).body));
      return call;
    });
    for (const call of calls) {
      const { code, message } = await call.ended();
      expect(EXPECTED.has(code), `${code} ${message}`).toBe(true);
      if (code === Code.ok) succeeded += 1;
    }
  }
  expect(succeeded).toBeGreaterThan(0);
  expect(Number((await revision()) - before)).toBeLessThanOrEqual(succeeded);
});
