/** The server of gRPC alone, with a service that answers when the test says so. */
import { createServer } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { CallAccess } from "../../src/grpc/access.ts";
import { served } from "../../src/grpc/exchange.ts";
import { Health } from "../../src/grpc/proto/health_pb.ts";
import { GrpcServer } from "../../src/grpc/server.ts";
import { nodeClock } from "../../src/lib/node-clock.ts";
import { ClientMemory } from "../../src/service/client-memory.ts";
import { Gate } from "../../src/service/gate.ts";
import { freePorts } from "../integration/ports.ts";
import { until } from "../integration/until.ts";
import { RpcClient } from "./rpc-client.ts";

test("a client that is cut off gets no answer any more, as that may be wrong", async () => {
  const { promise, resolve } = Promise.withResolvers<object>();
  let isAsked = false;
  const check = () => {
    isAsked = true;
    return promise;
  };
  const server = new GrpcServer({
    methods: new Map(served(Health, { check, watch() {} })),
    access: new CallAccess(new Gate()),
    memory: new ClientMemory({ bytesMax: 1_000_000, patienceMs: 1_000 }, nodeClock),
    onWork() {},
    fatal(error) {
      throw error;
    },
  });
  const [port] = await freePorts(1);
  const listener = createServer((socket) => server.accept(socket)).listen(port, "127.0.0.1");
  onTestFinished(() => void listener.close());
  const client = new RpcClient(`http://127.0.0.1:${port}`);
  onTestFinished(() => client.close());
  const call = client.open(Health.method.check).send({});
  call.stream.end();
  await until("it is asked", () => isAsked);
  server.cut();
  resolve({ status: 1 });
  await until("the call is over", () => call.stream.closed);
  expect([call.status, call.received]).toEqual([null, []]);
});
