/** All front ends of a node in this process. */
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { request } from "node:http";
import { type ClientHttp2Session, connect } from "node:http2";
import { createServer, type Server } from "node:net";
import { CallAccess } from "../../src/etcd/access.ts";
import { etcdApi } from "../../src/etcd/api.ts";
import { Backend } from "../../src/etcd/backend.ts";
import { addGateway } from "../../src/etcd/gateway.ts";
import { GrpcServer } from "../../src/grpc/server.ts";
import { nodeClock } from "../../src/lib/node-clock.ts";
import { ClientMemory } from "../../src/request/memory.ts";
import { Site } from "../http/site.ts";
import type { LabOptions } from "../service/lab.ts";

const HOST = "127.0.0.1";

export type EtcdSite = Awaited<ReturnType<typeof startEtcdSite>>;

/** Close it in the end, which fails if `fatal` was called. */
export async function startEtcdSite(options: LabOptions = {}) {
  const { site, lab, node } = await Site.alone({ lab: options });
  const { app, gate, fatal } = site;
  const backend = new Backend({ gate, cluster: () => "test" });
  const methods = etcdApi(backend, { progressMs: 5_000, healthyMs: 0 });
  const memory = new ClientMemory({ bytesMax: 2 ** 28, patienceMs: 10_000 }, nodeClock);
  const shared = { methods, memory, access: new CallAccess(gate) };
  const grpc = new GrpcServer({ ...shared, onWork() {}, fatal });
  addGateway(app, { ...shared, gate, metrics: async () => new Uint8Array() });
  await app.ready();
  const listener = createServer({ noDelay: true }, (socket) => grpc.accept(socket));
  const [grpcPort, port] = [await listen(listener), await site.listen()];
  return {
    service: node.service,
    methods,
    fatal,
    /** A connection for gRPC. */
    session(): ClientHttp2Session {
      return connect(`http://${HOST}:${grpcPort}`).on("error", () => {});
    },
    /** Begins a request of HTTP on a connection of its own. */
    request(method: string, path: string, headers: Record<string, string> = {}) {
      const options = { host: HOST, port, method, path, headers, agent: false };
      return request(options).on("error", () => {});
    },
    async close(): Promise<void> {
      listener.close();
      grpc.cut();
      try {
        await site.close();
      } finally {
        await lab.close();
      }
    },
  };
}

/** Below the ports of `freePorts`, which nodes of other tests need again after a restart. */
async function listen(server: Server): Promise<number> {
  for (;;) {
    const port = randomInt(10_000, 12_000);
    try {
      await once(server.listen(port, HOST), "listening");
      return port;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "EADDRINUSE") throw error;
    }
  }
}
