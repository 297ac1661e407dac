/** The link to one peer: its address, its connections, and its latest rejection of this node. */
import type { Duplex } from "node:stream";
import { type buildConnector, Client, Pool, type Dispatcher } from "undici";
import { assert } from "../../../lib/assert.ts";
import { MalformedError } from "../../../lib/bytes.ts";
import { Histogram } from "../../../lib/histogram.ts";
import { printable } from "../../../lib/text.ts";
import type { NodeId } from "../../../core/raft/types.ts";
import {
  areSeparate,
  drawnIdIn,
  type Identity,
  identityHeaders,
  isRefusalCode,
  type KnownPeer,
  knownPeerHeaders,
  type Refusal,
  type RefusalCode,
} from "../wire/identity.ts";
import { PEER_CALLS, type PeerCall } from "../wire/peer-calls.ts";
import { DisconnectDetector } from "./disconnect-detector.ts";
import { PeerStream } from "./peer-stream.ts";
import { type Post, PostError, type PostReply, post, upgrade } from "./post.ts";
import {
  parseFormatHeader,
  MEDIA_TYPE,
  REPLY_BODY_BYTES_MAX,
  STREAM_PATH,
  STREAM_PROTOCOL,
  STREAMED_CALL_BYTES_MAX,
  WANTS_PROGRESS,
} from "../wire/protocol.ts";
import { isFromOlderRelease, OLDER_RELEASE_TEXT, UNKNOWN_ROUTE_TEXT } from "../wire/release.ts";

/** A request to a peer has failed. */
export class PeerCallError extends Error {
  override readonly name = "PeerCallError";
  readonly peer: NodeId;
  /**
   * False if the peer certainly did not act on the request, because it was never written or the
   * peer rejected this node. True if the peer may have acted on it.
   */
  readonly sent: boolean;
  /** Why the peer rejected this node; null if the request failed for another reason. */
  readonly refusal: RefusalCode | null;

  constructor(peer: NodeId, text: string, about: PeerCallOutcome) {
    super(`${peer}: ${text}`, { cause: about.cause });
    this.peer = peer;
    this.sent = about.sent;
    this.refusal = about.refusal ?? null;
  }
}

class OlderReleaseError extends PeerCallError {
  constructor(peer: NodeId) {
    super(peer, OLDER_RELEASE_TEXT, { sent: false, refusal: "PROTOCOL_MISMATCH" });
  }
}

/** Calls fail with a PeerCallError only. Any other error is a bug. */
export function asCallError(error: unknown): PeerCallError {
  assert(error instanceof PeerCallError, () => `a call failed unexpectedly: ${String(error)}`);
  return error;
}

/** Whether a request has failed although the peer has responded. */
function isRefusal(error: unknown): boolean {
  return error instanceof PeerCallError && error.refusal !== null;
}

interface PeerCallOutcome {
  readonly sent: boolean;
  readonly refusal?: RefusalCode;
  readonly cause?: Error;
}

export interface PeerLinkOptions {
  readonly self: Identity;
  readonly peer: NodeId;
  /** The peer URL, such as `http://10.0.0.4:5001`. */
  readonly url: string;
  readonly connectTimeoutMs: number;
  /** The time limit of a call that must not be late. */
  readonly requestTimeoutMs: number;
  /** Resolves the host, and opens a connection. Null selects undici's default. */
  readonly connector: buildConnector.connector | null;
  /**
   * Returns the index of the entry that added the peer, or null to accept any member of that name.
   */
  epoch(): number | null;
  /** The peer's saved incarnation and start count, if any. */
  known(): KnownPeer | null;
  /** Called when the peer rejects this node for a new reason. `text` is a log message. */
  onRefused(peer: NodeId, code: RefusalCode, text: string): void;
  /** See disconnect-detector.ts. */
  onDisconnected(): void;
}

/** A request, and the call that it belongs to. */
export interface PeerRequest<Request, Reply> {
  readonly call: PeerCall<Request, Reply>;
  readonly request: Request;
  readonly timeoutMs: number;
}

interface UpgradeReply extends Pick<PostReply, "headers"> {
  readonly socket: Duplex;
  readonly handshakeMs: number;
}

/** The length limit for a peer's rejection text. It fits a sentence with two node names. */
const REFUSAL_CHARS_MAX = 400;

/** The first histogram bucket, the same as for etcd's peer round trips. */
const ROUND_TRIP_FIRST_BUCKET_MS = 0.1;

/** How long an idle connection is kept. The server keeps it for longer. */
const KEEP_ALIVE_MS = 10_000;

export class PeerLink {
  readonly peer: NodeId;
  readonly url: string;
  /** How long the peer takes to read what was sent, and to respond. */
  readonly roundTrips = new Histogram(ROUND_TRIP_FIRST_BUCKET_MS);
  readonly #options: PeerLinkOptions;
  readonly #connections = new Set<Dispatcher>();
  readonly #detector: DisconnectDetector;
  #stream: PeerStream | null = null;
  #isOlderRelease = false;
  /** The identity that this node had when the stream was opened. */
  #streamIdentity: Pick<Identity, "incarnation" | "since"> | null = null;
  /** The drawn id that the peer had when the stream was opened. */
  #streamPeer: Pick<Identity, "drawnId"> = {};
  #refusal: RefusalCode | null = null;
  #format: number | null = null;
  /**
   * Whether the last response was an error. Another server may have taken over the peer's address,
   * so connections are then not reused, and the host name is resolved again.
   */
  #wasRejected = false;

