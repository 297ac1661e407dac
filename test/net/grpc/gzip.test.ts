/** gRPC with gzip, in both directions. */
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { gzipSync } from "node:zlib";
import { create, toBinary } from "@bufbuild/protobuf";
import { expect, onTestFinished, test, vi } from "vitest";
import { KV, Watch } from "../../../src/etcd/proto/etcd_pb.ts";
import { Decompressor } from "../../../src/net/grpc/decompressor.ts";
import { Code } from "../../../src/net/grpc/status.ts";
import { startEtcdSite } from "../../etcd/api/etcd-site.ts";
import { RpcClient } from "../../etcd/api/rpc-client.ts";
import { openRequest, testLayer } from "../request/layer.ts";
import { until } from "../../support/until.ts";
import { frameOf } from "./frames.ts";

const MIB = 1024 * 1024;
const key = Buffer.from("k");
const document = (bytes: number) => Buffer.alloc(bytes, '{"protocol":"TCP","port":8080},');

async function connected() {
  const site = await startEtcdSite();
  const client = new RpcClient(site.url);
  onTestFinished(() => {
    client.close();
    return site.close();
  });
  const open = (method, request, { compress = gzipSync, headers = {} } = {}) => {
    const call = client.open(method, { "grpc-encoding": "gzip", ...headers });
    const bytes = toBinary(method.input, create(method.input, request));
    call.stream.write(frameOf(compress(bytes)).fill(1, 0, 1));
    if (method.methodKind === "unary") call.stream.end();
    return call;
  };
  return { open, memory: site.site.requests.memory };
}

test("many highly compressible puts all succeed", async () => {
  const { open, memory } = await connected();
  const calls = Array.from({ length: 12 }, () =>
    open(KV.method.put, { key, value: document(MIB) }),
  );
  for (const call of calls) expect(await call.ended()).toMatchObject({ code: Code.ok });
  await until("the memory is released", () => memory.bytes === 0);
});

test("a request may consist of several gzip members", async () => {
  const { open } = await connected();
  const compress = (bytes) =>
    Buffer.concat([bytes.subarray(0, -9), bytes.subarray(-9)].map((part) => gzipSync(part)));
  const put = open(KV.method.put, { key, value: document(100_000) }, { compress });
  expect(await put.ended()).toMatchObject({ code: Code.ok });
});

test.for([
  { what: "a small value", value: document(5_000) },
  { what: "a large value", value: document(MIB) },
  { what: "a large random value", value: randomBytes(MIB) },
])("a Range response with $what is compressed", async ({ value }) => {
  const { open } = await connected();
  await open(KV.method.put, { key, value }).ended();
  const range = open(KV.method.range, { key });
  const [headers] = await once(range.stream, "response");
  expect(value.equals((await range.response(0)).kvs[0].value)).toBe(true);
  expect([headers["grpc-encoding"], range.frames.flags]).toEqual(["gzip", [true]]);
  const plain = open(KV.method.range, { key }, { headers: { "grpc-accept-encoding": "identity" } });
  await plain.ended();
  expect(plain.frames.flags).toEqual([false]);
});

test("a watch accepts a highly compressible request, and its events are compressed", async () => {
  const { open, memory } = await connected();
  const rangeEnd = Buffer.alloc(10_000, "z");
  const requestUnion = { case: "createRequest", value: { key, rangeEnd } };
  const watch = open(Watch.method.watch, { requestUnion });
  await watch.response(0);
  await until("the reservation is released", () => memory.bytes < 30_000);
  const value = document(50_000);
  // A busy node leaves an event uncompressed.
  for (let at = 1; !watch.frames.flags.includes(true); at++) {
    await open(KV.method.put, { key, value }).ended();
    expect(value.equals((await watch.response(at)).events[0].kv.value)).toBe(true);
  }
});

test("a large request is decompressed only after its memory is reserved", async () => {
  const layer = testLayer({ bytesMax: MIB });
  const [holder, waiter] = [openRequest(layer).scope, openRequest(layer).scope];
  await holder.reserve(MIB);
  const decode = vi.fn();
  const message = new Decompressor(MIB).open(gzipSync(document(MIB)), "");
  const done = message.decompress(waiter, decode);
  await holder.nextSlice("a test");
  expect(decode).not.toHaveBeenCalled();
  holder.close();
  await done;
  expect([decode.mock.lastCall?.[0].length, waiter.reservedBytes]).toEqual([MIB, 3 * MIB]);
  waiter.close();
});

test("CPU time for decompression is rate-limited per client address", async () => {
  let now = 0;
  const after = (ms, run) => void ((now += ms), run());
  const scope = {
    layer: { scheduler: { clock: { now: () => now, after } } },
    reserve() {},
    nextSlice() {},
    requireMemoryToParse() {},
  };
  const decompressor = new Decompressor(MIB);
  const send = async (client: string, deadline: number | null = null) => {
    const message = decompressor.open(gzipSync(document(100_000)), client);
    await message.decompress({ ...scope, deadline }, () => void (now += 100));
  };
  for (let count = 0; count < 100; count++) await send("first");
  expect(now).toBeGreaterThan(3 * 100 * 100);
  await expect(send("first", now + 1)).rejects.toMatchObject({ code: Code.resourceExhausted });
  await send("second", now + 1);
});
