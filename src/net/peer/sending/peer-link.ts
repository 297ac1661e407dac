/** The link to one peer: its address, its connections, and its latest rejection of this node. */
import { type buildConnector, Client, Pool, type Dispatcher } from "undici";
import { assert } from "../../../lib/assert.ts";
import { MalformedError } from "../../../lib/bytes.ts";
import { Histogram } from "../../../lib/histogram.ts";
import { printable } from "../../../lib/text.ts";
import type { NodeId } from "../../../core/raft/types.ts";
import { type Capabilities, NO_CAPABILITIES, parseCapabilities } from "../wire/capabilities.ts";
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
  /** Whether the peer runs an older version that lacks this call. */
  readonly isUnknownPath: boolean;

  constructor(peer: NodeId, text: string, about: PeerCallOutcome) {
    super(`${peer}: ${text}`, { cause: about.cause });
    this.peer = peer;
    this.sent = about.sent;
    this.refusal = about.refusal ?? null;
    this.isUnknownPath = about.isUnknownPath ?? false;
  }
}

/** Calls fail with a PeerCallError only. Any other error is a bug. */
export function asCallError(error: unknown): PeerCallError {
  assert(error instanceof PeerCallError, () => `a call failed unexpectedly: ${String(error)}`);
  return error;
}

interface PeerCallOutcome {
  readonly sent: boolean;
  readonly refusal?: RefusalCode;
  readonly isUnknownPath?: boolean;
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
}

/** A request, and the call that it belongs to. */
export interface PeerRequest<Request, Reply> {
  readonly call: PeerCall<Request, Reply>;
  readonly request: Request;
  readonly timeoutMs: number;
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
  #stream: PeerStream | null = null;
  #capabilities: Capabilities = NO_CAPABILITIES;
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
  }

  /** The newest format that the peer can read, from its last response; null before any response. */
  get format(): number | null {
    return this.#format;
  }

  /** What the peer announced when it accepted the latest stream. */
  get capabilities(): Capabilities {
    return this.#capabilities;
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
   * Returns the open stream or opens one. Resolves to null if the peer has version 0.1, which lacks
   * streams. Rejects with PeerCallError. `onLost` is called if the stream closes unexpectedly.
   */
  async stream(
    connection: Dispatcher,
    { timeoutMs, onLost }: { readonly timeoutMs: number; readonly onLost: () => void },
  ): Promise<PeerStream | null> {
    if (this.openStream !== null) return this.openStream;
    const { incarnation, since } = this.#options.self;
    this.#stream?.close();
    const { socket, headers: granted } = await this.upgrade(connection, timeoutMs);
    this.#capabilities = parseCapabilities(granted);
    if (socket === null) return null;
    const reportsProgress = this.#capabilities.has("progress");
    const { roundTrips } = this;
    this.#stream = new PeerStream({ socket, timeoutMs, reportsProgress, roundTrips, onLost });
    this.#streamIdentity = { incarnation, since };
    this.#streamPeer = { drawnId: drawnIdIn(granted) };
    return this.#stream;
  }

  /** Asks the peer to accept a stream. Rejects with PeerCallError. */
  upgrade(connection: Dispatcher, timeoutMs: number): Promise<PostReply> {
    return this.#send(STREAM_PATH, (headers) =>
      upgrade(connection, { path: STREAM_PATH, headers, protocol: STREAM_PROTOCOL, timeoutMs }),
    );
  }

  /** Resolves to the reply. Rejects with PeerCallError. */
  async call<Request, Reply>(
    connection: Dispatcher,
    { call, request, timeoutMs }: PeerRequest<Request, Reply>,
  ): Promise<Reply> {
    const { path, frame, outlastsBacklog = false } = call;
    const stream = this.#stream;
    // Without an open stream, the peer may have restarted with an older release.
    const capabilities = stream?.isClosed === false ? this.#capabilities : NO_CAPABILITIES;
    const body = call.request.encode(call.adapt?.(request, capabilities) ?? request);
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
    const isOld = path === STREAM_PATH && reply.status === 404;
    if (reply.status < 300 || isOld) {
      this.#format = parseFormatHeader(reply.headers);
      // A peer may accept hello calls while it still rejects all other requests.
      if (path !== PEER_CALLS.hello.path) this.#refusal = null;
      return reply;
    }
    const refusal = refusalIn(reply);
    if (refusal === null) {
      const sent = reply.status < 400 || reply.status >= 500;
      const isUnknownPath = reply.status === 404;
      throw new PeerCallError(this.peer, `responded with ${reply.status}`, { sent, isUnknownPath });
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
