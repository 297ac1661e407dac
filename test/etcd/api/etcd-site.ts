/** An in-process node that serves gRPC, the JSON gateway and the HTTP API. */
import { request } from "node:http";
import { type ClientHttp2Session, connect } from "node:http2";
import { CallAccess } from "../../../src/etcd/api/access.ts";
import { etcdApi } from "../../../src/etcd/api/api.ts";
import { Backend } from "../../../src/etcd/api/backend.ts";
import { addGateway } from "../../../src/etcd/api/gateway.ts";
import { GrpcServer, messageBytesFor } from "../../../src/net/grpc/server.ts";
import { Site } from "../../http/site.ts";
import { Lab, type LabNode, type LabOptions } from "../../service/lab.ts";
import { freePorts } from "../../support/ports.ts";
import { rpcMethodsOf } from "../../../src/etcd/api/call.ts";

const HOST = "127.0.0.1";

export type EtcdSite = Awaited<ReturnType<typeof startEtcdSite>>;

/** The caller must close the site. Closing fails if `fatal` was called. */
export async function startEtcdSite(
  options: LabOptions = {},
  { isEtcd = false, limits = {}, maxTxnOps = 128 } = {},
) {
  return serveEtcd(
    await Site.singleNode({ lab: options, limits, access: { isEtcd } }),
    isEtcd,
    maxTxnOps,
  );
}

/** Serves the APIs on a follower of a three-node cluster. */
export async function startEtcdFollower(options: LabOptions = {}) {
  const lab = await Lab.start(["n1", "n2", "n3"], options);
  return serveEtcdOn(lab, await lab.follower());
}

/** Serves the APIs on one node. Closing the result also closes the lab. */
export function serveEtcdOn(lab: Lab, node: LabNode) {
  const site = new Site(node.id, {}, { isEtcd: true });
  site.gate.serve(node.service);
  return serveEtcd({ site, lab, node }, true);
}

async function serveEtcd(
  { site, lab, node }: Awaited<ReturnType<typeof Site.singleNode>>,
  isEtcd: boolean,
  maxTxnOps = 128,
) {
  const { app, gate, fatal, requests, receiveBody } = site;
  const backend = new Backend({
    gate,
    cluster: () => "test",
    settings: { hasEtcdProbes: isEtcd, checksQuorumOnAdd: isEtcd, maxLearners: 1, maxTxnOps },
  });
  const methods = etcdApi(backend, { progressMs: 5_000, stableLeaderMs: 0 });
  const shared = { methods, requests, access: new CallAccess(gate), maxTxnOps };
  site.grpc = new GrpcServer({
    methods: rpcMethodsOf(methods, shared),
    messageBytesMax: messageBytesFor(0),
    scheduler: requests.scheduler,
  });
  const gateway = {
    messageBytesMax: messageBytesFor(0),
    limitsRequests: isEtcd,
    traffic: site.grpc.traffic,
  };
  addGateway(app, {
    ...shared,
    ...gateway,
    gate,
    receiveBody,
    metrics: async () => Buffer.from("up 1\n".repeat(1_000)),
  });
  const port = await site.listen(...(await freePorts(1)));
  return {
    service: node.service,
    site,
    lab,
    node,
    url: `http://${HOST}:${port}`,
    methods,
    fatal,
    /** Opens an HTTP/2 session for gRPC. */
    session(): ClientHttp2Session {
      return connect(`http://${HOST}:${port}`).on("error", () => {});
    },
    /** Starts an HTTP request on a new connection. */
    request(method: string, path: string, headers: Record<string, string> = {}) {
      const options = { host: HOST, port, method, path, headers, agent: false };
      return request(options).on("error", () => {});
    },
    async close(): Promise<void> {
      try {
        await site.close();
      } finally {
        await lab.close();
      }
    },
  };
}
