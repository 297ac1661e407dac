/** The port for clients: Quorate's own HTTP API, and the API of etcd. */
import { setTimeout as sleep } from "node:timers/promises";
import packageJson from "../../package.json" with { type: "json" };
import { CallAccess } from "../etcd/api/access.ts";
import { etcdApi } from "../etcd/api/api.ts";
import { Backend, ETCD_VERSION } from "../etcd/api/backend.ts";
import { addGateway } from "../etcd/api/gateway.ts";
import { GrpcServer, messageBytesFor } from "../net/grpc/server.ts";
import type { AccessRules } from "../http/access.ts";
import { noRoute } from "../http/errors.ts";
import { clientServerLimits } from "../http/limits.ts";
import type { NodeInfo } from "../http/routes/status.ts";
import { type ClientServer, type ClientServerOptions, createClientServer } from "../http/server.ts";
import type { Listener } from "../net/listener/listener.ts";
import type { TlsOptions } from "../net/listener/tls.ts";
import type { Gate } from "../service/gate.ts";
import type { Config } from "./config/config.ts";
import { withFlagsOf } from "./config/etcd/translate.ts";
import { memoryLimits } from "./config/memory.ts";
import { formatAddress, asAddress, isLoopback } from "./config/values.ts";
import { profileOf } from "./bootstrap/local-identity.ts";
import type { Monitoring } from "./monitoring/monitoring.ts";
import { enableDraining, listen, attachTlsOptions } from "./bootstrap/listen.ts";
import { publishHealthTarget } from "./health-target.ts";
import type { Log } from "./process/log.ts";
import { isMonitoringRequest, metricsListener } from "./monitoring/listener.ts";
import { gauge, type MetricTable } from "./monitoring/registry.ts";
import { PROBE_METRICS } from "./monitoring/probe-metrics.ts";
import { addGrpcMetrics, addHttpMetrics } from "./monitoring/request-metrics.ts";
import { throttled } from "./process/throttle.ts";
import { rpcMethodsOf } from "../etcd/api/call.ts";
import type { RequestLayer } from "../net/request/scope.ts";

export interface ClientListenerOptions {
  readonly config: Config;
  readonly log: Log;
  readonly requests: RequestLayer;
  readonly monitoring: Pick<Monitoring, "metrics" | "loopMonitor" | "overview">;
  readonly connectionsMax: number;
}

/** Equal to etcd's `HealthInterval`. */
const HEALTHY_MS = 5_000;

const MEMBER_METRICS: MetricTable<{ gate: Gate; backend: Backend }> = {
  etcd_server_id: gauge("The member id of this node, in hexadecimal.", ({ gate, backend }) => {
    if (gate.service === null || !backend.hasIds) return null;
    return [{ labels: { server_id: backend.idOf(backend.name).toString(16) }, value: 1 }];
  }),
};

export class ClientListener {
  readonly #http: ClientServer;
  #clusterId: NodeInfo["cluster"] = () => null;
  #metrics: Listener | null = null;
  readonly #drain: (timeoutMs: number) => Promise<void>;

  constructor(gate: Gate, options: ClientListenerOptions) {
    const { config, requests } = options;
    const cluster = (): string | null => this.#clusterId();
    const backend = new Backend({
      gate,
      cluster,
      warn: (line) => options.log.warn(line),
      settings: { ...config, profile: profileOf(config) },
    });
    if (config.restrictsLearners) gate.health.isLearner = () => backend.isLearner;
    const stableLeaderMs = config.strictReconfigCheck ? HEALTHY_MS : 0;
    const methods = etcdApi(backend, { progressMs: config.watchProgressMs, stableLeaderMs });
    const access = new CallAccess(gate);
    const { metrics } = options.monitoring;
    const deps = { requests, access, maxTxnOps: config.maxTxnOps };
    const rpcMethods = rpcMethodsOf(methods, deps);
    const messageBytesMax = messageBytesFor(config.valueBytes);
    const grpc = new GrpcServer({
      methods: rpcMethods,
      messageBytesMax,
      scheduler: requests.scheduler,
    });
    addGrpcMetrics(metrics, rpcMethods, grpc);
    metrics.register(PROBE_METRICS, gate.health);
    metrics.register(MEMBER_METRICS, { gate, backend });
    this.#http = httpServer(gate, { ...options, cluster }, grpc);
    const { app, receiveBody } = this.#http;
    addGateway(app, {
      ...deps,
      methods,
      gate,
      receiveBody,
      messageBytesMax,
      limitsRequests: config.limitsGatewayRequests,
      traffic: grpc.traffic,
      metrics: () => metrics.text(),
    });
    this.#drain = enableDraining(this.#http.app);
  }

