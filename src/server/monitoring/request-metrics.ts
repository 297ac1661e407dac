/** Metrics for gRPC and HTTP client requests. */
import { nameOfCode } from "../../etcd/api/errors.ts";
import type { GrpcServer } from "../../net/grpc/server.ts";
import type { RpcMethod } from "../../net/grpc/rpc.ts";
import { Code } from "../../net/grpc/status.ts";
import type { ClientServerOptions } from "../../http/server.ts";
import { Histogram } from "../../lib/histogram.ts";
import { FIRST_BUCKET_MS, RequestStats } from "../../lib/request-stats.ts";
import {
  counter,
  histogram,
  type Labels,
  type Metrics,
  type MetricTable,
  type Sample,
} from "./registry.ts";

/** The statistics of one gRPC method or HTTP route, with its labels. */
interface LabeledStats {
  readonly labels: Labels;
  readonly stats: RequestStats;
}

const GRPC_CODES = Object.values(Code).map((code) => [code, nameOfCode(code)] as const);
const NO_DURATIONS = new Histogram(FIRST_BUCKET_MS);

const GRPC_METRICS: MetricTable<{ kinds: readonly LabeledStats[]; server: GrpcServer }> = {
  grpc_server_started_total: counter("The number of gRPC calls started.", ({ kinds }) =>
    kinds.map(({ labels, stats }) => ({ labels, value: stats.started })),
  ),
  grpc_server_handled_total: counter("The number of gRPC calls completed.", ({ kinds }) =>
    kinds.flatMap(({ labels, stats }) =>
      GRPC_CODES.map(([code, name]) => ({
        labels: { ...labels, grpc_code: name },
        value: stats.ended.get(code) ?? 0,
      })),
    ),
  ),
  grpc_server_handling_seconds: histogram("The duration of gRPC calls.", ({ kinds }) =>
    kinds.map(({ labels, stats }) => ({ labels, histogram: stats.durations ?? NO_DURATIONS })),
  ),
  etcd_network_client_grpc_received_bytes_total: counter(
    "The bytes received from gRPC clients.",
    ({ server }) => server.traffic.received,
  ),
  etcd_network_client_grpc_sent_bytes_total: counter(
    "The bytes sent to gRPC clients.",
    ({ server }) => server.traffic.sent,
  ),
};

const HTTP_METRICS: MetricTable<readonly LabeledStats[]> = {
  quorate_http_requests_total: counter("The number of HTTP requests completed.", completedSamples),
  quorate_http_request_duration_seconds: histogram("The duration of HTTP requests.", durationsOf),
};

/** All series start at zero, because PromQL's `rate` misses the first increment of a new series. */
export function addGrpcMetrics(
  metrics: Metrics,
  methods: ReadonlyMap<string, RpcMethod>,
  server: GrpcServer,
): void {
  const kinds = [...methods.values()].map((method): LabeledStats => {
    const { service, name, stats } = method;
    const labels = {
      grpc_type: typeOf(method),
      grpc_service: service,
      grpc_method: name,
    };
    return { labels, stats };
  });
  metrics.register(GRPC_METRICS, { kinds, server });
}

/** Registers the HTTP metrics. Returns a function that creates the statistics for a route. */
export function addHttpMetrics(metrics: Metrics): ClientServerOptions["statsOf"] {
  const kinds: LabeledStats[] = [];
  metrics.register(HTTP_METRICS, kinds);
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

function completedSamples(kinds: readonly LabeledStats[]): readonly Sample[] {
  return kinds.flatMap(({ labels, stats }) => {
    return [...stats.ended].map(([code, value]) => {
      return { labels: { ...labels, code: String(code) }, value };
    });
  });
}

function durationsOf(kinds: readonly LabeledStats[]) {
  return kinds.flatMap(({ labels, stats: { durations } }) => {
    return durations === null ? [] : [{ labels, histogram: durations }];
  });
}
