/**
 * The HTTP server for clients: limits, access rules, routes and errors.
 *
 * A request such as `POST /keys/color/` takes these steps. Fastify's body parsers and schema
 * validation are unused.
 * 1. `Listener` (`src/net/listener/listener.ts`) accepts the connection, applies the connection
 *    limit and TLS, and detects the protocol. HTTP/1.1 goes to Fastify's server, and HTTP/2 to
 *    `src/net/http2`.
 * 2. Node.js parses the headers. In `src/net/listener`, `read-limit.ts` makes connections take
 *    turns, and `pipelining.ts` keeps their writes in order. `src/http/header-memory.ts` charges
 *    large headers to the memory budget.
 * 3. Fastify matches `/keys/*`, a wildcard because keys contain slashes. The `onRequest` hook in
 *    `checkRequests` checks the framing, client certificate, host, origin and method.
 * 4. `runHandlers` wraps every handler in the request layer. There, `HttpExchange`
 *    (`src/http/exchange.ts`) receives the body as bytes within the memory budget, and
 *    authenticates the user.
 * 5. `addServiceRoutes` (`src/http/route.ts`) chooses among routes with the same wildcard by their
 *    suffix, such as `/increment`. `handlerFor` validates the parameters and the body with the
 *    route's Zod schemas, and sets the deadline.
 * 6. The route's `handle` (`src/http/routes/keys.ts`) does the write. `Responder`
 *    (`src/http/responses.ts`) sends its result or its error.
 *
 * A node can miss the disconnect of a client that waits for a lock, if the client has pipelined any
 * of the following behind its request for the lock: over 8 requests, over 32 KiB, or a chunked
 * body. That client may then still get the lock, which stays taken until its TTL expires.
 */
import { randomBytes } from "node:crypto";
import type { IncomingMessage } from "node:http";
import Fastify, { type FastifyInstance, type FastifyReply, type FastifyRequest } from "fastify";
import { tlsConnectionOf } from "../lib/tls.nodejs.ts";
import type { RequestStats } from "../lib/request-stats.ts";
import { ServiceError } from "../net/request/errors.ts";
import type { Gate } from "../service/gate.ts";
import { Access, type AccessRules, otherMemberOrigins } from "./access.ts";
import { bodyReceiver, type ReceiveBody } from "./body-receiver.ts";
import {
  handleParserError,
  type ErrorRenderer,
  rawErrorResponse,
  refuseRequest,
} from "./connections.ts";
import { asFailure, type Failure, HttpError, noRoute } from "./errors.ts";
import { countHeaders, attachScope } from "./header-memory.ts";
import {
  TIMEOUT_CHECK_INTERVAL_MS,
  type ClientServerLimits,
  HEADER_BYTES_MAX,
  bodyBytesMax,
  PIPELINE_LIMITS,
  URL_CHARS_MAX,
} from "./limits.ts";
import { checkMessage, toOriginForm } from "./message-checks.ts";
import { pathOf, urlOf } from "./url.ts";
import { isRenewal } from "./renewals.ts";
import { Responder } from "./responses.ts";
import {
  addNodeRoutes,
  addServiceRoutes,
  type NodeRoute,
  type Route,
  type RouteDeps,
} from "./route.ts";
import { adminRoutes } from "./routes/admin.ts";
import { clusterRoutes } from "./routes/cluster.ts";
import { docsRoutes } from "./routes/docs.ts";
import { historyRoute } from "./routes/history.ts";
import { importRoutes } from "./routes/import.ts";
import { keyRoutes } from "./routes/keys.ts";
import { kvRoutes } from "./routes/kv.ts";
import { leaseRoutes } from "./routes/leases.ts";
import { lockRoutes } from "./routes/locks.ts";
import { multiKeyRoutes } from "./routes/multi-key.ts";
import { overviewRoute } from "./routes/overview.ts";
import { type NodeInfo, statusRoutes } from "./routes/status.ts";
import { txnRoutes } from "./routes/txn.ts";
import { uiRoutes } from "./routes/ui.ts";
import { usageRoutes } from "./routes/usage.ts";
import { userRoutes } from "./routes/users.ts";
import { watchRoutes } from "./routes/watch.ts";
import { clientLimit } from "../net/listener/connection-limits.ts";
import type { Http2Options } from "../net/listener/http2-server.ts";
import { CoalescingRequest } from "../net/listener/coalescing-request.ts";
import { sweepIdleConnections } from "../net/listener/idle-timeouts.ts";
import { lingerAfterEarlyResponses } from "../net/listener/lingering-close.ts";
import { Listener } from "../net/listener/listener.ts";
import { limitPipelines } from "../net/listener/pipelining.ts";
import { limitReading } from "../net/listener/read-limit.ts";
import { ignoreUpgradeOffers } from "../net/listener/upgrade-offers.ts";
import { onResponseClosed } from "../net/listener/client.ts";
import {
  internalError,
  type RequestLayer,
  type RequestScope,
  runRequest,
} from "../net/request/scope.ts";
import { EXCHANGE, HttpExchange, type RouteTarget } from "./exchange.ts";