  /** Throws OperatorError if an address cannot be used. */
  async listen(config: Config, tls: TlsOptions | null): Promise<void> {
    const { clientListen, metricsListen } = config;
    await listen(this.#http.listener, attachTlsOptions(clientListen, tls), "--client-listen");
    publishHealthTarget(config, this.#http.listener.addresses);
    if (metricsListen.length === 0) return;
    this.#metrics = metricsListener((...exchange) => this.#http.app.routing(...exchange));
    await listen(this.#metrics, attachTlsOptions(metricsListen, tls), "--metrics-listen");
  }

  /** The cluster id is unknown until the node is open. */
  reportClusterId(clusterId: () => string | null): void {
    this.#clusterId = clusterId;
  }

  /** Closes all connections at once. */
  closeConnections(): void {
    this.#http.listener.destroyConnections();
  }

  /**
   * Stops listening, asks clients to leave, and serves them until they have, or for `timeoutMs`.
   * A client cannot retry a write that was on its way when the node closed the connection.
   */
  async announceStop(timeoutMs: number): Promise<void> {
    const { app, listener } = this.#http;
    await listener.stopListening(timeoutMs);
    app.server.prependListener("request", (_request, response) => {
      response.shouldKeepAlive = false;
    });
    await Promise.race([listener.whenDisconnected(), sleep(timeoutMs)]);
  }

  /** Stops accepting requests, and closes all connections once in-flight requests finish. */
  async close(timeoutMs: number): Promise<void> {
    const closed = this.#http.listener.close();
    const timer = setTimeout(() => this.closeConnections(), timeoutMs);
    await this.#drain(timeoutMs);
    this.#metrics?.destroyConnections();
    await Promise.all([closed, this.#metrics?.close()]);
    clearTimeout(timer);
  }
}

type HttpServerOptions = ClientListenerOptions & Pick<NodeInfo, "cluster">;

function httpServer(
  gate: Gate,
  { config, log, requests, connectionsMax, monitoring, cluster }: HttpServerOptions,
  grpc: GrpcServer,
): ClientServer {
  const { name, clientUrl } = config;
  const logRefusal = throttled((address: string, why: string) => {
    log.warn(`refused: a gRPC client at ${address}: ${why}`);
  });
  const { version } = packageJson;
  const server = createClientServer({
    valueBytesMax: config.valueBytes,
    about: {
      name,
      clientUrl,
      version,
      etcdVersion: ETCD_VERSION,
      hasEtcdProbes: config.hasEtcdProbes,
      hasEtcdVersionFields: config.hasEtcdVersionFields,
      cluster,
      longTurn: () => monitoring.loopMonitor.longest,
      loopDelay: monitoring.loopMonitor.delay,
      overview: () => monitoring.overview,
    },
    gate,
    requests,
    statsOf: addHttpMetrics(monitoring.metrics),
    grpc: { grpcOf: (socket) => grpc.accept(socket), onRefused: logRefusal },
    limits: { ...clientServerLimits, connectionsMax },
    explainRefusal: refusalExplainer(config, connectionsMax, log),
    access: accessRules(config),
  });
  server.app.server.prependListener("request", () => requests.scheduler.onWork("a client request"));
  if (!config.servesHttpApis) {
    server.app.addHook("onRequest", ({ raw }, _reply, done) => {
      done(isMonitoringRequest(raw) ? undefined : noRoute());
    });
  }
  return server;
}

/** Tells the client and the log how to raise the connection limit. */
function refusalExplainer(
  config: Config,
  max: number,
  log: Log,
): ClientServerOptions["explainRefusal"] {
  const setting = withFlagsOf(config, "--client-connections");
  const remedy =
    max < memoryLimits(config).clientConnections
      ? `raise the node's limit of open files, which reduces ${setting} to ${max}`
      : `raise the node's ${setting} above ${max}`;
  const warn = throttled((line: string) => log.warn(line));
  return (why, address) => {
    warn(`refused: a client at ${address}: ${why}: ${remedy}`);
    return `${why}: ${remedy}`;
  };
}

function accessRules(config: Config): AccessRules {
  const { clientListen, clientUrls, allowHost, allowOrigin, hasStrictHostList } = config;
  const listening = clientListen.map(asAddress);
  const advertised = clientUrls.map((url) => new URL(url));
  const own = [...listening.map((at) => new URL(`http://${formatAddress(at)}`)), ...advertised];
  return {
    hosts: [...own.map(({ hostname }) => hostname), ...allowHost],
    allowPrivateHosts: !hasStrictHostList && listening.some(({ host }) => !isLoopback(host)),
    origins: [...advertised.map(({ origin }) => origin), ...allowOrigin],
    mayAnyOriginWrite: config.mayAnyOriginWrite,
    originFlag: withFlagsOf(config, "--allow-origin"),
  };
}
