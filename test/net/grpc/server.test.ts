/** The gRPC server in isolation, with handlers that the test controls. */
import Fastify from "fastify";
import { expect, onTestFinished, test, vi } from "vitest";
import { CallAccess } from "../../../src/etcd/api/access.ts";
import { type Handlers, type BoundMethod, bindService } from "../../../src/etcd/api/exchange.ts";
import { frameOf } from "./frames.ts";
import { KV, Watch } from "../../../src/etcd/proto/etcd_pb.ts";
import { Health } from "../../../src/etcd/proto/health_pb.ts";
import { GrpcServer } from "../../../src/net/grpc/server.ts";
import { clientLimit } from "../../../src/net/listener/connection-limits.ts";
import { Listener } from "../../../src/net/listener/listener.ts";
import { Gate } from "../../../src/service/gate.ts";
import { until } from "../../support/until.ts";
import { callHeaders, Flag, type Frame, RawConnection, Type } from "./raw-http2.ts";
import { RpcClient } from "../../etcd/api/rpc-client.ts";
import { rpcMethodsOf } from "../../../src/etcd/api/call.ts";
import { testLayer } from "../request/layer.ts";

async function listening(methods: Iterable<readonly [string, BoundMethod]>, gate = new Gate()) {
  const requests = testLayer({ bytesMax: 2_000_000, stallTimeoutMs: 60_000 });
  const { memory } = requests;
  const access = new CallAccess(gate);
  const rpcMethods = rpcMethodsOf(new Map(methods), { requests, access });
  const grpc = new GrpcServer({
    methods: rpcMethods,
    messageBytesMax: 2 ** 21,
    scheduler: requests.scheduler,
  });
  const http2 = {
    grpcOf: (socket) => grpc.accept(socket),
    whenStarted: (run) => run(),
    onRefused() {},
    report: (error, what) => requests.report(error, what),
  };
  const app = Fastify();
  const server = new Listener({
    app,
    http2,
    limit: clientLimit(99, String),
    firstByteTimeoutMs: 60_000,
  });
  const port = await server.listen({ host: "127.0.0.1", port: 0 });
  onTestFinished(() => app.close());
  return { server, memory, url: `http://127.0.0.1:${port}` };
}

test("no response is sent after the server destroys its connections", async () => {
  const { promise, resolve } = Promise.withResolvers<object>();
  let isCalled = false;
  const check = () => {
    isCalled = true;
    return promise;
  };
  const { server, url } = await listening(bindService(Health, { check, watch() {} }));
  const client = new RpcClient(url);
  onTestFinished(() => client.close());
  const call = client.open(Health.method.check).send({});
  call.stream.end();
  await until("the handler is called", () => isCalled);
  server.destroyConnections();
  resolve({ status: 1 });
  await until("the call has ended", () => call.stream.closed);
  expect([call.status, call.received]).toEqual([null, []]);
});

test("unknown fields are discarded during decoding", async () => {
  const found: unknown[] = [];
  const check = async (request: unknown) => (found.push(request), {});
  const client = new RpcClient((await listening(bindService(Health, { check, watch() {} }))).url);
  onTestFinished(() => client.close());
  const call = client.open(Health.method.check);
  call.stream.end(frameOf(Buffer.of(0x78, 0, 0x78, 0)));
  await call.ended();
  expect(found).toEqual([expect.not.objectContaining({ $unknown: expect.anything() })]);
});

const ENHANCE_YOUR_CALM = 11;

async function rawConnection(url: string): Promise<RawConnection> {
  const connection = await RawConnection.open(url);
  onTestFinished(() => void connection.socket.destroy());
  return connection;
}

