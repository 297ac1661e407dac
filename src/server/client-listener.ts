/** The port for clients: Quorate's own HTTP API, and the API of etcd. */
import packageJson from "../../package.json" with { type: "json" };
import { CallAccess } from "../etcd/access.ts";
import { etcdApi } from "../etcd/api.ts";
import { Backend, ETCD_VERSION } from "../etcd/backend.ts";
import { addGateway } from "../etcd/gateway.ts";
import { GrpcServer } from "../grpc/server.ts";
import type { AccessRules } from "../http/access.ts";
import { clientServerLimits } from "../http/limits.ts";
import type { About } from "../http/routes/status.ts";
import { type ClientServer, type ClientServerOptions, createClientServer } from "../http/server.ts";
import { nodeClock } from "../lib/node-clock.ts";
import { addressOf } from "../lib/node-network.ts";
import { tlsConnectionOf } from "../lib/node-tls.ts";
import type { Turns } from "../lib/turns.ts";
import type { TlsOptions } from "../net/tls.ts";
import { ClientMemory } from "../request/memory.ts";
import type { Gate } from "../service/gate.ts";
import type { Config } from "./config.ts";
import { addressText, asAddress, isLoopback } from "./config-values.ts";
import { profileOf } from "./members/own-profile.ts";
import type { Monitoring } from "./monitoring/monitoring.ts";
import { failStop } from "./lifetime.ts";
import { clientMemoryBytes } from "./limits.ts";
import { drainable, listen, withTls } from "./listen.ts";
import type { Log } from "./log.ts";
import { metricsListener } from "./metrics-listener.ts";
import { addGrpcMetrics, addHttpMetrics } from "./monitoring/request-metrics.ts";
import { throttled } from "./report.ts";

export interface ClientListenerOptions extends Pick<About, "cluster"> {
  readonly config: Config;
  readonly log: Log;
  readonly turns: Turns;
  readonly monitoring: Pick<Monitoring, "metrics" | "longTurns" | "overview">;
  readonly connectionsMax: number;
}

/** As in etcd: `HealthInterval`. */
const HEALTHY_MS = 5_000;

export class ClientListener {
  readonly #grpc: GrpcServer;
  readonly #http: ClientServer;
  readonly #metrics = metricsListener((...exchange) => this.#http.app.routing(...exchange));
  readonly #drain: (timeoutMs: number) => Promise<void>;

  constructor(gate: Gate, options: ClientListenerOptions) {
    const { config, log, turns, cluster } = options;
    const backend = new Backend({
      gate,
      cluster,
      settings: { ...config, profile: profileOf(config) },
    });
    if (config.isEtcd) gate.isLearner = () => backend.isLearner;
    const limits = { bytesMax: clientMemoryBytes(), patienceMs: clientServerLimits.patienceMs };
    const memory = new ClientMemory(limits, nodeClock);
    const healthyMs = config.strictReconfigCheck ? HEALTHY_MS : 0;
    const methods = etcdApi(backend, { progressMs: config.watchProgressMs, healthyMs });
    const access = new CallAccess(gate);
    const { metrics } = options.monitoring;
    this.#grpc = new GrpcServer({
      methods,
      access,
      memory,
      onWork: (what) => turns.begin(what),
      fatal: (error) => failStop(log, error),
    });
    addGrpcMetrics(metrics, methods, this.#grpc);
    this.#http = httpServer(gate, { ...options, memory }, this.#grpc);
    addGateway(this.#http.app, { methods, access, gate, metrics: () => metrics.text(), memory });
    this.#drain = drainable(this.#http.app);
  }

  /** Throws StartError if an address cannot be used. */
  async listen({ clientListen, metricsListen }: Config, tls: TlsOptions | null): Promise<void> {
    await listen(this.#http.listener, withTls(clientListen, tls), "--client-listen");
    await listen(this.#metrics, withTls(metricsListen, tls), "--metrics-listen");
  }

  /** Closes all connections at once. */
  cut(): void {
    this.#http.listener.cut();
  }

  /** Takes no new requests, and closes all connections when the running ones are done. */
  async close(timeoutMs: number): Promise<void> {
    const closed = this.#http.listener.close();
    this.#grpc.close(timeoutMs);
    await this.#drain(timeoutMs);
    this.#metrics.cut();
    await Promise.all([closed, this.#metrics.close()]);
  }
}

function httpServer(
  gate: Gate,
  {
    config,
    log,
    turns,
    connectionsMax,
    memory,
    monitoring,
    cluster,
  }: ClientListenerOptions & Pick<ClientServerOptions, "memory">,
  grpc: GrpcServer,
): ClientServer {
  const { name, clientUrl } = config;
  const tellRefused = throttled((address: string, why: string) => {
    log.warn(`refused: a client of gRPC at ${address}: ${why}`);
  });
  const { version } = packageJson;
  const server = createClientServer({
    about: {
      name,
      clientUrl,
      version,
      etcdVersion: ETCD_VERSION,
      cluster,
      longTurn: () => monitoring.longTurns.longest,
      overview: () => monitoring.overview,
    },
    gate,
    turns,
    statsOf: addHttpMetrics(monitoring.metrics),
    memory,
    onHttp2: (socket) => {
      const refusal = tlsConnectionOf(socket)?.refusal ?? null;
      if (refusal !== null) {
        tellRefused(addressOf(socket), refusal.text);
        return void socket.destroy();
      }
      // Clients of etcd give up a write that is refused, so they wait while the node starts.
      gate.whenStarted(() => grpc.accept(socket));
    },
    limits: { ...clientServerLimits, connectionsMax },
    access: accessRules(config),
    fatal: (error) => failStop(log, error),
  });
  server.app.server.prependListener("request", () => turns.begin("a request of a client"));
  return server;
}

function accessRules({
  clientListen,
  clientUrls,
  allowHost,
  allowOrigin,
  isEtcd,
}: Config): AccessRules {
  const listening = clientListen.map(asAddress);
  const advertised = clientUrls.map((url) => new URL(url));
  const own = [...listening.map((at) => new URL(`http://${addressText(at)}`)), ...advertised];
  return {
    hosts: [...own.map(({ hostname }) => hostname), ...allowHost],
    // etcd's --host-whitelist makes no exception for private names.
    allowPrivateHosts: !isEtcd && listening.some(({ host }) => !isLoopback(host)),
    origins: [...advertised.map(({ origin }) => origin), ...allowOrigin],
    mayAnyOriginWrite: isEtcd,
  };
}
