/** The listener for `--metrics-listen`, which serves only metrics and probes. */
import type { IncomingMessage, RequestListener } from "node:http";
import Fastify from "fastify";
import { peerLimit } from "../../net/listener/connection-limits.ts";
import { Listener } from "../../net/listener/listener.ts";

const PATHS = /^\/(metrics|health|version|(livez|readyz)(\/[\w-]+)?)(\?|$)/;
/** Enough for a few scrapers and probes. At the limit, the oldest connection is closed. */
const CONNECTIONS_MAX = 32;
const REQUEST_MS = 10_000;

/** Whether the request is for metrics, a probe or the version. */
export function isMonitoringRequest({ method, url = "" }: IncomingMessage): boolean {
  return (method === "GET" || method === "HEAD") && PATHS.test(url);
}

/** `serve` is the handler of the client port, so that both give the same responses. */
export function metricsListener(serve: RequestListener): Listener {
  // Importing node:http would also load its WebSocket client, which slows startup.
  const { createServer } = process.getBuiltinModule("node:http");
  const server = createServer({ requestTimeout: REQUEST_MS }, (request, response) => {
    if (isMonitoringRequest(request)) return serve(request, response);
    response.writeHead(404, { "content-type": "text/plain; charset=utf-8" });
    response.end("this port serves only /metrics, /health, /livez, /readyz and /version\n");
  });
  // Pipelined requests could otherwise queue any amount of work.
  server.maxRequestsPerSocket = 1;
  const app = Fastify({ serverFactory: () => server });
  return new Listener({ app, limit: peerLimit(CONNECTIONS_MAX), firstByteTimeoutMs: REQUEST_MS });
}