test("a call whose headers expand beyond the limit is reset", async () => {
  let begun = 0;
  const watch = () => void (begun += 1);
  const { url } = await listening(bindService(Health, { check: async () => ({}), watch }));
  const connection = await rawConnection(url);
  // HPACK: a 4,000-byte header enters the dynamic table, and each further byte references it.
  const head = Buffer.of(0x40, 1, 120, 127, 161, 30);
  const remembered = Buffer.concat([head, Buffer.alloc(4_000, "x")]);
  const call = (stream: number, more: Buffer) => {
    const payload = Buffer.concat([callHeaders("/grpc.health.v1.Health/Watch"), more]);
    connection.send({ type: Type.headers, flags: Flag.endHeaders, stream, payload });
  };
  call(1, remembered);
  await until("the first call has begun", () => begun === 1);
  call(3, Buffer.alloc(100, 0x80 | 62));
  await until(
    "the second call starts or is reset",
    () => begun + connection.resets(ENHANCE_YOUR_CALM) === 2,
  );
  expect(begun).toBe(1);
});

/** Starts a Watch call whose handler responds to each request. The client reads no responses. */
async function nonReadingCall(responseBytes: number) {
  let handled = 0;
  const watch: Handlers<typeof Watch>["watch"] = (exchange) => {
    exchange.receive(() => {
      handled += 1;
      exchange.send(new Uint8Array(responseBytes));
    });
  };
  const { url, memory } = await listening(bindService(Watch, { watch }));
  const connection = await rawConnection(url);
  const noWindow = Buffer.of(0, 4, 0, 0, 0, 0);
  const payload = callHeaders("/etcdserverpb.Watch/Watch");
  connection.send(
    { type: Type.settings, payload: noWindow },
    { type: Type.headers, flags: Flag.endHeaders, stream: 1, payload },
  );
  /** Sends `frames` frames, each with `requests` empty requests. */
  const sendRequests = (frames: number, requests: number) => {
    const payload = Buffer.concat(Array<Buffer>(requests).fill(frameOf()));
    connection.send(...Array<Frame>(frames).fill({ type: Type.data, stream: 1, payload }));
  };
  return { connection, memory, sendRequests, handled: () => handled };
}

test("a stream whose responses are not read handles no more requests", async () => {
  const { connection, memory, sendRequests, handled } = await nonReadingCall(200_000);
  sendRequests(1, 1);
  await until("the first request is handled", () => handled() === 1);
  sendRequests(1, 1_000);
  await until("the requests are counted", () => memory.bytes > 300_000);
  connection.socket.destroy();
  await until("the memory is released", () => memory.bytes === 0);
  expect(handled()).toBe(1);
});

test.for([
  { length: 16_000, frames: 1 },
  { length: 65_536, frames: 4 },
])(
  "a partial message of $length bytes counts against the memory budget before admission",
  async (message) => {
    const gate = new Gate();
    gate.catchingUp = () => new Promise(() => {});
    const handlers = Object.fromEntries(KV.methods.map(({ localName }) => [localName, () => {}]));
    const { url, memory } = await listening(bindService(KV, handlers as never), gate);
    const connection = await rawConnection(url);
    const payload = callHeaders("/etcdserverpb.KV/Put");
    connection.send({ type: Type.headers, flags: Flag.endHeaders, stream: 1, payload });
    const data = { type: Type.data, stream: 1, payload: Buffer.alloc(15_000) };
    const prefix = Buffer.alloc(5);
    prefix.writeUInt32BE(message.length, 1);
    connection.send({ ...data, payload: prefix }, ...Array<Frame>(message.frames).fill(data));
    await until(
      "the message is counted",
      () => memory.bytes >= message.frames * data.payload.length,
    );
  },
);

test("a response sent after the call has ended does not reach the transport", () => {
  const watch = (exchange) => {
    exchange.end(null);
    exchange.send(Uint8Array.of(1));
  };
  const deps = { requests: testLayer(), access: new CallAccess(new Gate()) };
  const [method] = rpcMethodsOf(new Map(bindService(Watch, { watch })), deps).values();
  const transport = { end: vi.fn(), beginMessage: vi.fn(), write: vi.fn() };
  method.open({ client: "", timeoutMs: null }, transport).close();
  expect(transport.end).toHaveBeenCalledExactlyOnceWith(null);
  expect(transport.beginMessage).not.toHaveBeenCalled();
  expect(transport.write).not.toHaveBeenCalled();
});
