/** HTTP/2 clients that flood a node or stop reading do not affect other clients. */
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import type { DescMessage } from "@bufbuild/protobuf";
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { frameOf } from "./frames.ts";
import { KV, Maintenance, Watch } from "../../../src/etcd/proto/etcd_pb.ts";
import { Code } from "../../../src/net/grpc/status.ts";
import { memoryAllowances } from "../../../src/server/config/memory.ts";
import { Cluster, type Member } from "../../support/cluster.ts";
import { hasSecondLoopback } from "../../support/platform.ts";
import { until } from "../../support/until.ts";
import { callHeaders, Flag, type Frame, headerBlock, RawConnection, Type } from "./raw-http2.ts";
import { type methodOf, RpcClient } from "../../etcd/api/rpc-client.ts";

type AnyMethod = Parameters<typeof methodOf<DescMessage, DescMessage>>[0];

const MIB = 1024 * 1024;
/** The memory budget, doubled to allow for garbage from encoding. */
const GROWTH_MAX_BYTES = 2 * memoryAllowances().requests;

let cluster: Cluster;
let node: Member;
let other: RpcClient;
const cleanups: (() => void)[] = [];
beforeAll(async () => {
  cluster = await Cluster.start({ size: 1 });
  node = await cluster.leader();
  other = new RpcClient(node.url);
  for (let at = 0; at < 8; at++) {
    await other.call(KV.method.put, { key: bytes(`large/${at}`), value: Buffer.alloc(MIB, "v") });
  }
});
beforeEach(({ skip }) => skip(!hasSecondLoopback, "needs the address 127.0.0.2"));
afterEach(() => {
  for (const end of cleanups.splice(0)) end();
});
afterAll(async () => {
  other.close();
  await cluster[Symbol.asyncDispose]();
});

const bytes = (text: string) => Buffer.from(text);
const LARGE = { key: bytes("large/"), rangeEnd: bytes("large0") };

async function flooder(): Promise<RawConnection> {
  const connection = await RawConnection.open(node.url, "127.0.0.2");
  cleanups.push(() => connection.socket.destroy());
  return connection;
}

/** Misbehaving clients, on a different address from the well-behaved one. */
function hostileClients(): readonly RpcClient[] {
  const clients = Array.from({ length: 8 }, () => new RpcClient(node.url, "127.0.0.2"));
  cleanups.push(...clients.map((client) => () => client.close()));
  return clients;
}

async function expectServed(): Promise<void> {
  const put = await other.call(KV.method.put, { key: bytes("other"), value: bytes("v") });
  expect(put).toHaveProperty("header");
}

/** The node's resident memory, in bytes. */
function memory(): number {
  const status = readFileSync(`/proc/${node.process.pid}/status`, "utf8");
  return Number(/^VmRSS:\s+(\d+) kB$/m.exec(status)?.[1]) * 1024;
}

/** The node's peak memory growth over about a second, while it serves another client. */
async function growth(before: number): Promise<number> {
  let most = 0;
  for (let round = 0; round < 10; round++) {
    await expectServed();
    most = Math.max(most, memory());
    await sleep(80);
  }
  return most - before;
}

const RANGE = callHeaders("/etcdserverpb.KV/Range");
const call = (stream: number): Frame => ({
  type: Type.headers,
  flags: Flag.endHeaders,
  stream,
  payload: RANGE,
});

describe("the node closes a connection that floods it with", () => {
  const streamOf = (at: number) => 2 * at + 3;
  test.each<[string, (at: number) => readonly Frame[]]>([
    [
      "rapid resets (CVE-2023-44487)",
      (at) => [
        call(streamOf(at)),
        { type: Type.resetStream, stream: streamOf(at), payload: Buffer.of(0, 0, 0, 8) },
      ],
    ],
    [
      "endless CONTINUATION frames",
      (at) => [
        at === 0
          ? { type: Type.headers, stream: 1, payload: RANGE }
          : { type: Type.continuation, stream: 1, payload: headerBlock({ [`x${at}`]: "y" }) },
      ],
    ],
    ["pings", () => [{ type: Type.ping, payload: Buffer.alloc(8) }]],
    ["settings", () => [{ type: Type.settings }]],
    ["empty data", (at) => [at === 0 ? call(1) : { type: Type.data, stream: 1 }]],
  ])("%s", async (_what, framesOf) => {
    const connection = await flooder();
    // Stop reading, so that acknowledgements of pings and settings accumulate on the node.
    connection.socket.pause();
    for (let at = 0; at < 100_000 && !connection.isClosed; at += 100) {
      const frames = Array.from({ length: 100 }, (_, more) => framesOf(at + more)).flat();
      if (!connection.send(...frames)) await sleep(1);
    }
    connection.socket.resume();
    await until("the connection is closed", () => connection.isClosed);
    await expectServed();
  });
});

test("a connection stays open after it cancels thousands of calls", async () => {
  const connection = await flooder();
  for (let at = 0; at < 5_000; at++) {
    const stream = 2 * at + 1;
    connection.send(call(stream), {
      type: Type.resetStream,
      stream,
      payload: Buffer.of(0, 0, 0, 8),
    });
  }
  connection.send({ type: Type.ping, payload: Buffer.alloc(8) });
  const isAcknowledged = () => connection.frames.some(({ type }) => type === Type.ping);
  await until("the ping is acknowledged, or the connection closes", () => {
    return isAcknowledged() || connection.isClosed;
  });
  expect(isAcknowledged()).toBe(true);
});

