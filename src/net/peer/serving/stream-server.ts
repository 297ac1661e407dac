/** Accepts peer streams, and serves the requests on them. peer-stream.ts is the client side. */
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import type { FastifyInstance, FastifyRequest } from "fastify";
import { MalformedError } from "../../../lib/bytes.ts";
import { ServerResponse } from "node:http";
import type { NodeId } from "../../../core/raft/types.ts";
import { type Frame, FrameReader, progressBody, writeFrame } from "../wire/frames.ts";
import {
  type Admission,
  areSeparate,
  checkMember,
  DRAWN_ID_HEADER,
  type Identity,
  type Sender,
} from "../wire/identity.ts";
import { type PeerRequestDeps, SERVED_CALLS, serveRequest } from "./peer-requests.ts";
import {
  HANDLED,
  FORMAT_HEADER,
  PING,
  PROGRESS,
  PROGRESS_BYTES_MIN,
  REFUSED,
  STREAM_PATH,
  STREAM_PROTOCOL,
} from "../wire/protocol.ts";
import { RELEASE_HEADER_LINE } from "../wire/release.ts";

export interface StreamServerOptions extends PeerRequestDeps {
  readonly self: Identity;
  readonly admission: Admission;
  readonly format: number;
  /** A stream that is idle for this long is closed, so that a cut link delivers no late write. */
  readonly idleTimeoutMs: number;
  /** The shortest interval between reports of progress. */
  readonly progressMs: number;
  senderOf(request: FastifyRequest): Sender;
  readonly onStream?: (from: NodeId) => () => void;
  /** Called for each chunk received from a peer, with the chunk's size. */
  onReceived(from: NodeId, bytes: number): void;
  /** Called repeatedly while one frame takes long to arrive. */
  onArriving(from: NodeId): void;
}

const CALLS = new Map(SERVED_CALLS.map((call) => [call.frame, call]));
const WORK_NAME = "another node's stream";
const EMPTY = new Uint8Array(0);
/**
 * When the server closes, peers have this long to receive their responses and close their streams.
 * It does not scale with the election timeout, because a service manager's stop timeout does not.
 */
const DRAIN_MS = 1_000;

/**
 * Adds the route that upgrades a connection to a peer stream. The upgrade request passes the same
 * admission checks as any other peer request.
 */
export function addStreams(app: FastifyInstance, options: StreamServerOptions): void {
  const open = new Set<Socket>();
  const served = new Set<ServedStream>();
  // The HTTP server stops tracking a connection once it is upgraded, so track it here.
  app.server.on("upgrade", (request, stream, head) => {
    const { socket } = request;
    // Node.js passes a wrapper instead of the socket if the request has an unread body. Members
    // never send a body here, so close the connection.
    if (stream !== socket) return void stream.destroy();
    open.add(socket);
    socket.once("close", () => open.delete(socket));
    socket.on("error", () => socket.destroy());
    socket.setTimeout(options.idleTimeoutMs, () => socket.destroy());
    socket.unshift(head);
    const response = new ServerResponse(request);
    response.shouldKeepAlive = false;
    // A successful upgrade detaches the response, so it finishes only if the request was rejected.
    response.once("finish", () => socket.end());
    try {
      response.assignSocket(socket);
    } catch (error) {
      // ERR_HTTP_SOCKET_ASSIGNED means that the client pipelined this request behind an unfinished
      // one. Members never do that, and it is not a bug in this node.
      if ((error as NodeJS.ErrnoException).code !== "ERR_HTTP_SOCKET_ASSIGNED") {
        options.requests.report(error, WORK_NAME);
      }
      return void socket.destroy();
    }
    app.routing(request, response);
  });
  app.get(STREAM_PATH, (request, reply) => {
    const { socket } = request.raw;
    if (!open.has(socket)) {
      return reply.code(426).send({ code: "NO_UPGRADE", error: `upgrade to ${STREAM_PROTOCOL}` });
    }
    const sender = options.senderOf(request);
    reply.hijack();
    reply.raw.detachSocket(socket);
    const { drawnId } = options.self;
    socket.write(
      `HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\n${RELEASE_HEADER_LINE}` +
        (drawnId ? `${DRAWN_ID_HEADER}: ${drawnId}\r\n` : "") +
        `upgrade: ${STREAM_PROTOCOL}\r\n${FORMAT_HEADER}: ${options.format}\r\n\r\n`,
    );
    const stream = new ServedStream(socket, sender, options);
    served.add(stream);
    const onClosed = options.onStream?.(sender.from);
    socket.once("close", () => {
      served.delete(stream);
      onClosed?.();
    });
    return reply;
  });
  app.addHook("preClose", async () => {
    // Close idle connections first. A peer then fails to connect and knows that its request was not
    // applied, whereas a 503 response would leave the outcome unknown.
    app.server.closeIdleConnections();
    await Promise.all([...served].map((stream) => stream.drain()));
    for (const socket of open) socket.destroy();
  });
}

