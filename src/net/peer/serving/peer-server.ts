/**
 * The HTTP server for peers. It checks the sender's headers before reading the body, and decodes
 * the body before calling a handler. A malformed request is rejected without side effects.
 */
import type { IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import Fastify, { type FastifyInstance, type FastifyReply, type FastifyRequest } from "fastify";
import { isRecovering } from "../../../core/raft/recovering.ts";
import { assert, must } from "../../../lib/assert.ts";
import { MalformedError } from "../../../lib/bytes.ts";
import { nodeClock } from "../../../lib/clock.nodejs.ts";
import { urlHostname, isValidForAnyHost, tlsConnectionOf } from "../../../lib/tls.nodejs.ts";
import { Scheduler } from "../../../lib/scheduler.ts";
import { isPlainName } from "../../../lib/text.ts";
import { timeoutsFor } from "../../../lib/timeouts.ts";
import { peerLimit } from "../../listener/connection-limits.ts";
import { Listener } from "../../listener/listener.ts";
import type { NodeId } from "../../../core/raft/types.ts";
import type { RequestLayer } from "../../request/scope.ts";
import { type BodyLimits, watchBodies } from "./body-progress.ts";
import { claim } from "../wire/call-schemas.ts";
import {
  type Admission,
  checkAddress,
  checkMember,
  checkRelease,
  checkSender,
  type ClusterMismatch,
  clusterMismatchOf,
  pendingRefusal,
  type Identity,
  type Refusal,
  REFUSALS,
  type Sender,
} from "../wire/identity.ts";
import { ALL_CALLS, PEER_CALLS, type PeerHandlers } from "../wire/peer-calls.ts";
import { type PeerRequestDeps, SERVED_CALLS, serveRequest } from "./peer-requests.ts";
import { FORMAT_HEADER, KIB, MEDIA_TYPE } from "../wire/protocol.ts";
import { addStreams } from "./stream-server.ts";
import { checksummed } from "../wire/wire.ts";

export interface PeerServerOptions extends PeerRequestDeps {
  readonly self: Identity;
  readonly admission: Admission;
  readonly limits: PeerServerLimits;
  /** The known peer URLs of a member, if any. */
  readonly urlsOf: (peer: NodeId) => readonly string[];
  /** The newest command format that this node can read. See FORMAT_HEADER. */
  readonly format: number;
  /**
   * Called when nodes of another cluster believe that this node is their member. `mayBeUnstarted`
   * is false if the call shows that a running node of that cluster has made it.
   */
  readonly onForeignCluster: (mismatch: ClusterMismatch, mayBeUnstarted: boolean) => void;
  /** Called when a node of this cluster is refused, because its release is too old. */
  readonly onOlderRequest?: (from: NodeId) => void;
  /** Called when a node has opened a stream. Returns the function to call when it has ended. */
  readonly onStream?: (from: NodeId) => () => void;
  /** Called with the number of bytes that a node has sent on a stream. */
  readonly onReceived: (from: NodeId, bytes: number) => void;
  /** Called repeatedly while a member's message or request takes long to arrive. */
  readonly onArriving: (from: NodeId) => void;
}

export interface PeerServerLimits extends BodyLimits {
  /** The timeout for a connection's first request to start, and for its headers to arrive. */
  readonly headersTimeoutMs: number;
  /** How long an idle connection is kept. This is longer than the peers keep it. */
  readonly keepAliveTimeoutMs: number;
  readonly connectionsMax: number;
}

/** The connection limit. Ten peers use half of it, and the rest allows for stale connections. */
export const PEER_CONNECTIONS_MAX = 512;

/** No sender's timeout is shorter than the election timeout. */
const REPORTS_PER_ELECTION = 4;

export function peerServerLimits(electionMs: number): PeerServerLimits {
  const { requestMs, transferMs } = timeoutsFor(electionMs);
  return {
    headersTimeoutMs: requestMs,
    requestTimeoutMs: transferMs,
    progressMs: electionMs / REPORTS_PER_ELECTION,
    keepAliveTimeoutMs: transferMs,
    connectionsMax: PEER_CONNECTIONS_MAX,
  };
}

/** The request property that holds its Sender. */
const SENDER = "sender";
const OPEN_TO = new Map(ALL_CALLS.map(([, { path, openTo }]) => [path, openTo]));
/** The routes with large bodies. Only members pass the admission to them. */
const BULK_PATHS = new Set<unknown>([PEER_CALLS.snapshot.path, PEER_CALLS.forward.path]);
/** The interval between timeout checks. Node's default of 30 s is too long. */
const CHECK_MS = 2_500;

export interface PeerServer {
  /** `close()` closes the listener and all connections. */
  readonly app: FastifyInstance;
  /** The server's listener, which is not bound to an address yet. */
  readonly listener: Listener;
}

export function createPeerServer(options: PeerServerOptions): PeerServer {
  const { self, limits } = options;
  assert(isPlainName(self.cluster), "invalid cluster name");
  const { app, listener, trust } = createServer(limits, options.requests, (request) => {
    const sender = BULK_PATHS.has(request.url) ? checkSender(request.headers) : null;
    if (sender !== null && "from" in sender) options.onArriving(sender.from);
  });
  app.decorateRequest(SENDER, null);
  app.addHook("onRequest", (request, reply, done) => {
    if (request.is404) return done();
    const sender = admit(options, request, trust);
    if ("code" in sender) {
      void refuse(reply, sender);
    } else {
      request.setDecorator(SENDER, sender);
      void reply.header(FORMAT_HEADER, options.format);
      done();
    }
  });
  app.setNotFoundHandler((_request, reply) => {
    const error = "this port is for other nodes: clients must use the port of --client-listen";
    return reply.code(404).send({ code: "ROUTE_NOT_FOUND", error });
  });
  addCalls(app, options);
  declineRelayedRenewals(app);
  const { headersTimeoutMs: idleTimeoutMs, progressMs } = limits;
  addStreams(app, { ...options, idleTimeoutMs, progressMs, senderOf });
  return { app, listener };
}

export type JoiningHandlers = Partial<Pick<PeerHandlers, "swap" | "snapshot" | "origin">>;

/**
 * The server of a node that has no cluster yet. It confirms the node's incarnation, and serves the
 * calls in `handlers` to any node whose certificate is accepted.
 */
export function createJoiningServer(
  incarnation: string,
  { electionMs, requests }: { readonly electionMs: number; readonly requests: RequestLayer },
  handlers: JoiningHandlers = {},
): PeerServer {
  const { app, listener } = createServer(peerServerLimits(electionMs), requests);
  const { vouch } = PEER_CALLS;
  app.post(vouch.path, (request, reply) => {
    const asked = checksummed(claim).decode(bytesOf(request));
    return reply.type(MEDIA_TYPE).send(vouch.reply.encode(asked.incarnation === incarnation));
  });
  const onRequest = (request: FastifyRequest, reply: FastifyReply, done: () => void) => {
    const sender = admitAnybody(request);
    if ("code" in sender) return void refuse(reply, sender);
    request.setDecorator(SENDER, sender);
    done();
  };
  app.decorateRequest(SENDER, null);
  for (const { name, path, bytesMax, ...codecs } of SERVED_CALLS) {
    const handler = (handlers as Partial<PeerHandlers>)[name];
    if (handler === undefined) continue;
    app.post(path, { bodyLimit: bytesMax, onRequest }, async (request, reply) => {
      const sender = senderOf(request);
      const body = codecs.request.decode(bytesOf(request), { from: sender.from, to: sender.from });
      return reply.type(MEDIA_TYPE).send(codecs.reply.encode(await handler(sender, body as never)));
    });
  }
  app.setNotFoundHandler((_request, reply) => {
    return reply.code(503).send({ code: "NOT_READY", error: "this node is joining a cluster" });
  });
  return { app, listener };
}

/** A server without routes. `trust` marks a connection that a member uses. */
function createServer(
  limits: PeerServerLimits,
  requests: RequestLayer,
  onArriving: (request: IncomingMessage) => void = () => {},
) {
  const app = Fastify({
    logger: false,
    bodyLimit: KIB,
    requestTimeout: 0, // `watchBodies` replaces it.
    keepAliveTimeout: limits.keepAliveTimeoutMs,
    http: {
      headersTimeout: limits.headersTimeoutMs,
      connectionsCheckingInterval: Math.min(CHECK_MS, limits.headersTimeoutMs),
    },
  });
  watchBodies(app.server, limits, onArriving);
  const limit = peerLimit(limits.connectionsMax);
  const scheduler = new Scheduler(nodeClock, undefined, requests.scheduler.guard);
  const listener = new Listener({
    app,
    limit,
    scheduler,
    firstByteTimeoutMs: limits.headersTimeoutMs,
  });
  app.addHook("onClose", async () => listener.destroyConnections());
  app.removeAllContentTypeParsers();
  app.addContentTypeParser(MEDIA_TYPE, { parseAs: "buffer" }, (_request, body, done) => {
    done(null, body);
  });
  app.setErrorHandler((error, _request, reply) => {
    if (statusOf(error) === null) requests.report(error, "another node's request");
    return fail(reply, error as Error);
  });
  return { app, listener, trust: limit.trust };
}

/** Returns the reason to reject a connection's TLS state or certificate, or null. */
function checkConnection(socket: Socket): Refusal | null {
  const { certificate = null, refusal = null } = tlsConnectionOf(socket) ?? {};
  if (refusal !== null) return { code: refusal.code, text: `says: ${refusal.text}` };
  if (certificate === null || certificate.subjectAltName !== undefined) return null;
  return { code: "CERTIFICATE_REFUSED", text: "received a certificate that is not for a node" };
}

/**
 * The certificate must be issued for the member's name or the host of its peer URL. Being signed by
 * the same CA is not enough. Returns null if it is valid, or if the connection has no TLS.
 */
function checkCertificate(
  socket: Socket,
  { from, peerUrl }: Sender,
  { urlsOf }: Pick<PeerServerOptions, "urlsOf">,
): Refusal | null {
  const certificate = tlsConnectionOf(socket)?.certificate ?? null;
  if (certificate === null) return null;
  const known = urlsOf(from);
  const hosts = (known.length > 0 ? known : [peerUrl]).map(urlHostname);
  if (isValidForAnyHost(certificate, [from, ...hosts])) return null;
  const text = `received a certificate that is for neither ${[from, ...hosts].join(" nor ")}`;
  return { code: "CERTIFICATE_REFUSED", text };
}

/** The sender, or why it is refused. Calls `trust` for connections that members use. */
function admit(
  options: PeerServerOptions,
  request: FastifyRequest,
  trust: (socket: Socket) => void,
): Sender | Refusal {
  const openTo = OPEN_TO.get(request.routeOptions.url ?? "");
  if (openTo === "anybody") return admitAnybody(request);
  const closed = checkConnection(request.raw.socket);
  if (closed !== null) return closed;
  const sender = checkAddress(options.self, request.headers);
  if ("code" in sender) {
    const mismatch = clusterMismatchOf(options.self, request.headers);
    if (mismatch !== null) options.onForeignCluster(mismatch, mayBeFirstStart(request));
    return sender;
  }
  const forged = checkCertificate(request.raw.socket, sender, options);
  if (forged !== null) return forged;
  if (openTo === "unauthenticated") return sender;
  const outdated = checkRelease(request.headers);
  if (outdated !== null) {
    options.onOlderRequest?.(sender.from);
    return outdated;
  }
  const refusal = checkMember(sender, options.admission);
  if (refusal === null) {
    trust(request.raw.socket);
    return sender;
  }
  return openTo === "newcomers" && !isFinal(refusal, sender) ? sender : refusal;
}

/** Before its first start, a founder only checks identities. Later it sends Raft messages too. */
function mayBeFirstStart(request: FastifyRequest): boolean {
  const sender = identifyAnybody(request);
  if ("code" in sender) return true;
  const { hello, vouch } = PEER_CALLS;
  return [hello.path, vouch.path].includes(request.routeOptions.url ?? "") && sender.epoch === 0;
}

/**
 * Admits a caller of a call that is open to anybody, who need not know the cluster or this node.
 */
function admitAnybody(request: FastifyRequest): Sender | Refusal {
  const sender = identifyAnybody(request);
  return "code" in sender ? sender : (checkRelease(request.headers) ?? sender);
}

function identifyAnybody({ raw: { socket }, headers }: FastifyRequest): Sender | Refusal {
  const sender = checkConnection(socket) ?? checkSender(headers);
  if ("code" in sender) return sender;
  // Does not check against known URLs, because an existing member with this name is a different
  // node.
  return checkCertificate(socket, sender, { urlsOf: () => [] }) ?? sender;
}

/**
 * Whether a rejection also applies to the `hello` call. Most rejected nodes still get a reply that
 * explains the rejection. The exceptions are a removed node, which must not start again, and a
 * rolled-back node, which must not vote unless it is recovering.
 */
function isFinal({ code }: Refusal, sender: Sender): boolean {
  return (
    code === "REMOVED" || code === "OLDER_COPY" || (code === "NAME_IN_USE" && !isRecovering(sender))
  );
}

function addCalls(app: FastifyInstance, deps: PeerRequestDeps): void {
  for (const call of SERVED_CALLS) {
    if (call.name === "messages") continue;
    app.post(call.path, { bodyLimit: call.bytesMax }, (request, response) => {
      const sender = senderOf(request);
      serveRequest(deps, call, {
        sender,
        body: bytesOf(request),
        reply(bytes) {
          if (bytes === null) void refuse(response, pendingRefusal(sender));
          else void response.type(MEDIA_TYPE).send(bytes);
        },
        fail: (error) => void fail(response, error),
      });
    });
  }
}

/**
 * Until its stream to the leader is open, a follower of 0.13.0 writes a renewal by itself, and may
 * send a copy to this path. It needs no result, but would log a 404 as a mismatch of releases.
 */
function declineRelayedRenewals(app: FastifyInstance): void {
  app.post("/raft/v1/renew", { bodyLimit: PEER_CALLS.renew.bytesMax }, (_request, reply) => {
    return reply.code(410).send({ code: "ROUTE_REMOVED", error: "the renewal was not applied" });
  });
}

function refuse(reply: FastifyReply, { code, text }: Refusal): FastifyReply {
  return reply.code(REFUSALS[code]).send({ code, error: text });
}

function senderOf(request: FastifyRequest): Sender {
  const sender = request.getDecorator<Sender | null>(SENDER);
  return must(sender, "the sender of a request was not checked");
}

function bytesOf(request: FastifyRequest): Uint8Array {
  if (request.body instanceof Uint8Array) return request.body;
  throw new MalformedError("there is no body");
}

/**
 * The status for a request that was rejected before its handler ran; null if the error is a bug.
 */
function statusOf(error: unknown): number | null {
  if (error instanceof MalformedError) return 400;
  const status = (error as { statusCode?: unknown } | null)?.statusCode;
  return typeof status === "number" && status >= 400 && status < 500 ? status : null;
}

/** Sends an error response. The sender treats status 500 as an unknown outcome. */
function fail(reply: FastifyReply, error: Error): FastifyReply {
  const status = statusOf(error);
  if (status === null) return reply.code(500).send({ code: "INTERNAL", error: "internal error" });
  const code = error instanceof MalformedError ? "MALFORMED" : (CODES[status] ?? "BAD_REQUEST");
  return reply.code(status).send({ code, error: error.message });
}

const CODES: Readonly<Record<number, string>> = {
  408: "TIMEOUT",
  413: "BODY_TOO_LARGE",
  415: "UNSUPPORTED_MEDIA_TYPE",
};