export interface ClientServerOptions {
  readonly about: NodeInfo;
  /** Provides the service to routes. Requests fail with NOT_READY until the node has started. */
  readonly gate: Gate;
  readonly limits: ClientServerLimits;
  /** Called for a connection beyond the limit. Returns the message for its client. */
  readonly explainRefusal: (why: string, address: string) => string;
  /** The size limit of a value. */
  readonly valueBytesMax?: number;
  readonly requests: RequestLayer;
  readonly access: AccessRules;
  /** gRPC shares the port. All other HTTP/2 requests go to this server. */
  readonly grpc: Pick<Http2Options, "grpcOf" | "onRefused">;
  /** Returns the request statistics of a route. */
  readonly statsOf: (method: string, route: string) => RequestStats;
}

/** Responds to a malformed or forbidden request, and returns whether it did. */
type IsRefused = (request: FastifyRequest, reply: FastifyReply) => boolean;

export interface ClientServer {
  readonly app: FastifyInstance;
  /** The listener is not bound to an address yet. */
  readonly listener: Listener;
  /** For routes that receive their bodies themselves. */
  readonly receiveBody: ReceiveBody;
}

export function createClientServer(options: ClientServerOptions): ClientServer {
  const { about, gate, limits, requests } = options;
  const responder = new Responder({ name: about.name, gate });
  const nextId = requestIds();
  const handleError = (error: unknown, request: FastifyRequest, reply: FastifyReply): void => {
    const known = asFailure(error);
    if (known === null) requests.report(error, "an HTTP request");
    responder.fail(request, reply, known ?? internalError());
  };
  const renderError = (error: Failure) => responder.renderError(error, nextId());
  const access = new Access(options.access, () => otherMemberOrigins(gate));
  const isRefused: IsRefused = (request, reply) => {
    const { raw } = request;
    const error = checkMessage(raw) ?? tlsRefusal(raw) ?? access.check(raw, reply.raw);
    if (error === null) return false;
    const render = () => responder.renderError(error, request.id);
    refuseRequest(reply.hijack().raw, error, render);
    return true;
  };
  const app = Fastify({
    ...fastifyOptions(limits),
    genReqId: ({ headers }: IncomingMessage) => safeRequestId(headers["request-id"]) ?? nextId(),
    clientErrorHandler: (error, socket) => {
      handleParserError(error, socket, renderError);
    },
    // Hooks do not run for these requests.
    frameworkErrors: (error, request, reply) => {
      if (!isRefused(request, reply)) handleError(error, request, reply);
    },
  });
  const admit = countHeaders(app.server, requests, renderError);
  limitPipelines(app.server, { ...PIPELINE_LIMITS, admit, isRenewal }, requests.scheduler);
  ignoreUpgradeOffers(app.server, HEADER_BYTES_MAX);
  lingerAfterEarlyResponses(app.server);
  sweepIdleConnections(app.server, limits);
  // Node.js would reject unknown `Expect` headers itself, bypassing limits and without a body.
  app.server.on("checkExpectation", (...exchange) => app.server.emit("request", ...exchange));
  const receiveBody = bodyReceiver(
    bodyBytesMax(options.valueBytesMax ?? 0),
    limitReading(app.server, requests.scheduler, isRenewal),
  );
  runHandlers(app, options, { gate, responder, receiveBody });
  app.setErrorHandler(handleError);
  app.setNotFoundHandler(() => {
    throw noRoute();
  });
  checkRequests(app, responder, isRefused);
  addRoutes(app, { gate, responder }, about);
  return { app, receiveBody, listener: listenerOf(app, options, renderError) };
}