class ServedStream {
  readonly #socket: Duplex;
  readonly #sender: Sender;
  readonly #options: StreamServerOptions;
  readonly #frames = new FrameReader();
  #isDraining = false;
  #readBytes = 0;
  /** What the sender has last learned from a report or from the response to a ping, and when. */
  #reportedBytes = 0;
  #reportedAt = performance.now();
  #hasFrameSinceReport = false;

  constructor(socket: Duplex, sender: Sender, options: StreamServerOptions) {
    this.#socket = socket;
    this.#sender = sender;
    this.#options = options;
    socket.on("end", () => socket.destroy());
    socket.on("data", (chunk: Buffer) => this.#onData(chunk));
  }

  /**
   * Refuses further requests, and resolves when the stream is closed. Closing it at once would
   * leave the sender unsure whether a write that it has just forwarded was applied.
   */
  drain(): Promise<void> {
    this.#isDraining = true;
    writeFrame(this.#socket, { kind: REFUSED, id: 0, body: EMPTY });
    const timer = setTimeout(() => this.#socket.destroy(), DRAIN_MS);
    return new Promise((resolve) => {
      this.#socket.once("close", () => {
        clearTimeout(timer);
        resolve();
      });
    });
  }

  #onData(chunk: Buffer): void {
    const { self, admission } = this.#options;
    try {
      this.#options.onReceived(this.#sender.from, chunk.length);
      // Mid-stream, a member can be removed, and this node can learn the id of its cluster.
      const isAdmitted =
        !areSeparate(self, this.#sender) && checkMember(this.#sender, admission) === null;
      this.#readBytes += chunk.length;
      for (const frame of this.#frames.read(chunk)) {
        this.#hasFrameSinceReport = true;
        // Pings are still served while draining, or the sender would close the stream and lose its
        // pending calls.
        if (isAdmitted && (!this.#isDraining || frame.kind === PING)) this.#serve(frame);
        // After a refusal, the sender waits for its pending responses and reconnects. The response
        // to that new request tells it the reason.
        else writeFrame(this.#socket, { kind: REFUSED, id: frame.id, body: EMPTY });
      }
      if (isAdmitted) this.#reportProgress();
    } catch (error) {
      if (!(error instanceof MalformedError)) this.#options.requests.report(error, WORK_NAME);
      this.#socket.destroy();
    }
  }

  /** Tells the sender that bytes arrive, although its pings may wait behind them for long. */
  #reportProgress(): void {
    if (this.#readBytes - this.#reportedBytes < PROGRESS_BYTES_MIN) return;
    if (performance.now() - this.#reportedAt < this.#options.progressMs) return;
    writeFrame(this.#socket, { kind: PROGRESS, id: 0, body: progressBody.encode(this.#readBytes) });
    if (!this.#hasFrameSinceReport) this.#options.onArriving(this.#sender.from);
    this.#hasFrameSinceReport = false;
    this.#noteReport();
  }

  #noteReport(): void {
    this.#reportedBytes = this.#readBytes;
    this.#reportedAt = performance.now();
  }

  #serve({ kind, id, body }: Frame): void {
    const reply = (bytes: Uint8Array | null) => {
      if (id !== 0) writeFrame(this.#socket, { kind: HANDLED, id, body: bytes ?? EMPTY });
    };
    if (kind === PING) {
      this.#noteReport();
      return reply(null);
    }
    const call = CALLS.get(kind);
    if (call === undefined) throw new MalformedError(`unknown request ${kind}`);
    // A failed call gets an empty reply, which the sender treats as an unknown outcome. REFUSED
    // would wrongly tell the sender that the request was not applied.
    const fail = (error: Error) => {
      if (error instanceof MalformedError) this.#socket.destroy();
      else reply(null);
    };
    serveRequest(this.#options, call, { sender: this.#sender, body, reply, fail });
  }
}