test("an HPACK bomb is refused", async () => {
  const connection = await flooder();
  // One 100-byte header enters the dynamic table, and is then referenced ten thousand times.
  const remembered = Buffer.concat([Buffer.of(0x40, 1), bytes("x"), Buffer.of(100)]);
  const payload = Buffer.concat([
    RANGE,
    remembered,
    Buffer.alloc(100, "x"),
    Buffer.alloc(10_000, 0x80 | 62),
  ]);
  for (let at = 0; at < 200; at++) connection.send({ ...call(2 * at + 1), payload });
  const ENHANCE_YOUR_CALM = 11;
  await until("all streams are refused", () => connection.resets(ENHANCE_YOUR_CALM) === 200);
  await expectServed();
});

test("calls beyond the stream limit are refused, and other clients are still served", async () => {
  const connection = await flooder();
  for (let at = 0; at < 25_000; at += 100) {
    const calls = Array.from({ length: 100 }, (_, more) => call(2 * (at + more) + 1));
    if (!connection.send(...calls)) await sleep(1);
  }
  const REFUSED_STREAM = 7;
  await until("some streams are refused", () => connection.resets(REFUSED_STREAM) > 0);
  await expectServed();
});

describe("memory stays bounded when clients do not read", () => {
  test.each<[string, AnyMethod, Record<string, unknown>]>([
    ["ranges", KV.method.range, LARGE],
    ["range streams", KV.method.rangeStream, LARGE],
    ["snapshots", Maintenance.method.snapshot, {}],
  ])("%s", async (_what, method, request) => {
    const before = memory();
    for (const client of hostileClients()) {
      for (let at = 0; at < 50; at++) {
        const { stream } = client.open(method).send(request);
        stream.pause();
        stream.end();
      }
    }
    expect(await growth(before)).toBeLessThan(GROWTH_MAX_BYTES);
  });

  test("watches", async () => {
    const before = memory();
    const createRequest = { ...LARGE, startRevision: 1n };
    for (const client of hostileClients()) {
      for (let at = 0; at < 50; at++) {
        const watch = client.open(Watch.method.watch);
        watch.stream.pause();
        watch.send({ requestUnion: { case: "createRequest", value: createRequest } });
      }
    }
    expect(await growth(before)).toBeLessThan(GROWTH_MAX_BYTES);
  });
});

test("incomplete requests are refused when they use too much memory", async () => {
  const part = Buffer.concat([Buffer.of(0, 0, 0x1f, 0, 0), Buffer.alloc(0x1e0000)]);
  const calls = hostileClients().flatMap((client) =>
    Array.from({ length: 50 }, () => client.open(KV.method.put)),
  );
  for (const { stream } of calls) stream.write(part);
  await until("one call is refused", () =>
    calls.some(({ status }) => status?.code === Code.resourceExhausted),
  );
  // Disconnect the remaining calls in mid-request.
  for (const end of cleanups.splice(0)) end();
  await until("the memory is released", async () => {
    const metrics = await (await fetch(`${node.url}/metrics`)).text();
    return /^quorate_request_memory_bytes 0$/m.test(metrics);
  });
  await expectServed();
});

test.each([
  ["watches", "/etcdserverpb.Watch/Watch", Buffer.of(10, 6, 10, 1, 98, 18, 1, 97)],
  ["renewals", "/etcdserverpb.Lease/LeaseKeepAlive", Buffer.of(8, 5)],
])("a stream of %s stops reading requests while its responses are unread", async (...about) => {
  const [, path, request] = about;
  const connection = await flooder();
  connection.send({ ...call(1), payload: callHeaders(path) });
  const payload = Buffer.concat(Array.from({ length: 1_200 }, () => frameOf(request)));
  const count = Math.floor(MIB / payload.length);
  for (let at = 0; at < count; at++) connection.send({ type: Type.data, stream: 1, payload });
  await growth(0);
  // The node would send a window update after reading half of the window.
  const isRead = ({ type, stream }: Frame) => type === Type.windowUpdate && stream === 1;
  expect(connection.frames.some(isRead)).toBe(false);
});

test("a watch ends when its client disconnects abruptly", async () => {
  const connection = await flooder();
  const request = frameOf(Buffer.of(10, 3, 10, 1, 98));
  connection.send({ ...call(1), payload: callHeaders("/etcdserverpb.Watch/Watch") });
  connection.send({ type: Type.data, stream: 1, payload: request });
  const watches = async () => {
    const metrics = await (await fetch(`${node.url}/metrics`)).text();
    return Number(/^etcd_debugging_mvcc_watcher_total (\d+)$/m.exec(metrics)?.[1]);
  };
  await until("the watch has started", async () => (await watches()) === 1);
  connection.socket.destroy();
  await until("the watch has ended", async () => (await watches()) === 0);
});

test("a node shuts down even if a client keeps its connection open", async () => {
  const connection = await flooder();
  connection.socket.pause();
  expect(await node.stop()).toEqual({ code: 0, signal: null });
});