function listenerOf(
  app: FastifyInstance,
  { gate, grpc, limits, requests, explainRefusal }: ClientServerOptions,
  renderError: ErrorRenderer,
): Listener {
  const refusal = (why: string, address: string) =>
    rawErrorResponse(new ServiceError("OVERLOADED", explainRefusal(why, address)), renderError);
  return new Listener({
    app,
    http2: {
      ...grpc,
      overdraftBytes: requests.memory.sizeOf("buffers") / 2,
      whenStarted: (run) => gate.whenStarted(run),
      report: (error, what) => requests.report(error, what),
    },
    scheduler: requests.scheduler,
    limit: clientLimit(limits.connectionsMax, refusal),
    firstByteTimeoutMs: limits.headersTimeoutMs,
  });
}

/** The routes that need the service, by their tags in the OpenAPI document. */
const SERVICE_ROUTES = {
  values: keyRoutes,
  keys: kvRoutes,
  "many keys": [...multiKeyRoutes, historyRoute, ...txnRoutes, ...watchRoutes],
  leases: leaseRoutes,
  locks: lockRoutes,
  "the cluster": clusterRoutes,
  administration: [...adminRoutes, ...usageRoutes, ...importRoutes],
  users: userRoutes,
};

/** All routes, in the order of the OpenAPI document. */
export function routesOf(
  gate: Gate,
  about: NodeInfo,
): { readonly serviceRoutes: readonly Route[]; readonly nodeRoutes: readonly NodeRoute[] } {
  return {
    serviceRoutes: Object.entries(SERVICE_ROUTES).flatMap(([tag, routes]) =>
      routes.map((route) => ({ ...route, tag })),
    ),
    nodeRoutes: [
      ...statusRoutes(gate, about),
      overviewRoute(gate, about),
      ...docsRoutes,
      ...uiRoutes(gate),
    ],
  };
}

export function addRoutes(app: FastifyInstance, deps: RouteDeps, about: NodeInfo): void {
  const { serviceRoutes, nodeRoutes } = routesOf(deps.gate, about);
  addServiceRoutes(app, { ...deps, clusterId: about.cluster }, serviceRoutes);
  addNodeRoutes(app, deps, nodeRoutes);
}

function fastifyOptions(limits: ClientServerLimits) {
  return {
    logger: false,
    requestTimeout: limits.requestTimeoutMs,
    // Disabled, because each request has its own deadline.
    handlerTimeout: 0,
    // During shutdown, the routes send their own JSON errors.
    return503OnClosing: false,
    routerOptions: { maxParamLength: URL_CHARS_MAX },
    rewriteUrl: (request: IncomingMessage) => {
      const url = toOriginForm(request);
      if (url === "/docs/" || url === "/ui/") return url.slice(0, -1);
      // Before etcd 3.4, the gateway's prefix was /v3beta. Old clients still use it.
      return url.startsWith("/v3beta/") ? url.replace("/v3beta/", "/v3/") : url;
    },
    http: {
      headersTimeout: limits.headersTimeoutMs,
      connectionsCheckingInterval: Math.min(TIMEOUT_CHECK_INTERVAL_MS, limits.headersTimeoutMs),
      IncomingMessage: CoalescingRequest,
      maxHeaderSize: HEADER_BYTES_MAX,
      // Skip the stream events of requests without a body, which have no listeners.
      optimizeEmptyRequests: true,
      // `checkMessage` checks this instead, so that the error is JSON.
      requireHostHeader: false,
    },
  };
}

/** URLs that need no client certificate, because health checks often have none. */
const OPEN_URLS = /^\/(health|(livez|readyz)(\/\w+)?)(\?((exclude|serializable)=[\w-]*(&|$))*)?$/;