  constructor(options: PeerLinkOptions) {
    this.peer = options.peer;
    this.url = options.url;
    this.#options = options;
    this.#detector = new DisconnectDetector(() => options.onDisconnected());
  }

  get isDisconnected(): boolean {
    return this.#detector.isDisconnected;
  }

  /** The newest format that the peer can read, from its last response; null before any response. */
  get format(): number | null {
    return this.#format;
  }

  /** Whether the peer was last seen with a release that is too old. */
  get isOlderRelease(): boolean {
    return this.#isOlderRelease;
  }

  /**
   * Opens up to `connectionsMax` connections. Each kind of request has its own, so that none blocks
   * another.
   */
  connect(connectionsMax: number): Dispatcher {
    const { connector, connectTimeoutMs } = this.#options;
    const options = {
      connect: connector ?? { timeout: connectTimeoutMs },
      allowH2: false,
      pipelining: 1,
      // Each request has its own deadline.
      headersTimeout: 0,
      bodyTimeout: 0,
      keepAliveTimeout: KEEP_ALIVE_MS,
      keepAliveMaxTimeout: KEEP_ALIVE_MS,
      maxResponseSize: REPLY_BODY_BYTES_MAX,
    };
    const connection =
      connectionsMax === 1
        ? new Client(this.url, options)
        : new Pool(this.url, { ...options, connections: connectionsMax });
    this.#connections.add(connection);
    return connection;
  }

  /** Closes a connection. Its running requests fail. */
  async disconnect(connection: Dispatcher): Promise<void> {
    await connection.destroy();
    this.#connections.delete(connection);
  }

