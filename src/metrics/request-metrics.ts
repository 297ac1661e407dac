/** The requests of clients, by gRPC and by HTTP. */
import { nameOfCode } from "../etcd/errors.ts";
import type { GrpcServer } from "../grpc/server.ts";
import type { RpcMethod } from "../grpc/rpc.ts";
import { Code } from "../grpc/status.ts";
import type { ClientServerOptions } from "../http/server.ts";
import { Histogram } from "../lib/histogram.ts";
import { FIRST_MS, RequestStats } from "../lib/request-stats.ts";
import type { Labels, Metrics, Sample } from "./registry.ts";

/** The requests of one kind, with the labels that tell it from others. */
interface Kind {
  readonly labels: Labels;
  readonly stats: RequestStats;
}

/** All series exist from the start, as `rate` misses the first count of a new one. */
export function addGrpcMetrics(
  metrics: Metrics,
  methods: ReadonlyMap<string, RpcMethod>,
  server: GrpcServer,
): void {
  const kinds = [...methods.values()].map((method): Kind => {
    const { service, name, stats } = method;
    const labels = {
      grpc_type: typeOf(method),
      grpc_service: service,
      grpc_method: name,
    };
    return { labels, stats };
  });
  const codes = Object.values(Code).map((code) => [code, nameOfCode(code)] as const);
  const none = new Histogram(FIRST_MS);
  metrics.counter("grpc_server_started_total", "The number of gRPC calls started.", () => {
    return kinds.map(({ labels, stats }) => ({ labels, value: stats.started }));
  });
  metrics.counter("grpc_server_handled_total", "The number of gRPC calls completed.", () => {
    return kinds.flatMap(({ labels, stats }) => {
      return codes.map(([code, name]) => {
        return { labels: { ...labels, grpc_code: name }, value: stats.ended.get(code) ?? 0 };
      });
    });
  });
  metrics.histogram("grpc_server_handling_seconds", "The duration of gRPC calls.", () => {
    return kinds.map(({ labels, stats }) => ({ labels, histogram: stats.durations ?? none }));
  });
  metrics.counter(
    "etcd_network_client_grpc_received_bytes_total",
    "The bytes received from gRPC clients.",
    () => {
      return server.traffic.received;
    },
  );
  metrics.counter(
    "etcd_network_client_grpc_sent_bytes_total",
    "The bytes sent to gRPC clients.",
    () => {
      return server.traffic.sent;
    },
  );
}

/** Returns where the requests of each route are counted. */
export function addHttpMetrics(metrics: Metrics): ClientServerOptions["statsOf"] {
  const kinds: Kind[] = [];
  metrics.counter("quorate_http_requests_total", "The number of HTTP requests completed.", () => {
    return endedOf(kinds);
  });
  metrics.histogram(
    "quorate_http_request_duration_seconds",
    "The duration of HTTP requests.",
    () => {
      return durationsOf(kinds);
    },
  );
  return (method, route) => {
    const stats = new RequestStats();
    kinds.push({ labels: { method, route }, stats });
    return stats;
  };
}

function typeOf({ hasRequestStream, hasResponseStream }: RpcMethod): string {
  if (hasRequestStream) return "bidi_stream";
  return hasResponseStream ? "server_stream" : "unary";
}

function endedOf(kinds: readonly Kind[]): readonly Sample[] {
  return kinds.flatMap(({ labels, stats }) => {
    return [...stats.ended].map(([code, value]) => {
      return { labels: { ...labels, code: String(code) }, value };
    });
  });
}

function durationsOf(kinds: readonly Kind[]) {
  return kinds.flatMap(({ labels, stats: { durations } }) => {
    return durations === null ? [] : [{ labels, histogram: durations }];
  });
}