/** Returns an error if the connection does not meet the port's TLS requirements, or else null. */
function tlsRefusal({ socket, method, url = "" }: IncomingMessage): HttpError | null {
  const refusal = tlsConnectionOf(socket)?.refusal ?? null;
  if (refusal === null || (method === "GET" && OPEN_URLS.test(url))) return null;
  return new HttpError(refusal.code, refusal.text);
}

/** Runs the handler of every route in the request layer, and counts its requests. */
function runHandlers(
  app: FastifyInstance,
  { requests, statsOf }: Pick<ClientServerOptions, "requests" | "statsOf">,
  shared: Pick<RouteTarget, "gate" | "responder" | "receiveBody">,
): void {
  // Bypass Fastify's body parsers. They cost more than the rest of a small request, and close
  // connections while clients are still sending.
  for (const method of ["PUT", "POST", "PATCH", "DELETE"]) {
    app.addHttpMethod(method, { hasBody: false, overrideExisting: true });
  }
  app.decorateRequest(EXCHANGE, null);
  app.addHook("onRoute", (route) => {
    const method = [route.method].flat().join();
    const { needs = "nothing" } = route.config ?? {};
    const handler = route.handler.bind(app);
    const target = { ...shared, name: `${method} ${route.url}`, needs, handler };
    const stats = statsOf(method, route.url);
    route.handler = (request, reply) => {
      const startedAt = performance.now();
      const { raw } = reply;
      stats.started += 1;
      raw.on("close", () => stats.end(raw.statusCode, startedAt, performance.now()));
      if (needs === "rpc") return attachScope(request.raw, handler(request, reply) as RequestScope);
      const scope = runRequest(requests, new HttpExchange(target, request, reply));
      attachScope(request.raw, scope);
      onResponseClosed(raw, () => scope.close());
    };
  });
}

/** Checks each request before its body is read. */
function checkRequests(app: FastifyInstance, responder: Responder, isRefused: IsRefused): void {
  const methods = new Map<string, string[]>();
  app.addHook("onRoute", ({ path, method }) => {
    methods.set(path, [...(methods.get(path) ?? []), ...[method].flat()]);
  });
  app.addHook("onRequest", (request, reply, done) => {
    if (isRefused(request, reply)) return;
    const url = urlOf(request);
    if (url.length > URL_CHARS_MAX) {
      const text = `a URL has at most ${URL_CHARS_MAX} characters`;
      return done(new HttpError("URL_TOO_LONG", text));
    }
    const { headers, httpVersion } = request.raw;
    if (httpVersion === "1.1" && headers.expect && !/100-continue|^[\s,]*$/i.test(headers.expect)) {
      const text = "the Expect header supports only 100-continue";
      return done(new HttpError("EXPECTATION_FAILED", text));
    }
    // With `TE: chunked`, Node.js would send chunks to an HTTP/1.0 client.
    if (httpVersion === "1.0") reply.raw.useChunkedEncodingByDefault = false;
    if (!request.is404) return done();
    const allowed = methodsFor(methods, pathOf(url));
    if (request.method !== "OPTIONS" && allowed === null) return done(noRoute());
    if (allowed !== null) reply.raw.setHeader("allow", allowed);
    if (request.method === "OPTIONS") {
      return responder.write(request, reply, { status: 204, headers: {}, body: null });
    }
    done(
      new HttpError(
        "METHOD_NOT_ALLOWED",
        `the method ${request.method} is not allowed for this route`,
      ),
    );
  });
}

/** Returns the `Allow` header for a path, or null if no route matches. */
function methodsFor(routes: ReadonlyMap<string, readonly string[]>, path: string): string | null {
  for (const [route, methods] of routes) {
    const isHere = route.endsWith("*") ? path.startsWith(route.slice(0, -1)) : path === route;
    if (isHere) return [...methods, "OPTIONS"].join(", ");
  }
  return null;
}

/** Returns a generator of request ids that are unique across nodes and restarts. */
function requestIds(): () => string {
  const prefix = randomBytes(6).toString("hex");
  let count = 0;
  return () => {
    count += 1;
    return `${prefix}-${count.toString(36)}`;
  };
}

/** Returns the client's request id if it is safe in headers and logs, or else null. */
function safeRequestId(id: string | string[] | undefined): string | null {
  return typeof id === "string" && /^[\w.:+/=~-]{1,128}$/.test(id) ? id : null;
}