  /**
   * The open stream. Null if there is none, or if this node's identity has changed since it opened.
   */
  get openStream(): PeerStream | null {
    const { self } = this.#options;
    const known = this.#streamIdentity;
    const isSame = known?.incarnation === self.incarnation && known.since === self.since;
    // The peer has admitted the stream without a comparison if this node had no drawn id yet.
    const isCurrent = isSame && !areSeparate(self, this.#streamPeer);
    return isCurrent && this.#stream?.isClosed === false ? this.#stream : null;
  }

  /**
   * Returns the open stream or opens one. Rejects with PeerCallError. `onLost` is called if the
   * stream closes unexpectedly.
   */
  async stream(
    connection: Dispatcher,
    { timeoutMs, onLost }: { readonly timeoutMs: number; readonly onLost: () => void },
  ): Promise<PeerStream> {
    if (this.openStream !== null) return this.openStream;
    const { incarnation, since } = this.#options.self;
    const { roundTrips } = this;
    const previous = this.#stream;
    previous?.close();
    const handshake = this.upgrade(connection, timeoutMs);
    if (previous?.isInterrupted) {
      const hasResponded = handshake.then(() => true, isRefusal);
      void this.#detector.watch(hasResponded, previous.roundTripMs);
    }
    const { socket, handshakeMs, headers: granted } = await handshake;
    this.#stream = new PeerStream({ socket, handshakeMs, timeoutMs, roundTrips, onLost });
    this.#streamIdentity = { incarnation, since };
    this.#streamPeer = { drawnId: drawnIdIn(granted) };
    return this.#stream;
  }

  /** Asks the peer to accept a stream. Rejects with PeerCallError, also for an older release. */
  async upgrade(connection: Dispatcher, timeoutMs: number): Promise<UpgradeReply> {
    const startedAt = performance.now();
    const { socket, headers, status } = await this.#send(STREAM_PATH, (identity) => {
      const request = { path: STREAM_PATH, protocol: STREAM_PROTOCOL, timeoutMs };
      return upgrade(connection, { ...request, headers: identity });
    });
    if (socket !== null && !isFromOlderRelease(headers)) {
      this.#isOlderRelease = false;
      return { socket, headers, handshakeMs: performance.now() - startedAt };
    }
    socket?.destroy();
    this.#noteOlderRelease(status === 404 ? UNKNOWN_ROUTE_TEXT : OLDER_RELEASE_TEXT);
    throw new OlderReleaseError(this.peer);
  }

  /**
   * This node has refused a request in the peer's name, because its release is too old. The sender
   * was not verified, so it cannot overrule an open stream.
   */
  onOlderRequest(): void {
    if (this.#stream?.isClosed !== false) this.#noteOlderRelease(OLDER_RELEASE_TEXT);
  }

  /** Resolves to the reply. Rejects with PeerCallError. */
  async call<Request, Reply>(
    connection: Dispatcher,
    { call, request, timeoutMs }: PeerRequest<Request, Reply>,
  ): Promise<Reply> {
    const { path, frame, outlastsBacklog = false } = call;
    // Only a leader and its followers use such calls, and they keep asking for a stream.
    if (frame !== undefined) {
      // A call that waited for a connection to a dead leader would miss its successor.
      if (this.#detector.verdict !== null) await this.#detector.verdict;
      if (this.isDisconnected)
        throw new PeerCallError(this.peer, "the connection has ended", { sent: false });
      if (this.#isOlderRelease) throw new OlderReleaseError(this.peer);
    }
    const stream = this.#stream;
    const body = call.request.encode(request);
    const isSmall = frame !== undefined && body.length <= STREAMED_CALL_BYTES_MAX;
    const response = await (isSmall && stream?.isClosed === false
      ? stream
          .call({ kind: frame, body, timeoutMs, outlastsBacklog })
          .catch((cause) => this.#fail(cause))
      : this.post(connection, {
          path,
          body,
          timeoutMs,
          limitMs: call.mustNotBeLate?.(request) ? this.#options.requestTimeoutMs : undefined,
        }));
    try {
      const reply = call.reply.decode(response);
      if (call.fits?.(request, reply) === false) throw new MalformedError("it does not fit");
      return reply;
    } catch (cause) {
      if (!(cause instanceof MalformedError)) throw cause;
      throw new PeerCallError(this.peer, "there is no valid reply", { sent: true, cause });
    }
  }

  /** Resolves to the body of a successful response. Rejects with PeerCallError. */
  async post(connection: Dispatcher, request: Omit<Post, "headers">): Promise<Uint8Array> {
    const reply = await this.#send(request.path, (identity) => {
      const headers = { "content-type": MEDIA_TYPE, te: WANTS_PROGRESS, ...identity };
      return post(connection, { ...request, headers, reset: this.#wasRejected });
    });
    return reply.body;
  }

  /** Resolves when the calls on the stream have ended. */
  async settled(): Promise<void> {
    await this.#stream?.settled();
  }

  /** Closes all connections. Their running requests fail. */
  async close(): Promise<void> {
    this.#stream?.close();
    await Promise.all([...this.#connections].map((connection) => this.disconnect(connection)));
  }

  /** Resolves to the response if the peer accepts the request. Rejects with PeerCallError. */
  async #send(
    path: string,
    send: (identity: Record<string, string>) => Promise<PostReply>,
  ): Promise<PostReply> {
    const { self } = this.#options;
    const { incarnation, since } = self;
    const identity = {
      ...identityHeaders(self, this.peer, this.#options.epoch()),
      ...knownPeerHeaders(self, this.#options.known()),
    };
    const reply = await send(identity).catch((cause) => this.#fail(cause));
    this.#wasRejected = reply.status >= 300;
    // The caller reports a server without streams, such as 0.1.0 or a client port.
    if (reply.status < 300 || (path === STREAM_PATH && reply.status === 404)) {
      this.#format = parseFormatHeader(reply.headers);
      // A peer may accept hello calls while it still rejects all other requests.
      if (path !== PEER_CALLS.hello.path) this.#refusal = null;
      return reply;
    }
    const refusal = refusalIn(reply);
    if (refusal === null) {
      // A node without data asks for no stream, so only this tells its operator why it waits.
      if (reply.status === 404 && !this.#isOlderRelease)
        this.#reportRefusal({ code: "PROTOCOL_MISMATCH", text: UNKNOWN_ROUTE_TEXT });
      const sent = reply.status < 400 || reply.status >= 500;
      throw new PeerCallError(this.peer, `responded with ${reply.status}`, { sent });
    }
    // The identity may have changed since the request was sent.
    const isCurrent = self.incarnation === incarnation && self.since === since;
    if (isCurrent) this.#reportRefusal(refusal);
    throw new PeerCallError(this.peer, refusal.text, { sent: false, refusal: refusal.code });
  }

  #fail(cause: unknown): never {
    assert(cause instanceof PostError, () => `a request failed unexpectedly: ${String(cause)}`);
    throw new PeerCallError(this.peer, cause.message, { sent: cause.sent, cause });
  }

  #noteOlderRelease(text: string): void {
    if (!this.#isOlderRelease) this.#reportRefusal({ code: "PROTOCOL_MISMATCH", text });
    this.#isOlderRelease = true;
  }

  #reportRefusal({ code, text }: Refusal): void {
    if (code === this.#refusal) return;
    this.#refusal = code;
    this.#options.onRefused(this.peer, code, `${this.peer} at ${this.url} ${text}`);
  }
}

/** Parses a rejection, or returns null for any other response. The body is untrusted. */
function refusalIn({ status, body }: PostReply): Refusal | null {
  if (status < 400) return null;
  let parsed: unknown;
  try {
    parsed = JSON.parse(Buffer.from(body).toString("utf8"));
  } catch {
    return null;
  }
  if (typeof parsed !== "object" || parsed === null) return null;
  const { code, error } = parsed as { code?: unknown; error?: unknown };
  if (!isRefusalCode(code) || typeof error !== "string") return null;
  return { code, text: printable(error, REFUSAL_CHARS_MAX) };
}
